/*
 * A hierarchical timer wheel. Starting, stopping and firing a timer take constant time, even with millions of
 * timers. A timer's time is rounded up to a whole millisecond, and it never fires early.
 *
 * The wheel reads no clock: the caller passes the time. The caller owns the wheel and embeds the entries in
 * its own structs. The wheel is not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"

struct wheel_entry {
    struct wheel_entry *prev; /* NULL while stopped, so a zeroed entry is ready for use */
    struct wheel_entry *next;
    struct mono at;
};

#define WHEEL_LEVELS 6
#define WHEEL_SLOTS  64

struct wheel {
    uint64_t tick;                                       /* the wheel's current time, in milliseconds */
    size_t entries;                                      /* number of started timers */
    uint64_t busy[WHEEL_LEVELS];                         /* one bit for each nonempty slot */
    struct wheel_entry slots[WHEEL_LEVELS][WHEEL_SLOTS]; /* list heads */
    struct wheel_entry due; /* list of expired timers that wheel_pop() has not returned yet */
};

/* The wheel must not be moved afterward, because its lists point into it. */
void wheel_init(struct wheel *wheel, struct mono now);

static inline bool wheel_started(const struct wheel_entry *entry)
{
    return entry->prev != NULL;
}

/*
 * Starts a timer, or reschedules it if it is already started. If `at` is in the past, the timer expires
 * immediately. If `at` is MONO_NEVER, the timer is stopped. Rescheduling a timer to the same time has no
 * effect, not even on the firing order.
 */
void wheel_start(struct wheel *wheel, struct wheel_entry *entry, struct mono at);
void wheel_stop(struct wheel *wheel, struct wheel_entry *entry);

/*
 * Advances the wheel toward `now`, and returns the next expired timer. That timer is now stopped. Between
 * calls, the caller is free to start, stop and free timers. The caller does not have to pop all expired
 * timers.
 *
 * Returns NULL if no timer has expired. Also returns NULL if the call has reached its limit on internal work.
 * In that case wheel_next() returns `now` or an earlier time, so the caller knows to call again.
 *
 * Timers are returned in order of their expiry time, rounded up to a millisecond. Timers with the same
 * millisecond are returned in the order in which they were started. That tie-break is not guaranteed for a
 * timer that was started more than 24 days before its expiry.
 *
 * A timer that is started with a time in the past is queued behind the timers that have already expired. A
 * loop that keeps restarting such a timer and pops until NULL therefore never ends.
 */
struct wheel_entry *wheel_pop(struct wheel *wheel, struct mono now);

/* Returns true if expired timers are already waiting for wheel_pop(). */
bool wheel_is_due(const struct wheel *wheel);

/*
 * Returns the time at which to call wheel_pop() next, as a whole millisecond. Returns MONO_NEVER if there are
 * no timers.
 *
 * The result is never later than the millisecond in which the earliest timer expires. The result can be
 * earlier, because wheel_pop() also moves timers between the wheel's levels in advance. This happens if the
 * earliest timer is more than 32 ms ahead, or if thousands of timers expire soon.
 */
struct mono wheel_next(const struct wheel *wheel);
