/*
 * Runs --health-cmd periodically. A check fails if it exits nonzero or outlasts the interval. The supervisor
 * owns the struct and uses it on its main thread.
 */
#pragma once

#include <signal.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/clock.h"

struct health_check {
    char *command; /* shell command of the check; NULL disables health checks */
    int64_t interval_us;
    uint32_t failures_max;

    const sigset_t *mask;
    int nice;
    char *const *env;  /* the check's environment; NULL while checks are stopped */
    struct mono at;    /* when the next check starts; a check that is still running then has timed out */
    pid_t pid;         /* process ID of the running check, or 0 */
    uint32_t failures; /* consecutive failures so far */
};

/* Schedules the first check for one interval from now. `env` must remain valid until health_stop(). */
void health_start(struct health_check *health, char *const *env, struct mono now);
void health_stop(struct health_check *health);

/* Starts a check if one is due. Returns false if too many consecutive checks have failed. */
bool health_poll(struct health_check *health, struct mono now);

/* Returns when to call health_poll() again. */
struct mono health_next_wakeup(const struct health_check *health);

/* Records the result of a check. Ignores a `pid` that is not the running check. */
void health_on_exit(struct health_check *health, pid_t pid, bool succeeded);
