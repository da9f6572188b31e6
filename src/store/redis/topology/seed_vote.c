#include "store/redis/topology/seed_vote.h"

struct vote_counts {
    size_t n_for;
    size_t weight_for;
    size_t weight_own;
    size_t weight_against; /* includes weight_own */
    bool has_pending;
    bool has_foreign; /* among the votes for the cluster */
};

/* A server that has lost its nodes.conf claims the slots of its keys under a new ID. It must not cause a tie. */
static size_t weight_of(const struct seed_vote *seed)
{
    return seed->is_partial ? 2 : 3;
}

static struct vote_counts count_votes(const struct seed_vote *seed, const struct seed_vote *seeds, size_t n)
{
    struct vote_counts counts = {0};
    for (const struct seed_vote *other = seeds; other < seeds + n; other++) {
        counts.has_pending |= other->state == SEED_PENDING;
        if (other->state == SEED_OWN) {
            counts.weight_own += weight_of(other);
            counts.weight_against += weight_of(other);
        } else if (other->state == SEED_OTHER && node_ids_are_disjoint(&seed->ids, &other->ids)) {
            counts.weight_against += weight_of(other);
        } else if (other->state == SEED_OTHER) {
            counts.n_for++;
            counts.weight_for += weight_of(other);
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
                          enum own_cluster own, bool had_majority)
{
    if (seed->state != SEED_OTHER) {
        return SEED_LOSES;
    }
    struct vote_counts counts = count_votes(seed, seeds, n);
    bool has_majority = counts.n_for > n / 2;
    if (counts.weight_for <= counts.weight_against) {
        return SEED_LOSES;
    }
    if (own == OWN_CLUSTER_NONE) {
        return has_majority ? 0 : wait_for_other_seeds_ms(seed, &counts);
    }
    /* A single seed may be the former address of a server. Other processes may follow a seed that is still ours. */
    bool replaces = own == OWN_CLUSTER_SILENT
                        ? has_majority || !counts.has_foreign
                        : has_majority && n > 1 && (counts.weight_own == 0 || !had_majority);
    return replaces && !seed->is_partial ? SEED_RECONNECT_WAIT_MS : SEED_LOSES;
}

int64_t seed_vote_doubt_ms(const struct seed_vote *seeds, size_t n, bool had_majority)
{
    int64_t wait_ms = SEED_LOSES;
    for (const struct seed_vote *seed = seeds; seed < seeds + n; seed++) {
        if (seed->state != SEED_OTHER || seed->is_partial) {
            continue;
        }
        struct vote_counts counts = count_votes(seed, seeds, n);
        if (counts.n_for > n / 2) {
            return 0;
        }
        if (counts.weight_for > counts.weight_own ||
            (counts.weight_for == counts.weight_own && !had_majority)) {
            wait_ms = SEED_RECONNECT_WAIT_MS;
        }
    }
    return wait_ms;
}
