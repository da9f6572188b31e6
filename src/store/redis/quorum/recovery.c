/*
 * How a node comes into use, and back into use when its memory is in doubt.
 *
 *   final marker, of this very server ───────────────────────────────────────────► ready
 *   another marker, none, or its clock stepped: a recovering marker is written ──► recovering
 *   recovering, and witnesses (N - q + 1 ready nodes) read in the same census:
 *       floor, ceiling, max_term are raised to their maxima, under the nonce ────► proven
 *       proven, and what runs put back there (resync.c): final marker ──────────► ready
 *       or, where that can't be, the longest term over since we saw the nonce ───► ready
 *   recovering, and so many others too that there can't be witnesses:
 *       all reachable are blank: a fresh deployment: final marker ───────────────► ready
 *       else the same: floor = their maximum and our clock: final ───────────────► ready
 *       which goes for the last of them, too, as long as the others are too few to be its witnesses
 *       a single node is not restocked; it waits out its hold-off (holdoff.c)
 *
 * A census is one read of every connected node. Everything is decided on reads of the present census, and everything is
 * written under the condition that the marker is the one that was read: what happened to a node in between (a
 * flush, a restart, another agent's decision) makes the write fail, and the next census knows (scenario 18). And a
 * census tells only of what was lost before it began: a read of another node that is older than the loss does not know
 * the last tokens, nor that somebody has declared the others ready meanwhile. So the nonce must be older (I21).
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

/* Who did not write the marker leaves it to who did for so long. */
#define PATIENCE_LEAST_US INT64_C(10000000)
#define PATIENCE_MOST_US  INT64_C(20000000)

