#include "core/write_order.h"

#include <stdatomic.h>

/* In the year 2096. The remaining numbers cannot be used up. */
#define WRITE_SEQUENCE_CLOCK_LIMIT UINT64_C(4000000000000000)

bool write_order_is_overtaken(uint64_t position, uint64_t sequence)
{
    return sequence != 0 && 2 * sequence < position;
}

uint64_t write_order_advance(uint64_t position, uint64_t sequence)
{
    if (sequence != 0) {
        return 2 * sequence;
    }
    return position != 0 ? position | 1 : 0;
}

uint64_t write_order_next_sequence(struct wall now)
{
    static _Atomic uint64_t last;
    /* An absurd time is ignored, because every later number would exceed the limit too. */
    uint64_t time_us = now.us > 0 && (uint64_t)now.us < WRITE_SEQUENCE_CLOCK_LIMIT ? (uint64_t)now.us : 0;
    uint64_t previous = atomic_load(&last);
    uint64_t next;
    do {
        next = time_us > previous ? time_us : previous + 1;
    } while (!atomic_compare_exchange_weak(&last, &previous, next));
    return next;
}
