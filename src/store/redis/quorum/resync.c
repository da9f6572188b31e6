/*
 * How nodes whose memory is in doubt get back what they may have promised, so that they count again within seconds: all
 * elections that any node knows of are mended (restore.c), one node's after the other's. It begins when nothing that counted
 * an answer from before the loss can still be under way, and holds if no node left meanwhile.
 *
 * Every agent sees the doubt; who wrote the recovering marker does the work, and others only if it takes too long.
 */
#include <limits.h>

#include "store/redis/quorum/internal.h"

#define AGAIN_LEAST_US 500000 /* what could not be decided, or a node that left: from the beginning */
#define AGAIN_MOST_US  1500000

/* An answer of before may be counted for so long. */
static bool is_settled(const struct quorum *q, const struct node *node)
{
    int64_t us = q->options.operation_timeout_ms * 1000 + (node->nonce_ours ? 0 : node->patience_us);
    return mono_sub(q->now.mono, node->since) >= us;
}

/* Elections that were mended already: most are on all nodes. */
static bool is_news(struct quorum *q, const struct quorum_election *e)
{
    uint64_t hash = str_hash(e->election, str_hash(e->kind, q->seed));
    if (map_first(&q->restock.heard, hash) != NULL) {
        return false;
    }
    map_add(&q->restock.heard, slab_alloc(&q->restock.nodes), hash);
    return true;
}

static void forget_heard(struct map_node *node, void *arg)
{
    struct restock *restock = arg;
    map_remove(&restock->heard, node);
    slab_free(&restock->nodes, node);
}

void restock_fini(struct quorum *q)
{
    while (q->restock.heard.nodes > 0) {
        uint64_t cursor = 0;
        do {
            cursor = map_scan(&q->restock.heard, cursor, forget_heard, &q->restock);
        } while (cursor != 0);
    }
    map_fini(&q->restock.heard);
    if (q->restock.nodes.object_bytes != 0) {
        slab_fini(&q->restock.nodes);
        q->restock.nodes = (struct slab){0};
    }
}

static void finish(struct quorum *q)
{
    struct restock *restock = &q->restock;
    restock->on = false;
    restock_fini(q);
    if (restock->failed) {
        restock->next_at = mono_add_us(q->now.mono, rng_range(&q->rng, AGAIN_LEAST_US, AGAIN_MOST_US));
        return;
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        node->whole = node->whole || (node_state(node) == QUORUM_NODE_RECOVERING && node->restocked != 0 &&
                                      node->restocked == node->marker.nonce);
    }
}

/* The next page, or the next node's first. */
static void go_on(struct quorum *q)
{
    struct restock *restock = &q->restock;
    if (restock->cursor == 0) {
        do {
            restock->node++;
        } while (restock->node < q->n && !node_usable(&q->nodes[restock->node]));
    }
    if (restock->node >= q->n || restock->failed) {
        finish(q);
        return;
    }
    restock->due = true;
    node_drive(q, &q->nodes[restock->node]);
}

void restock_page(struct quorum *q, const struct quorum_reply *reply)
{
    struct restock *restock = &q->restock;
    if (!restock->on) {
        return;
    }
    restock->failed = restock->failed || reply->answer != QUORUM_OK;
    restock->cursor = reply->answer == QUORUM_OK ? reply->cursor : 0;
    restock->open = 1; /* this function */
    for (size_t i = 0; reply->answer == QUORUM_OK && i < reply->n_elections; i++) {
        if (is_news(q, &reply->elections[i])) {
            restock->open++;
            mend_restocked(q, reply->elections[i].kind, reply->elections[i].election);
        }
    }
    restock_mended(q, true);
}

void restock_mended(struct quorum *q, bool proven)
{
    struct restock *restock = &q->restock;
    restock->failed = restock->failed || !proven;
    if (--restock->open == 0) {
        go_on(q);
    }
}

void restock_disturbed(struct quorum *q, const struct node *node)
{
    struct restock *restock = &q->restock;
    restock->failed = true;
    if (restock->on && restock->due && restock->node == node->index) {
        restock->due = false;
        finish(q);
    }
}

void restock_poll(struct quorum *q)
{
    struct restock *restock = &q->restock;
    bool wanted = false;
    unsigned ready = node_count(q, QUORUM_NODE_READY);
    unsigned recovering = node_count(q, QUORUM_NODE_RECOVERING);
    bool heard = ready >= q->witnesses || ready + recovering == q->n;
    if (q->n == 1 || restock->on || !heard || mono_before(q->now.mono, restock->next_at)) {
        return;
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        bool settled = node_state(node) == QUORUM_NODE_RECOVERING && !node->whole && is_settled(q, node);
        node->restocked = settled ? node->marker.nonce : 0;
        wanted = wanted || settled;
    }
    if (!wanted) {
        return;
    }
    *restock = (struct restock){.on = true};
    map_init(&restock->heard);
    slab_init(&restock->nodes, sizeof(struct map_node), 0);
    restock->node = UINT_MAX; /* the first comes behind it */
    go_on(q);
}
