/*
 * The change of one job by `electctl jobs run`, `pause`, `resume` or `forget`. It advances in steps, so that a
 * command can wait for several jobs at once. The rules of job_commands/session.h apply.
 */
#pragma once

#include "electctl/job_commands/change.h"
#include "electctl/job_commands/session.h"

enum jobs_phase {
    JOBS_PHASE_CHECK,    /* try the change without the lease, so that a rejected one creates nothing */
    JOBS_PHASE_CAMPAIGN, /* win the lease, and write */
    JOBS_PHASE_RUNNER,   /* leave the lease to a replica that may still be running the job */
    JOBS_PHASE_DONE,
};

/* In ascending order. */
enum jobs_stored { JOBS_NOT_STORED, JOBS_MAYBE_STORED, JOBS_STORED };

struct jobs_step {
    struct ctl_job job;
    const struct jobs_order *order;
    enum jobs_phase phase;
    struct mono due; /* the time of the next call of jobs_step_advance() */
    bool has_event;  /* the lease has changed, so that call is due now */
    enum jobs_stored stored;
    enum job_change change;
    struct job_record first;   /* for `run`: the record that the operator has acted on */
    struct job_attempt served; /* for `run`: an attempt that has made the request unnecessary */
    struct wall paused_until;  /* the end of the pause that this command relies on, or 0 */
    bool is_renewal;           /* of that pause */
    struct wall awaited;       /* the start of the attempt of JOBS_PHASE_RUNNER */
    struct wall abandoned;     /* the start of an attempt whose runner has had time to return */
    struct mono vacant_since;
    bool was_held_by_runner;                          /* at the previous read */
    void (*on_stored_change)(struct jobs_step *step); /* called before any further request or output */
};

/*
 * Sends the requests of the current phase, and sets `phase` and `due`. After an error, the phase can be repeated.
 * `is_alone` is true if no other job is waiting.
 */
enum err jobs_step_advance(struct jobs_step *step, bool is_alone);

/* Restarts a completed pause that has lost more than a tenth of its duration, and returns whether it did. */
bool jobs_step_renew(struct jobs_step *step);
