/*
 * Checks the responses of one election as they arrive: leases never overlap, fencing tokens increase, and a
 * released lease is never granted again. Pure logic; all clients share one clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define SAFETY_CHECK_LEASES     8
#define SAFETY_CHECK_NAME_BYTES 64

struct safety_check {
    /* Of the tenures that may still be believed in; those that end first are forgotten for new ones. */
    struct granted_lease {
        uint64_t token; /* 0: none */
        char candidate_name[SAFETY_CHECK_NAME_BYTES];
        struct mono until;
        bool is_released; /* by itself: never to be led again */
    } leases[SAFETY_CHECK_LEASES];
    uint64_t highest;     /* token that anybody was told */
    struct mono last_end; /* the last belief; 0: there was none */
    uint64_t n_leases;
};

/* Before a question is sent: what its answer is held against. */
static inline uint64_t safety_check_highest_token(const struct safety_check *checker)
{
    return checker->highest;
}

/*
 * `candidate_name` was told at `now` that it leads with this token until then; `known` is from safety_check_highest_token(). Adds a line to `report` for each promise
 * that was broken. *gap_us: for how long nobody had led, or -1 if this is no new leader.
 */
void safety_check_grant(struct safety_check *checker, const char *candidate_name, uint64_t token,
                        uint64_t known, struct mono until, struct mono now, int64_t *gap_us,
                        struct buf *report);

/* It takes itself for the leader no more, from now on. */
void safety_check_release(struct safety_check *checker, uint64_t token, struct mono now);
