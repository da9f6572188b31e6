/* Assigns an invocation of a job to its period, and decides from the job's record what the invocation has to do. No I/O. */
#pragma once

#include "electctl/run/cron.h"
#include "electctl/run/once_per.h"
#include "jobs/record.h"

/* One run of a job. The invocations within `span` belong to it. */
struct plan_period {
    time_t at; /* the scheduled time, or the start of a --once-per period */
    struct period span;
    time_t expected;  /* the grace time counts from here */
    int64_t grace_ms; /* the default, without the job's duration */
};

struct job_plan {
    struct wall invoked;
    struct plan_period previous;
    struct plan_period current;
    struct plan_period next;
    int64_t length_ms; /* from this period to the next */
    bool is_once_per;  /* --once-per */
    char text[JOB_SCHEDULE_BYTES];
    /* The caller sets these afterward. */
    int64_t grace_ms;      /* negative: the default */
    uint32_t attempts_max; /* 0: no limit */
};

/* Both use the process's time zone. False if the expression has no times near `invoked`. */
void plan_once_per(struct job_plan *plan, struct wall invoked, int64_t length_s);
bool plan_schedule(struct job_plan *plan, struct wall invoked, const struct cron *cron,
                   const char *expression) EA_MUST_CHECK;

enum plan_action {
    PLAN_RUN,
    PLAN_SKIP,       /* the job has succeeded */
    PLAN_EXHAUSTED,  /* --attempts is used up */
    PLAN_SUPERSEDED, /* the job has been started for a later period */
};

struct plan_decision {
    enum plan_action action;
    uint32_t attempts;  /* so far in this period */
    int64_t backoff_ms; /* the remaining wait before the next attempt */
    /* Warnings. */
    bool future;   /* the record comes from a clock that is ahead, and is ignored */
    bool mismatch; /* the last attempt used another schedule or time zone */
    bool doubled;  /* the job succeeded just before the start of this period */
    bool missed;   /* the previous period had no success */
};

/* A job without a record has a zeroed one. `has_run`: this invocation has made an attempt already. */
struct plan_decision plan_decide(const struct job_plan *plan, const struct job_record *record, bool has_run,
                                 struct wall now);

/* Updates the record for the start of the attempt with this number. */
void plan_start(const struct job_plan *plan, struct job_record *record, uint32_t number, const char *host,
                struct wall now);

/* Completes that attempt. The caller has set its result, status and duration. */
void plan_finish(const struct job_plan *plan, struct job_record *record, const char *candidate,
                 struct wall now);
