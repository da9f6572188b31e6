/* Runs --health-cmd periodically. A check fails if it exits nonzero or outlasts the interval. */
#pragma once

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/clock.h"

struct health_check {
    char *command; /* for /bin/sh; NULL: it is always well */
    int64_t interval_us;
    uint32_t failures_max;

    const sigset_t *mask; /* of signals, in the command */
    int nice;             /* the same */
    char *const *env;     /* NULL: nobody is looked after now */
    struct mono at;       /* it is asked, or has not answered in time */
    pid_t pid;            /* 0: it does not run */
    uint32_t failures;    /* in a row */
};

/* Begins to ask, after the first interval. `env` stays until health_stop(). */
void health_start(struct health_check *health, char *const *env, struct mono now);
void health_stop(struct health_check *health);

/* Asks if it is time. False: it has failed too often. */
bool health_poll(struct health_check *health, struct mono now);

/* When health_poll() should be called again. */
struct mono health_next_wakeup(const struct health_check *health);

/* A process has ended. */
void health_on_exit(struct health_check *health, pid_t pid, bool succeeded);
