/*
 * The jobs from one listing of the store, reduced to the fields that their metrics need. The creator owns the
 * list until it calls metrics_set_jobs(). Only one thread at a time can use it.
 */
#pragma once

#include "base/arena.h"
#include "jobs/state.h"

#define METRICS_JOBS_MAX   2000
#define METRICS_JOB_STATES (JOB_PAUSED + 1)

/* One job. A timestamp of 0 means that the time is unknown. */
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
    /*
     * When `rows` is full, an unhealthy job replaces a healthy one. The search for a healthy row starts at
     * this index.
     */
    size_t healthy;
    size_t unhealthy;                   /* Failing and overdue jobs, including those beyond `rows`. */
    uint64_t total[METRICS_JOB_STATES]; /* Jobs per state, including those beyond `rows`. */
};

struct metrics_jobs *metrics_jobs_new(void);
void metrics_jobs_free(struct metrics_jobs *jobs); /* Accepts NULL. */

/* Adds a job. If the list is full, a failing or overdue job replaces a healthy one. */
void metrics_jobs_add(struct metrics_jobs *jobs, struct str kind, struct str election,
                      const struct job_record *record, bool has_leader, struct wall now);
