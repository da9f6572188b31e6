/*
 * What `run` does when, worked out from the term: all of it before another can lead. Deciding code.
 *
 *   renewed          the leadership is given up        the command is dead     another may lead
 *      |------------------------|---------------------------|--------|--------------|
 *      0     proof (renewals)   TERM      kill_after         KILL  margin  clocks   term
 */
#ifndef EA_ELECTCTL_RUN_TIMES_H
#define EA_ELECTCTL_RUN_TIMES_H

#include <stdint.h>

#include "base/clock.h"
#include "base/error.h"

struct run_times {
    int64_t term_ms;
    int64_t kill_after_ms; /* from TERM to KILL */
    int64_t margin_ms;     /* from KILL until the proof ends: so long processes may take to die */
    int64_t proof_ms;      /* without a renewal the leadership is given up after that */
    int64_t tick_ms;       /* between renewals */
};

/* `kill_after_ms` 0: what fits. EA_CONFIG: it doesn't fit the term, and what would. */
enum err run_times_plan(struct run_times *times, int64_t term_ms, int64_t kill_after_ms,
                        struct error *error) EA_MUST_CHECK;

/* When everything must be dead, if so much of a leadership is proven at `now`. */
struct mono run_times_end(const struct run_times *times, struct mono now, int64_t left_ms);

/* When the command is asked to end, if it is not renewed until then. */
struct mono run_times_ask(const struct run_times *times, struct mono end);

/* When to look again at processes that must be dead by `due`. Long after it seldom, since one that waits for a broken disk
 * may live for hours. */
struct mono run_times_look(struct mono due, struct mono now);

#endif
