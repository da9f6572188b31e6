/*
 * Checks the responses of one election as they arrive: leases never overlap, fencing tokens increase, and a
 * released lease is never granted again. Pure logic; all clients share one clock and one thread. The caller
 * owns the struct, which starts zeroed.
 */
#pragma once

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
    struct mono last_end; /* the latest end time of any lease; 0 until a lease has been granted */
    uint64_t n_leases;
};

/*
 * Returns the highest fencing token granted so far. Call this function before sending a request, and later
 * pass the result to safety_check_grant(). A new lease with a token below that result is a violation.
 */
static inline uint64_t safety_check_highest_token(const struct safety_check *checker)
{
    return checker->highest;
}

/*
 * Records a lease that was granted or renewed at `now`, with the fencing token `token` and the deadline
 * `until`. Appends one line to `report` for each violation.
 *
 * `highest_at_send` is the result of safety_check_highest_token() when the request was sent. *gap_us is set
 * to how long the election had no leader before this lease. It is -1 for a renewal and for the first lease.
 */
void safety_check_grant(struct safety_check *checker, const char *candidate_name, uint64_t token,
                        uint64_t highest_at_send, struct mono until, struct mono now, int64_t *gap_us,
                        struct buf *report);

/* Records that the holder of `token` stopped acting as the leader at `now`. */
void safety_check_release(struct safety_check *checker, uint64_t token, struct mono now);
