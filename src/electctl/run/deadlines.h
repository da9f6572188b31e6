/*
 * Derives from the term when the command must be stopped. Pure logic.
 *
 *   renewal              stop signal              SIGKILL                  lease expires
 *      |---------------------|-----------------------|--------|-------------|
 *             proof                 kill_after         margin   clock drift
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/error.h"

struct deadlines {
    int64_t term_ms;
    int64_t kill_after_ms; /* from TERM to KILL */
    int64_t margin_ms;     /* from KILL until the proof ends: so long processes may take to die */
    int64_t max_drift_ms;  /* without a renewal the leadership is given up after that */
    int64_t tick_ms;       /* between renewals */
};

/* `kill_after_ms` 0: what fits. EA_CONFIG: it doesn't fit the term, and what would. */
enum err deadlines_plan(struct deadlines *deadlines, int64_t term_ms, int64_t kill_after_ms,
                        struct error *error) EA_MUST_CHECK;

/* When everything must be dead, if so much of a leadership is proven at `now`. */
struct mono deadlines_kill_at(const struct deadlines *deadlines, struct mono now, int64_t left_ms);

/* When the command is asked to end, if it is not renewed until then. */
struct mono deadlines_stop_at(const struct deadlines *deadlines, struct mono kill_at);

/* When to look again at processes that must be dead by `due`. Long after it seldom, since one that waits for a broken disk
 * may live for hours. */
struct mono deadlines_next_check(struct mono due, struct mono now);
