/*
 * Checks the responses of one election as they arrive: leases never overlap, fencing tokens increase, and a
 * released lease is never granted again. Pure logic; all clients share one clock and one thread. The caller
 * owns the struct, which starts zeroed.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define SAFETY_CHECK_LEASES     8
#define SAFETY_CHECK_NAME_BYTES 64

struct safety_check {
    /* The most recent leases. A new lease replaces the one with the earliest deadline. */
    struct granted_lease {
        uint64_t token; /* 0 if this entry is unused */
        char candidate_name[SAFETY_CHECK_NAME_BYTES];
        struct mono until;
        bool is_released; /* the leader gave up this lease, so its token must not be granted again */
    } leases[SAFETY_CHECK_LEASES];
    uint64_t highest;     /* highest token granted so far */
    struct mono last_end; /* latest end of any lease; 0 before the first one */
    uint64_t n_leases;
};

/*
 * Returns the highest token granted so far. Call it before sending a request, and pass the result to
 * safety_check_grant(), which checks that a new lease does not have a lower token.
 */
static inline uint64_t safety_check_highest_token(const struct safety_check *checker)
{
    return checker->highest;
}

/*
 * Records that a candidate was granted the lease `token` at `now`, with the deadline `until`. `highest_at_send` comes
 * from safety_check_highest_token(). Appends one line to `report` per violation. *gap_us receives the time
 * without a leader before this lease, or -1 for a renewal or the first lease.
 */
void safety_check_grant(struct safety_check *checker, const char *candidate_name, uint64_t token,
                        uint64_t highest_at_send, struct mono until, struct mono now, int64_t *gap_us,
                        struct buf *report);

/* Records that the holder of `token` stopped acting as the leader at `now`. */
void safety_check_release(struct safety_check *checker, uint64_t token, struct mono now);
