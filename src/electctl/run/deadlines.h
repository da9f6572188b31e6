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
    int64_t kill_after_ms; /* from the stop signal to SIGKILL */
    int64_t margin_ms;     /* from SIGKILL to the lease deadline, for processes to die */
    int64_t max_drift_ms;  /* the leader steps down after this long without a renewal */
    int64_t tick_ms;       /* interval between renewals */
};

/*
 * Divides the term into the intervals above. A `kill_after_ms` of 0 selects the default. Returns EA_CONFIG if
 * it is too long for the term.
 */
enum err deadlines_plan(struct deadlines *deadlines, int64_t term_ms, int64_t kill_after_ms,
                        struct error *error) EA_MUST_CHECK;

/* Returns when to send SIGKILL, given that the lease deadline is `left_ms` after `now`. */
struct mono deadlines_kill_at(const struct deadlines *deadlines, struct mono now, int64_t left_ms);

/* Returns when to send the stop signal, unless a renewal moves `kill_at` first. */
struct mono deadlines_stop_at(const struct deadlines *deadlines, struct mono kill_at);

/*
 * Returns when to check again on processes that must be dead by `due`. Checks become less frequent after
 * `due`, because a process that waits for a broken disk can survive SIGKILL for hours.
 */
struct mono deadlines_next_check(struct mono due, struct mono now);
