/*
 * Checks the responses of one election as they arrive: leases never overlap, fencing tokens increase, and a
 * released lease is never granted again. Pure logic; all clients share one clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define SAFETY_CHECK_BELIEFS    8
#define SAFETY_CHECK_NAME_BYTES 64

struct safety_check {
    /* Of the tenures that may still be believed in; those that end first are forgotten for new ones. */
    struct belief {
        uint64_t token; /* 0: none */
        char who[SAFETY_CHECK_NAME_BYTES];
        struct mono until;
        bool ended; /* by itself: never to be led again */
    } beliefs[SAFETY_CHECK_BELIEFS];
    uint64_t highest; /* token that anybody was told */
    struct mono over; /* the last belief; 0: there was none */
    uint64_t tenures;
};

/* Before a question is sent: what its answer is held against. */
static inline uint64_t safety_check_asks(const struct safety_check *judge)
{
    return judge->highest;
}

/*
 * `who` was told at `now` that it leads with this token until then; `known` is from safety_check_asks(). Adds a line to `wrong` for each promise
 * that was broken. *gap_us: for how long nobody had led, or -1 if this is no new leader.
 */
void safety_check_leads(struct safety_check *judge, const char *who, uint64_t token, uint64_t known,
                        struct mono until, struct mono now, int64_t *gap_us, struct buf *wrong);

/* It takes itself for the leader no more, from now on. */
void safety_check_gives_up(struct safety_check *judge, uint64_t token, struct mono now);
