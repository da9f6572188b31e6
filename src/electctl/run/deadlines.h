/*
 * Computes when `electctl run` must stop its command, so that the command is dead before the lease expires.
 * Pure logic; the caller owns the struct.
 *
 *   renewal              stop signal              SIGKILL                  lease expires
 *      |---------------------|-----------------------|--------|-------------|
 *            max_drift              kill_after         margin   clock drift
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/error.h"

struct deadlines {
    int64_t term_ms;
    int64_t kill_after_ms; /* time from the stop signal to SIGKILL */
    int64_t margin_ms;     /* time from SIGKILL to the lease deadline, for the processes to exit */
    int64_t max_drift_ms;  /* time without a renewal after which the leader steps down */
    int64_t tick_ms;       /* interval between renewals */
};

/*
 * Divides the term into the intervals of struct deadlines. A `kill_after_ms` of 0 selects the default.
 * Returns EA_CONFIG if `kill_after_ms` is too long for the term.
 */
enum err deadlines_plan(struct deadlines *deadlines, int64_t term_ms, int64_t kill_after_ms,
                        struct error *error);

/* Returns when to send SIGKILL, given that the lease deadline is `left_ms` after `now`. */
struct mono deadlines_kill_at(const struct deadlines *deadlines, struct mono now, int64_t left_ms);

/* Returns when to send the stop signal, given that SIGKILL is due at `kill_at`. */
struct mono deadlines_stop_at(const struct deadlines *deadlines, struct mono kill_at);

/*
 * Returns the time of the next check for whether the command's processes have exited. `due` is the time at
 * which SIGKILL is sent. After `due`, the interval between checks grows, because a process that is blocked on
 * a broken disk can survive SIGKILL for hours.
 */
struct mono deadlines_next_check(struct mono due, struct mono now);
