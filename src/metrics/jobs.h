/* The jobs of one listing of the store, reduced to what their series need. One thread at a time. */
#pragma once

#include "base/arena.h"
#include "jobs/record.h"

#define METRICS_JOBS_MAX   2000
#define METRICS_JOB_STATES (JOB_OVERDUE + 1)

/* A time of 0 is unknown. */
struct metrics_job {
    struct str kind;
    struct str election;
    enum job_state state;
    uint32_t failed_attempts;
    struct wall succeeded;
    struct wall failed;
    struct wall due;
};

struct metrics_jobs {
    struct arena arena;
    struct metrics_job rows[METRICS_JOBS_MAX];
    size_t n;
    size_t healthy;                     /* no row before this index can be replaced */
    uint64_t total[METRICS_JOB_STATES]; /* including those that did not fit */
};

struct metrics_jobs *metrics_jobs_new(void);
void metrics_jobs_free(struct metrics_jobs *jobs); /* NULL is allowed */

/* If the list is full, a job with a problem replaces a healthy one. */
void metrics_jobs_add(struct metrics_jobs *jobs, struct str kind, struct str election,
                      const struct job_record *record, bool has_leader, struct wall now);
