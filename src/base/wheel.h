/*
 * A hierarchical timer wheel. Starting, stopping and firing a timer take constant time, even with millions of
 * timers. A timer's time is rounded up to a whole millisecond, and it never fires early.
 *
 * The wheel reads no clock: the caller passes the time. The caller owns the wheel and embeds the entries in
 * its own structs. The wheel is not thread-safe.
 */
#pragma once

#include <stdbool.h>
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
 * Starts or reschedules a timer. A time in the past fires at the next wheel_pop(), and MONO_NEVER stops the
 * timer. Rescheduling to the same time keeps the timer's position.
 */
void wheel_start(struct wheel *wheel, struct wheel_entry *entry, struct mono at);
void wheel_stop(struct wheel *wheel, struct wheel_entry *entry);

/*
 * Advances the wheel toward `now`, and stops and returns the next expired timer. Returns NULL if there is
 * none. It also returns NULL after a bounded amount of internal work, and wheel_next() is then not after
 * `now`. The caller may stop calling at any point, and may start, stop and free timers between calls.
 *
 * Timers are returned in order of their millisecond. Within one millisecond they are returned in the order in
 * which they were started, unless they were started more than 24 days ahead. A timer that is started in the
 * past goes after those that have already expired, so a loop that always restarts such a timer never ends.
 */
struct wheel_entry *wheel_pop(struct wheel *wheel, struct mono now);

/* Returns true if expired timers are already waiting for wheel_pop(). */
bool wheel_is_due(const struct wheel *wheel);

/*
 * Returns when to call wheel_pop() next, or MONO_NEVER if there are no timers. The result is a whole
 * millisecond, and never later than that of the earliest timer. It can be earlier if that timer is more than
 * 32 ms ahead or thousands of timers are close, because the wheel must first move them to a lower level.
 */
struct mono wheel_next(const struct wheel *wheel);
