/*
 * Decides from the nodes' replies whether an election has a leader. Used by reads, and by requests that find
 * another candidate's lease.
 *
 * A candidate is the leader if a majority of ready nodes, or every node, stores its grant. The name alone is not
 * enough, because a campaign writes the name first and can still lose before it writes a token (I26).
 * Third-party election agents that share the lease keys write no tokens. Their leaders are recognized by a
 * TTL that none of our campaigns would set.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define STALE_TIMEOUT_DIVISOR 32 /* a reply is stale after redis.operation_timeout divided by this */
#define STALE_REREADS_MAX     3
#define SPLIT_REREADS_MAX     3

struct mono leader_expires(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    int64_t best_ms = -1;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *one = &a->slots[i];
        unsigned longer = 0;
        for (unsigned k = 0; k < q->n; k++) {
            const struct attempt_slot *other = &a->slots[k];
            bool same_holder =
                slot_is_current(a, other) && other->result == s->result && other->name_hash == s->name_hash;
            longer += same_holder && other->left_ms >= one->left_ms ? 1 : 0;
        }
        bool same_holder =
            slot_is_current(a, one) && one->result == s->result && one->name_hash == s->name_hash;
        if (same_holder && longer >= q->majority && one->left_ms > best_ms) {
            best_ms = one->left_ms;
        }
    }
    struct mono unknown = {0};
    return best_ms < 0 ? unknown : mono_add_ms(q->now.mono, best_ms);
}

/*
 * Detects whether a lease was extended between two replies. The node measured the TTL at some time between
 * sent_at and now, so each reply gives an earliest and a latest possible expiry. The lease was extended if
 * the new earliest expiry is after the previous latest one.
 */
void leader_track_expiry(const struct quorum *q, const struct attempt *a, struct attempt_slot *s)
{
    struct mono latest = mono_add_ms(q->now.mono, s->left_ms);
    s->tracked_at = q->now.mono;
    if (s->left_ms < 0 || s->tracked_name_hash != s->name_hash) {
        s->was_extended = false;
        s->tracked_expires = s->left_ms < 0 ? MONO_NEVER : latest;
        s->tracked_name_hash = s->name_hash;
        return;
    }
    int64_t later_us = mono_sub(mono_add_ms(a->sent_at, s->left_ms), s->tracked_expires);
    s->was_extended = s->was_extended || (s->round == a->round && later_us > lease_drift_us(s->left_ms));
    s->tracked_expires = mono_min(s->tracked_expires, latest);
}

/*
 * Returns true if a lease without a token could belong to an unfinished campaign, rather than to the leader
 * of a third-party election agent. A campaign sets a TTL of at most one operation timeout and never extends
 * it. A longer or extended TTL therefore rules out a campaign.
 *
 * Extensions are considered only if has_foreign_agents is set, because a campaign that deletes its lease and
 * sets it again also looks like an extension.
 */
static bool may_be_from_campaign(const struct quorum *q, const struct attempt *a,
                                 const struct attempt_slot *s)
{
    struct mono expires = leader_expires(q, a, s);
    unsigned n_extended = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *other = &a->slots[i];
        bool same = slot_is_current(a, other) && other->name_hash == s->name_hash;
        n_extended += same && other->was_extended && q->options.has_foreign_agents ? 1 : 0;
    }
    return expires.us != 0 && mono_sub(expires, q->now.mono) <= q->options.operation_timeout_ms * 1000 &&
           n_extended < q->majority;
}

/*
 * Returns true if some replies are much older than the latest, as when one node stalled. The lease that they
 * reported may have ended since.
 */
static bool is_stale(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    int64_t max_age_us = q->options.operation_timeout_ms * 1000 / STALE_TIMEOUT_DIVISOR;
    bool stale = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *other = &a->slots[i];
        bool old = mono_sub(q->now.mono, other->tracked_at) > max_age_us;
        stale = stale || (slot_is_current(a, other) && other->name_hash == s->name_hash && old);
    }
    return stale;
}

const char leader_reason_unknown[] = "a lease is on too few Redis nodes to verify it; retry after it expires";

bool leader_is_verified(const struct quorum *q, const struct attempt *a, const struct attempt_slot *like,
                        uint64_t token)
{
    unsigned holding = 0;
    unsigned ready = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool holds = s->result == like->result && slot_holds(a, s, like->name_hash, token);
        holding += holds ? 1 : 0;
        ready += holds && (!s->was_recovering || q->faults.read_old_data) ? 1 : 0;
    }
    return ready >= q->majority || holding == q->n;
}

enum leader_status leader_evaluate(const struct quorum *q, struct attempt *a, const struct attempt_slot *s,
                                   uint64_t *token)
{
    unsigned names = 0;
    unsigned n_uncommitted = 0;
    unsigned max_count = 0;
    *token = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *other = &a->slots[i];
        if (!slot_is_current(a, other) || other->result != s->result || other->name_hash != s->name_hash) {
            continue;
        }
        unsigned same = 0;
        names += 1;
        n_uncommitted += other->seen.token == 0 ? 1 : 0;
        (void)attempt_count_same_name(q, a, other, &same);
        if (other->seen.token != 0 && same > max_count) {
            max_count = same;
            *token = other->seen.token;
        }
    }
    if (names < q->majority) {
        return LEADER_NO_MAJORITY;
    }
    /*
     * Limit the number of repeated reads. With a distant node, the other replies would look stale every time.
     */
    if (a->stale_rereads < STALE_REREADS_MAX && is_stale(q, a, s)) {
        a->stale_rereads++;
        return LEADER_UNSETTLED;
    }
    if (max_count >= q->majority) {
        HOLDS(q, I26, *token != 0);
        return leader_is_verified(q, a, s, *token) ? LEADER_CONFIRMED
               : attempt_pending(q, a) > 0         ? LEADER_PENDING
                                                   : LEADER_UNVERIFIABLE;
    }
    /*
     * A failed claim can leave a higher token on one node for the whole lease. If the fastest nodes keep
     * disagreeing, only a slower node's reply can decide, and another read would discard it.
     */
    bool is_split = max_count + n_uncommitted < q->majority;
    bool may_be_confirmed = max_count > 0 && max_count + attempt_pending(q, a) >= q->majority;
    if (is_split && may_be_confirmed && a->rereads >= SPLIT_REREADS_MAX) {
        *token = 0;
        return LEADER_SPLIT;
    }
    /*
     * The result is still open in two cases: the nodes store different tokens and none can have a majority,
     * or an unfinished campaign could have set the lease.
     */
    if (is_split || may_be_from_campaign(q, a, s)) {
        return LEADER_UNSETTLED;
    }
    *token = 0;
    if (may_be_confirmed) {
        return LEADER_PENDING;
    }
    return q->options.has_foreign_agents && n_uncommitted >= q->majority ? LEADER_CONFIRMED
                                                                         : LEADER_UNVERIFIABLE;
}