static uint64_t max_token(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static int64_t max_term(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Waiting out a term by our own clock, which may run 1 % fast against the client's. */
static int64_t wait_us(int64_t term_ms)
{
    return term_ms * 1000 + lease_drift_us(term_ms);
}

static bool has_its_id(const struct node *node, const struct quorum_marker *marker)
{
    return strcmp(marker->replication_id, node->hello.replication_id) == 0;
}

static bool of_this_server(const struct node *node, const struct quorum_marker *marker)
{
    return quorum_marker_is_of(marker, node->hello.run_id, marker->nonce) &&
           (has_its_id(node, marker) || node->hello.original);
}

static struct quorum_marker marker_of(const struct node *node, uint64_t nonce, bool blank)
{
    struct quorum_marker marker = {.there = true, .blank = blank, .nonce = nonce};
    memcpy(marker.run_id, node->hello.run_id, sizeof(marker.run_id));
    memcpy(marker.replication_id, node->hello.replication_id, sizeof(marker.replication_id));
    marker.run_id[QUORUM_ID_BYTES - 1] = '\0';
    marker.replication_id[QUORUM_ID_BYTES - 1] = '\0';
    return marker;
}

static void mark(struct quorum *q, struct node *node, struct quorum_marker next, uint64_t floor,
                 uint64_t ceiling, int64_t max_term_ms)
{
    node->cmd.marker_old = node->marker;
    node->cmd.marker = next;
    node->cmd.floor = floor;
    node->cmd.ceiling = ceiling;
    node->cmd.max_term_ms = max_term_ms;
    node->cmd.holdoff = holdoff_is_active(q) && next.nonce == node->marker.nonce ? holdoff_update(q) : NULL;
    node_send(q, node, QUORUM_NODE_MARK);
}

/* Tells all agents, by a random nonce. Until it stands the node is of no use. */
static void mark_recovering(struct quorum *q, struct node *node, const char *reason)
{
    bool blank = node->floor == 0 && node->ceiling == 0 && node->max_term_ms == 0 &&
                 (!node->marker.there || node->marker.blank);
    blank = blank && (q->n > 1 || !q->was_ready); /* or a new agent would skip the hold-off */
    uint64_t nonce = rng_next(&q->rng);
    if (!node->evicted || node->marker.nonce == 0 ||
        node_state(node) != QUORUM_NODE_RECOVERING) { /* renewals continue while it keeps evicting */
        node_move(q, node, QUORUM_NODE_CHECKING, reason);
    }
    node_unsure(node);
    node->nonce = nonce != 0 ? nonce : 1;
    mark(q, node, marker_of(node, node->nonce, blank), 0, 0, 0);
}

/* --- Its clock --- */

/* By more than 1 % against ours: its leases end by its clock. */
static bool clock_stepped(struct quorum *q, struct node *node, int64_t node_us)
{
    if (node_us <= 0) {
        return false;
    }
    bool stepped = false;
    int64_t least_us = mono_sub(node->asked, node->clock_high); /* as little time may have passed, */
    int64_t most_us = mono_sub(q->now.mono, node->clock_low);   /* or as much */
    if (node->clock_us != 0) {
        int64_t passed_us = node_us - node->clock_us;
        stepped = passed_us < least_us - least_us / 100 - QUORUM_STEP_SLACK_US ||
                  passed_us > most_us + most_us / 100 + QUORUM_STEP_SLACK_US;
    }
    if (node->clock_us == 0 || stepped || least_us >= QUORUM_POLL_MS * 1000) {
        node->clock_us = node_us;
        node->clock_low = node->asked;
        node->clock_high = q->now.mono;
    }
    return stepped;
}

/* --- What a read says --- */

const char quorum_reason_recovering[] =
    "may have lost data; excluded from the quorum until active leases are restored";

static const char reason_holdoff[] = "may have lost data; no lease is granted until the hold-off ends";
static const char reason_evicted[] = "evicted keys and may have lost leases; raise maxmemory";

/* As long as it takes when all goes well; then the longest term, unless what runs can be put back after all. */
int64_t admission_wait_ms(const struct quorum *q, const struct node *node)
{
    if (holdoff_is_active(q)) {
        return holdoff_left_ms(q);
    }
    int64_t passed_ms = mono_sub(q->now.mono, node->since) / 1000;
    int64_t soon_ms = 2 * q->options.operation_timeout_ms;
    int64_t wait_ms = passed_ms < soon_ms ? soon_ms / 2 : wait_us(node->wait_ms) / 1000;
    return node_state(node) != QUORUM_NODE_RECOVERING ? 0 : wait_ms > passed_ms ? wait_ms - passed_ms : 0;
}

/* It takes longer: said once, with the time. */
static void tell_wait(struct quorum *q, struct node *node)
{
    char reason[200];
    int64_t wait_ms = admission_wait_ms(q, node);
    bool late = mono_sub(q->now.mono, node->since) / 1000 >= 2 * q->options.operation_timeout_ms;
    if (q->n == 1 || node->told || !late || node->whole || wait_ms == 0 || q->hooks.node == NULL) {
        return;
    }
    node->told = true;
    (void)snprintf(reason, sizeof(reason),
                   "may have lost data, and too few nodes are reachable to restore active leases; rejoins "
                   "the quorum in %" PRId64 " s at the latest",
                   wait_ms / 1000 + 1);
    q->hooks.node(q->hooks.arg, node->index, QUORUM_NODE_RECOVERING, reason);
}

static void now_recovering(struct quorum *q, struct node *node, bool same_nonce)
{
    if (!same_nonce || node_state(node) != QUORUM_NODE_RECOVERING) {
        bool kept = same_nonce && node->since.us != 0;
        if (!kept) {
            node->since = q->now.mono;
            node->since_census = q->census;
            running_lost(q, node);
            node->proven = false;
            node->whole = false;
            node->of_majority = false;
            node->told = false;
            node->nonce_ours = node->marker.nonce == node->nonce;
            node->patience_us = rng_range(&q->rng, PATIENCE_LEAST_US, PATIENCE_MOST_US);
        }
        node_unsure(node);
    }
    if (node_state(node) == QUORUM_NODE_READY) {
        node_move(q, node, QUORUM_NODE_CHECKING, "another agent detected possible data loss");
    }
    node_move(q, node, QUORUM_NODE_RECOVERING,
              node->evicted ? reason_evicted
              : q->n == 1   ? reason_holdoff
                            : quorum_reason_recovering);
}

/* The marker names the replication's id, which is another one by now. Who reads it may know the id of a moment ago, and
 * another agent the present one: so the second look counts, by when both know. */
static void follow_id(struct quorum *q, struct node *node)
{
    bool other = !has_its_id(node, &node->marker);
    if (other && node->other_id && !node->out) {
        mark(q, node, marker_of(node, 0, false), 0, 0, 0);
    }
    node->other_id = other;
}

void admission_read(struct quorum *q, struct node *node, const struct quorum_reply *reply)
{
    if (reply->floor >= HLC_LIMIT || reply->ceiling >= HLC_LIMIT || reply->max_term_ms < 0) {
        return; /* out of range: it stays as it was, and is asked again */
    }
    bool stepped = clock_stepped(q, node, reply->node_us);
    bool same = quorum_marker_is(&node->marker, &reply->marker);
    node->marker = reply->marker;
    node->floor = reply->floor;
    node->ceiling = reply->ceiling;
    node->read_us = reply->node_us;
    node->recent_term_ms = reply->recent_term_ms;
    node->synced_ms = reply->synced_ms;
    node->holdoff = reply->holdoff;
    bool longer = reply->max_term_ms > node->max_term_ms;
    node->max_term_ms = reply->max_term_ms;
    q->seen_term_ms = max_term(q->seen_term_ms, reply->max_term_ms);
    node->census = node->cmd_census;
    bool ours = of_this_server(node, &reply->marker);
    bool final = ours && reply->marker.nonce == 0;
    node->evicted = ours && (reply->evicted || (node->evicted && !final));
    if (!ours) {
        mark_recovering(
            q, node, reply->marker.there ? "server restarted or failed over" : "server has no election data");
    } else if (stepped && (final || same)) {
        mark_recovering(q, node, "server clock jumped; leases may have expired early");
    } else if (reply->evicted) {
        mark_recovering(q, node, reason_evicted);
    } else if (final) {
        q->recent_term_ms = reply->recent_term_ms;
        node_move(
            q, node, QUORUM_NODE_READY,
            q->memory_was_lost
                ? "ready after a majority may have lost data; fencing token order depends on agent clocks"
                : "ready");
        node_unsure(node); /* it may have forgotten since, and been declared ready by another agent */
        node_sure(q, node, reply->ceiling, reply->max_term_ms);
        node_raise_ahead(q);
        follow_id(q, node);
    } else {
        now_recovering(q, node, same);
    }
    if (longer) {
        attempt_unblock_all(q);
    }
    admission_judge(q);
}

/* --- The census --- */

bool admission_census_over(const struct quorum *q)
{
    bool heard = true;
    for (unsigned i = 0; i < q->n; i++) {
        heard = heard && (!node_connected(&q->nodes[i]) || q->nodes[i].census == q->census);
    }
    return heard || mono_sub(q->now.mono, q->census_at) >= q->options.operation_timeout_ms * 1000;
}

void admission_census(struct quorum *q)
{
    q->census++;
    q->census_at = q->now.mono;
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        if (node_connected(node)) {
            node->want_read = true;
            node_drive(q, node);
        }
    }
}

struct census {
    unsigned ready;
    unsigned recovering;
    unsigned blank;
    bool settled;         /* no recovering node's nonce is younger than the census */
    bool complete;        /* every connected node was read in it */
    bool all;             /* and every node is connected */
    uint64_t ready_floor; /* maxima over the ready ones: of floor and ceiling */
    int64_t ready_term_ms;
    uint64_t any_floor; /* over all */
    int64_t any_term_ms;
};

static struct census count_census(const struct quorum *q)
{
    struct census c = {.settled = true, .complete = true, .all = true};
    for (unsigned i = 0; i < q->n; i++) {
        const struct node *node = &q->nodes[i];
        bool read = node_usable(node) && node->census == q->census;
        c.all = c.all && node_connected(node);
        c.complete = c.complete && (read || !node_connected(node));
        if (!read) {
            continue;
        }
        uint64_t floor = max_token(node->floor, node->ceiling);
        c.any_floor = max_token(c.any_floor, floor);
        c.any_term_ms = max_term(c.any_term_ms, node->max_term_ms);
        if (node_state(node) == QUORUM_NODE_READY) {
            c.ready++;
            c.ready_floor = max_token(c.ready_floor, floor);
            c.ready_term_ms = max_term(c.ready_term_ms, node->max_term_ms);
        } else {
            c.recovering++;
            c.blank += node->marker.blank ? 1 : 0;
            c.settled = c.settled && node->since_census < q->census;
        }
    }
    return c;
}

/* I22: by our own clock, from when we saw the nonce. */
static bool waited(const struct quorum *q, const struct node *node, int64_t term_ms)
{
    return mono_sub(q->now.mono, node->since) >= wait_us(term_ms);
}

/* One step for a recovering node whose lost memory the ready ones can vouch for. */
static void bring_on(struct quorum *q, struct node *node, const struct census *c)
{
    struct quorum_marker final = marker_of(node, 0, false);
    if (!node->proven) {
        if (c->ready < q->witnesses) {
            return;
        }
        bool stands = node->floor >= c->ready_floor && node->ceiling >= c->ready_floor &&
                      node->max_term_ms >= c->ready_term_ms;
        if (!stands) {
            struct quorum_marker kept = q->faults.final_with_floor ? final : node->marker;
            mark(q, node, kept, c->ready_floor, c->ready_floor, c->ready_term_ms);
            return;
        }
        HOLDS(q, I21, node->since_census < node->census && c->ready >= q->witnesses);
        node->proven = true;
        node->wait_ms = c->ready_term_ms;
    }
    if (node->whole || waited(q, node, node->wait_ms) || q->faults.final_with_floor) {
        HOLDS(q, I22, node->whole || waited(q, node, node->wait_ms));
        mark(q, node, final, 0, 0, 0);
    }
}

/* One step for a node of a majority that has no memory: nobody can vouch. */
static void bring_on_unvouched(struct quorum *q, struct node *node, const struct census *c)
{
    bool patient =
        c->all || mono_sub(q->now.mono, q->reachable_since) >= q->options.operation_timeout_ms * 1000;
    bool fresh =
        !q->was_ready && c->ready == 0 && c->blank == c->recovering && c->blank >= q->majority && patient;
    fresh = fresh || (q->faults.fresh_when_quorum && c->blank >= q->majority);
    int64_t longest_ms = max_term(max_term(q->want_term_ms, q->seen_term_ms), c->any_term_ms);
    int64_t wait_ms = max_term(longest_ms, q->options.operation_timeout_ms);
    /* The last raise may be among what was lost: tokens may have been given out up to so far ahead of the clocks. */
    uint64_t wall = q->now.wall.us > 0 ? (uint64_t)q->now.wall.us : 0;
    uint64_t clock = max_token(q->hlc.last, wall < HLC_LIMIT ? wall : 0);
    clock = clock < HLC_LIMIT - 1 - QUORUM_AHEAD_US ? clock + QUORUM_AHEAD_US : clock;
    uint64_t floor = max_token(c->any_floor, clock);
    bool unrecorded = holdoff_is_active(q) && holdoff_update(q) != NULL;
    bool over = q->n == 1 ? !unrecorded && holdoff_left_ms(q) == 0 : node->whole || waited(q, node, wait_ms);
    node->wait_ms = wait_ms;
    if (fresh) {
        HOLDS(q, I21, c->ready == 0 && c->blank == c->recovering && node->marker.blank);
        mark(q, node, marker_of(node, 0, false), 0, 0, 0);
    } else if (over) {
        HOLDS(q, I22, floor >= node->ceiling && floor >= node->floor);
        q->memory_was_lost = true;
        mark(q, node, marker_of(node, 0, false), floor, floor, c->any_term_ms);
    } else if (unrecorded ||
               node->max_term_ms < longest_ms) { /* who leads already goes on with the same term */
        mark(q, node, node->marker, 0, 0, longest_ms);
    }
}

/* All connected nodes have answered, but a nonce that was written during this census is not covered by it: the next one begins
 * at once. One is enough. */
static void hurry(struct quorum *q)
{
    bool young = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct node *node = &q->nodes[i];
        young = young || (node_state(node) == QUORUM_NODE_RECOVERING && node->since_census == q->census);
        if (node_connected(node) && (node->census != q->census || !node_usable(node))) {
            return;
        }
    }
    if (young) {
        admission_census(q);
    }
}

void admission_judge(struct quorum *q)
{
    if (node_count(q, QUORUM_NODE_RECOVERING) == 0) {
        return;
    }
    for (unsigned i = 0; i < q->n; i++) {
        tell_wait(q, &q->nodes[i]);
    }
    hurry(q);
    struct census c = count_census(q);
    bool majority_in_doubt = c.recovering > q->n - q->majority;
    bool conclusive = c.complete && c.settled && c.recovering + c.ready >= q->majority;
    if (majority_in_doubt) {
        node_unsure_all(q);
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        if (node_state(node) != QUORUM_NODE_RECOVERING) {
            continue;
        }
        node->of_majority = node->of_majority || (majority_in_doubt && conclusive);
        if (majority_in_doubt || (node->of_majority && !node->proven && c.ready < q->witnesses)) {
            if (conclusive && !node->out) {
                bring_on_unvouched(q, node, &c);
            }
        } else if (node->census == q->census && !node->out && node->since_census < q->census) {
            bring_on(q, node, &c);
        }
    }
}
