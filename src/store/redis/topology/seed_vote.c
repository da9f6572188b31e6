#include "store/redis/topology/seed_vote.h"

struct vote_counts {
    size_t n_for;
    size_t n_against;
    bool has_pending;
    bool has_own;
    bool has_foreign; /* among the votes for the cluster */
};

static struct vote_counts count_votes(const struct seed_vote *seed, const struct seed_vote *seeds, size_t n)
{
    struct vote_counts counts = {0};
    for (const struct seed_vote *other = seeds; other < seeds + n; other++) {
        counts.has_pending |= other->state == SEED_PENDING;
        counts.has_own |= other->state == SEED_OWN;
        if (other->state == SEED_OTHER && node_ids_are_disjoint(&seed->ids, &other->ids)) {
            counts.n_against++;
        } else if (other->state == SEED_OTHER) {
            counts.n_for++;
            counts.has_foreign |= other->is_foreign;
        }
    }
    return counts;
}

/* If `seed` has failed before, the others may have failed for the same reason, and not have retried yet. */
static int64_t wait_for_other_seeds_ms(const struct seed_vote *seed, const struct vote_counts *counts)
{
    if (seed->has_failed) {
        return SEED_RECONNECT_WAIT_MS;
    }
    return counts->has_pending ? SEED_PENDING_WAIT_MS : 0;
}

int64_t seed_vote_wait_ms(const struct seed_vote *seed, const struct seed_vote *seeds, size_t n,
                          enum own_cluster own)
{
    if (seed->state != SEED_OTHER) {
        return SEED_LOSES;
    }
    struct vote_counts counts = count_votes(seed, seeds, n);
    bool has_majority = counts.n_for > n / 2;
    if (counts.has_own || counts.n_for <= counts.n_against) {
        return SEED_LOSES;
    }
    switch (own) {
    case OWN_CLUSTER_NONE:
        return has_majority ? 0 : wait_for_other_seeds_ms(seed, &counts);
    case OWN_CLUSTER_SILENT:
        return has_majority || !counts.has_foreign ? SEED_RECONNECT_WAIT_MS : SEED_LOSES;
    case OWN_CLUSTER_PARTIAL: /* a single seed may be the failed primary's former address */
        return has_majority && n > 1 ? SEED_RECONNECT_WAIT_MS : SEED_LOSES;
    case OWN_CLUSTER_COMPLETE:
        break;
    }
    return SEED_LOSES;
}
