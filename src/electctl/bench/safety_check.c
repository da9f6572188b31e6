#include "electctl/bench/safety_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void extend_last_end(struct safety_check *checker, struct mono when)
{
    checker->last_end = mono_max(checker->last_end, when);
}

/*
 * Returns the entry for `token`. If the token has no entry, evicts the lease with the earliest deadline and
 * returns that entry, zeroed for reuse.
 */
static struct granted_lease *find_lease(struct safety_check *checker, uint64_t token)
{
    struct granted_lease *oldest = &checker->leases[0];
    for (size_t i = 0; i < SAFETY_CHECK_LEASES; i++) {
        struct granted_lease *lease = &checker->leases[i];
        if (lease->token == token) {
            return lease;
        }
        if (mono_before(lease->until, oldest->until)) {
            oldest = lease;
        }
    }
    *oldest = (struct granted_lease){.token = 0};
    return oldest;
}

static void check_overlap(const struct safety_check *checker, const char *candidate_name, uint64_t token,
                          struct mono now, struct buf *report)
{
    for (size_t i = 0; i < SAFETY_CHECK_LEASES; i++) {
        const struct granted_lease *other = &checker->leases[i];
        if (other->token != 0 && other->token != token && mono_before(now, other->until)) {
            buf_format(report,
                       "two leaders: %s was granted token %" PRIu64 " while %s holds token %" PRIu64
                       " for %" PRId64 " ms more\n",
                       candidate_name, token, other->candidate_name, other->token,
                       mono_sub(other->until, now) / 1000);
        }
    }
}

void safety_check_grant(struct safety_check *checker, const char *candidate_name, uint64_t token,
                        uint64_t highest_at_send, struct mono until, struct mono now, int64_t *gap_us,
                        struct buf *report)
{
    struct granted_lease *lease = find_lease(checker, token);
    bool is_new = lease->token == 0;
    *gap_us = -1;
    if (token == 0) {
        buf_format(report, "%s was elected without a fencing token\n", candidate_name);
    }
    if (is_new && token < highest_at_send) {
        buf_format(report,
                   "fencing token decreased: %s campaigned after %" PRIu64
                   " was issued, and received %" PRIu64 "\n",
                   candidate_name, highest_at_send, token);
    }
    if (!is_new && strcmp(lease->candidate_name, candidate_name) != 0) {
        buf_format(report, "token %" PRIu64 " was given to %s and to %s\n", token, lease->candidate_name,
                   candidate_name);
    }
    if (lease->is_released) {
        buf_format(report, "%s leads again with token %" PRIu64 ", which had been released\n", candidate_name,
                   token);
    }
    if (token > checker->highest) {
        checker->highest = token;
    }
    if (!mono_before(now, until)) {
        return; /* the lease expired before the response arrived, so it was never used */
    }
    check_overlap(checker, candidate_name, token, now, report);
    if (is_new) {
        checker->n_leases++;
        *gap_us = checker->last_end.us != 0 ? mono_sub(now, mono_min(checker->last_end, now)) : -1;
        lease->token = token;
        (void)snprintf(lease->candidate_name, sizeof lease->candidate_name, "%s", candidate_name);
    }
    lease->until = mono_max(lease->until, until);
    extend_last_end(checker, lease->until);
}

void safety_check_release(struct safety_check *checker, uint64_t token, struct mono now)
{
    checker->last_end = (struct mono){0};
    for (size_t i = 0; i < SAFETY_CHECK_LEASES; i++) {
        struct granted_lease *lease = &checker->leases[i];
        if (lease->token == token && token != 0) {
            lease->until = mono_min(lease->until, now);
            lease->is_released = true;
        }
        if (lease->token != 0) {
            extend_last_end(checker, lease->until);
        }
    }
}
