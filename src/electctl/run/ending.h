/* Decides what follows when the command of `electctl run` has ended. Pure logic; the caller owns all structs. */
#pragma once

#include "electctl/run/run.h"

struct command_ending {
    int code;         /* the command's exit status */
    int abort_code;   /* electctl's exit status if the supervisor stopped the command, otherwise 0 */
    int exit_signal;  /* the signal that ends `electctl run`, or 0 */
    bool is_lost;     /* the command was stopped because the lease was lost */
    bool is_detached; /* the work ran under setsid(1) */
    bool has_failed;  /* the command failed by itself, timed out or was unhealthy */
    int64_t ran_ms;
    int64_t backoff_ms; /* from the previous decision */
};

struct ending_decision {
    int code;               /* electctl's exit status */
    enum job_result result; /* for the record of a scheduled job */
    /*
     * With --restart and --priority, a host whose command failed does not preempt other hosts for backoff_ms.
     * That time doubles with each failure.
     */
    bool demotes;
    int64_t backoff_ms;
};

struct ending_decision ending_decide(const struct run_state *run, const struct command_ending *ending);
