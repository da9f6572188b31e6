/*
 * Judges what the clients of one election are told, as it happens: never do two believe that they lead, and a tenure that is granted
 * later has a greater token, and none is led again after its end. A client believes from an answer until the validity that it gave is over, counted from before it
 * asked; or until it gives up. Deciding code; the clock is one that all clients share.
 */
#ifndef EA_ELECTCTL_JUDGE_H
#define EA_ELECTCTL_JUDGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define JUDGE_BELIEFS    8
#define JUDGE_NAME_BYTES 64

struct judge {
    /* Of the tenures that may still be believed in; those that end first are forgotten for new ones. */
    struct belief {
        uint64_t token; /* 0: none */
        char who[JUDGE_NAME_BYTES];
        struct mono until;
        bool ended; /* by itself: never to be led again */
    } beliefs[JUDGE_BELIEFS];
    uint64_t highest; /* token that anybody was told */
    struct mono over; /* the last belief; 0: there was none */
    uint64_t tenures;
};

/* Before a question is sent: what its answer is held against. */
static inline uint64_t judge_asks(const struct judge *judge)
{
    return judge->highest;
}

/*
 * `who` was told at `now` that it leads with this token until then; `known` is from judge_asks(). Adds a line to `wrong` for each promise
 * that was broken. *gap_us: for how long nobody had led, or -1 if this is no new leader.
 */
void judge_leads(struct judge *judge, const char *who, uint64_t token, uint64_t known, struct mono until,
                 struct mono now, int64_t *gap_us, struct buf *wrong);

/* It takes itself for the leader no more, from now on. */
void judge_gives_up(struct judge *judge, uint64_t token, struct mono now);

#endif
