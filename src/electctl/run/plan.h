/*
 * Assigns an invocation of a scheduled job to its period, and decides from the job's stored record whether
 * the invocation runs the command. Pure logic; the caller owns all structs.
 */
#pragma once

#include "electctl/run/cron.h"
#include "electctl/run/once_per.h"
#include "jobs/change.h"

/*
 * A period in which the job should succeed once. An invocation of `electctl run` belongs to the period whose
 * `span` contains the invocation's start time.
 */
struct plan_period {
    time_t at; /* the scheduled time, or the start of a --once-per period */
    struct period span;
    time_t expected;  /* the job is overdue if it has not succeeded by this time plus --grace */
    int64_t grace_ms; /* the default for --grace is grace_ms plus the job's duration */
};

struct job_plan {
    struct wall invoked;
    struct plan_period previous;
    struct plan_period current;
    struct plan_period next;
    int64_t length_ms; /* the --once-per length, or the time from current.at to next.at */
    bool is_once_per;
    bool is_late; /* with --schedule: more than half of length_ms has passed since current.expected */
    char text[JOB_SCHEDULE_BYTES];
    /*
     * The next two members come from options. The caller sets them after plan_once_per() or plan_schedule().
     */
    int64_t grace_ms;      /* --grace; negative selects the default */
    uint32_t attempts_max; /* --attempts; 0 if there is no limit */
};

/*
 * These two functions initialize the plan for an invocation that started at `invoked`. They use the process's
 * time zone. plan_schedule() needs three scheduled times on each side of `invoked`, and returns false if it
 * finds fewer.
 */
void plan_once_per(struct job_plan *plan, struct wall invoked, int64_t length_s);
[[nodiscard]] bool plan_schedule(struct job_plan *plan, struct wall invoked, const struct cron *cron,
                                 const char *expression);

enum plan_action {
    PLAN_RUN,
    PLAN_SKIP,       /* the job has already succeeded in this period */
    PLAN_EXHAUSTED,  /* the limit of --attempts has been reached */
    PLAN_SUPERSEDED, /* the job has been started for a later period */
    PLAN_PAUSED,     /* the job would run, but `electctl jobs pause` is in effect */
};

struct plan_decision {
    enum plan_action action;
    uint32_t attempts;  /* attempts made so far in this period */
    int64_t backoff_ms; /* the remaining wait before the next attempt */
    /* Conditions that the caller reports as warnings. */
    bool future;   /* the record has a time in the future, and is ignored */
    bool mismatch; /* the last attempt used another schedule or time zone */
    /* With --once-per: the previous period's success was less than a quarter period ago. */
    bool doubled;
    bool missed; /* the previous period had no success */
};

/*
 * Decides from the job's record whether this invocation runs the command. Pass a zeroed record if none is
 * stored. `has_run` is true if this invocation has already made an attempt.
 */
struct plan_decision plan_decide(const struct job_plan *plan, const struct job_record *record, bool has_run,
                                 struct wall now);

/* Returns when a host that has already made an attempt retries the job, or 0 unless the last attempt has failed. */
struct wall plan_retry_time(const struct job_record *record);

/* Ends the retirement of a job that does not start now. `has_succeeded` refers to the current period. */
void plan_restore(const struct job_plan *plan, struct job_record *record, bool has_succeeded);

/* Updates the job's record for the start of attempt `number`. */
void plan_start(const struct job_plan *plan, struct job_record *record, uint32_t number, const char *host,
                struct wall now);

/*
 * Updates the record for the end of an attempt. The caller must first set the attempt's result, status and
 * duration.
 */
void plan_finish(const struct job_plan *plan, struct job_record *record, const char *candidate,
                 struct wall now);
