/*
 * Maintains upper bounds for tokens and terms on a majority of nodes (I20).
 *
 * A node that has lost data must not accept an old token, or vote while a lease that it forgot is still
 * valid. Each node therefore stores a ceiling for all tokens and the longest term, and recovery copies them
 * from the other nodes. An agent uses a token or term only after a majority is verified to store such a
 * bound.
 *
 * A majority must store the bound at the same moment. Successive confirmations are not enough: node A could
 * confirm, lose its data, and recover from node B before B is raised. After a majority has confirmed, the
 * nodes are therefore read again. A node that still has the bound then has not lost it in between. From that
 * moment, every recovery finds the bound, unless a majority loses data.
 */
#include "store/redis/quorum/internal.h"

static unsigned count_confirmed(const struct quorum *q, uint64_t ceiling, int64_t term_ms)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct node *node = &q->nodes[i];
        bool confirmed = node->confirmed_ceiling >= ceiling && node->confirmed_term_ms >= term_ms;
        n += node_state(node) == QUORUM_NODE_READY && confirmed ? 1 : 0;
    }
    return n;
}

static void finish_verification(struct quorum *q)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += q->nodes[i].has_verified ? 1 : 0;
    }
    if (n < q->majority) {
        return;
    }
    HOLDS(q, I20, q->is_verifying && (q->verifying_ceiling > 0 || q->verifying_term_ms > 0));
    q->is_verifying = false;
    q->verified_ceiling = max_u64(q->verified_ceiling, q->verifying_ceiling);
    q->verified_term_ms = max_i64(q->verified_term_ms, q->verifying_term_ms);
    attempt_unblock_all(q);
}

/*
 * Discards the verified bounds for tokens and terms if too many ready nodes store lower values. A majority
 * stored those bounds, and recovery copies them, so this can happen only if a majority has lost data
 * unnoticed.
 */
static void discard_if_majority_lost(struct quorum *q)
{
    unsigned n_below = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct node *node = &q->nodes[i];
        bool confirmed = node_state(node) == QUORUM_NODE_READY && node->confirmed_ceiling > 0;
        bool stores_verified =
            node->confirmed_ceiling >= q->verified_ceiling && node->confirmed_term_ms >= q->verified_term_ms;
        n_below += confirmed && !stores_verified ? 1 : 0;
    }
    if (n_below > q->n - q->majority) {
        q->verified_ceiling = 0;
        q->verified_term_ms = 0;
    }
}

static uint64_t ceiling_to_verify(const struct quorum *q)
{
    uint64_t highest = 0;
    for (unsigned i = 0; i < q->n; i++) {
        uint64_t confirmed = q->nodes[i].confirmed_ceiling;
        bool is_higher = confirmed > q->verified_ceiling && confirmed > highest;
        if (is_higher && count_confirmed(q, confirmed, 0) >= q->majority) {
            highest = confirmed;
        }
    }
    return highest;
}

static int64_t term_to_verify(const struct quorum *q)
{
    int64_t highest = 0;
    for (unsigned i = 0; i < q->n; i++) {
        int64_t confirmed = q->nodes[i].confirmed_term_ms;
        bool is_higher = confirmed > q->verified_term_ms && confirmed > highest;
        if (is_higher && count_confirmed(q, 0, confirmed) >= q->majority) {
            highest = confirmed;
        }
    }
    return highest;
}

/*
 * Starts reading the nodes again, to check that a majority still stores the upper bounds for tokens and terms
 * that it has confirmed. If one of the two bounds is already verified, only the other is checked, because
 * they may be stored on different majorities.
 */
static void start_verification(struct quorum *q)
{
    if (q->is_verifying && count_confirmed(q, q->verifying_ceiling, q->verifying_term_ms) >= q->majority) {
        return;
    }
    q->is_verifying = false;
    discard_if_majority_lost(q);
    uint64_t ceiling = ceiling_to_verify(q);
    int64_t term_ms = term_to_verify(q);
    if ((ceiling == 0 && term_ms == 0) || count_confirmed(q, ceiling, term_ms) < q->majority) {
        return;
    }
    q->is_verifying = true;
    q->verifying_ceiling = ceiling;
    q->verifying_term_ms = term_ms;
    q->verifying_seq = q->seq;
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        node->has_verified = false;
        if (node_state(node) == QUORUM_NODE_READY) {
            node->needs_read = true;
            node_send_next(q, node);
        }
    }
}

void bounds_confirm(struct quorum *q, struct node *node, uint64_t ceiling, int64_t max_term_ms)
{
    node->confirmed_ceiling = max_u64(node->confirmed_ceiling, ceiling);
    node->confirmed_term_ms = max_i64(node->confirmed_term_ms, max_term_ms);
    bool is_second_read = node->last_read_seq > q->verifying_seq;
    if (q->is_verifying && is_second_read && ceiling >= q->verifying_ceiling &&
        max_term_ms >= q->verifying_term_ms) {
        node->has_verified = true;
        finish_verification(q);
    }
    start_verification(q);
}

void bounds_reset_node(struct node *node)
{
    node->confirmed_ceiling = 0;
    node->confirmed_term_ms = 0;
    node->has_verified = false;
}

void bounds_reset(struct quorum *q)
{
    q->is_verifying = false;
    q->verified_ceiling = 0;
    q->verified_term_ms = 0;
    for (unsigned i = 0; i < q->n; i++) {
        bounds_reset_node(&q->nodes[i]);
    }
}

static void send_to_all_nodes(struct quorum *q)
{
    for (unsigned i = 0; i < q->n; i++) {
        node_send_next(q, &q->nodes[i]);
    }
}

static void request_ceiling(struct quorum *q, uint64_t token)
{
    uint64_t highest = HLC_LIMIT - 1;
    uint64_t ahead = token < highest - QUORUM_AHEAD_US ? token + QUORUM_AHEAD_US : highest;
    if (ahead > q->wanted_ceiling) {
        q->wanted_ceiling = ahead;
    }
    send_to_all_nodes(q);
}

bool bounds_cover_token(struct quorum *q, uint64_t token)
{
    if (q->faults.ceiling_not_raised || token <= q->verified_ceiling) {
        return true;
    }
    request_ceiling(q, token);
    return false;
}

bool bounds_cover_term(struct quorum *q, int64_t term_ms)
{
    if (q->faults.ceiling_not_raised || term_ms <= q->verified_term_ms) {
        return true;
    }
    q->wanted_term_ms = max_i64(q->wanted_term_ms, term_ms);
    send_to_all_nodes(q);
    return false;
}

bool bounds_nodes_store_term(const struct quorum *q, int64_t term_ms)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += node_usable(&q->nodes[i]) && q->nodes[i].max_term_ms >= term_ms ? 1 : 0;
    }
    return n >= q->majority;
}

/*
 * Raises the nodes' upper bound for tokens before the clock reaches it. Tokens come from the clock, so a
 * campaign would otherwise have to wait for the raise.
 */
void bounds_raise_ahead(struct quorum *q)
{
    if (node_count(q, QUORUM_NODE_READY) < q->majority) {
        return;
    }
    uint64_t wall = (uint64_t)max_i64(q->now.wall.us, 0);
    uint64_t next = q->hlc.last + 1 > wall ? q->hlc.last + 1 : wall;
    if (next < HLC_LIMIT - QUORUM_AHEAD_US && next + QUORUM_AHEAD_US / 2 > q->verified_ceiling) {
        request_ceiling(q, next);
    }
}
