#include "store/redis/topology/membership.h"

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/topology/seed_vote.h"
#include "store/redis/topology/topology.h"
#include "store/redis/worker/health.h"

/* A server without a slot map can join any cluster later. Its hold-off is longer than this. */
#define RECHECK_MS INT64_C(500)

/* A connection that is ready. */
struct cluster_peer {
    struct cluster_membership *membership;
    struct cluster_peer *next;
    struct redis_conn *conn;
    struct seed_vote *vote; /* NULL unless the connection is to a seed */
    unsigned n_requests;    /* for its slot map, without a reply */
    bool is_member;
    bool is_rejected;
};

struct cluster_membership {
    struct membership_options options;
    bool is_chosen;
    bool had_majority; /* more than half of the seeds have led to the chosen cluster */
    bool is_doubted;   /* the chosen cluster must not be used */
    bool is_closing;
    struct mono doubted_since; /* MONO_NEVER while the votes raise no doubt */
    struct node_ids ids;
    struct cluster_peer *peers;
    struct loop_timer recheck;
    size_t n_seeds;
    struct seed_vote *votes;
    struct mono *wins_since;       /* for each seed; MONO_NEVER while its cluster loses the vote */
    struct redis_conn *seed_conns; /* NULL without options.connects_to_seeds */
};

/* --- The vote --- */

static enum own_cluster own_cluster_state(const struct cluster_membership *membership)
{
    const struct cluster_peer *peer = membership->peers;
    while (peer != NULL && !peer->is_member) {
        peer = peer->next;
    }
    if (peer == NULL) {
        return membership->is_chosen ? OWN_CLUSTER_SILENT : OWN_CLUSTER_NONE;
    }
    return OWN_CLUSTER_RESPONDS;
}

static size_t count_seeds(const struct cluster_membership *membership, enum seed_state state)
{
    size_t n = 0;
    for (size_t i = 0; i < membership->n_seeds; i++) {
        n += membership->votes[i].state == state;
    }
    return n;
}

static void update_doubt(struct cluster_membership *membership, struct mono now)
{
    membership->had_majority |= count_seeds(membership, SEED_OWN) > membership->n_seeds / 2;
    int64_t wait_ms = membership->is_chosen ? seed_vote_doubt_ms(membership->votes, membership->n_seeds,
                                                                 membership->had_majority)
                                            : SEED_LOSES;
    membership->doubted_since = wait_ms == SEED_LOSES ? MONO_NEVER : mono_min(membership->doubted_since, now);
    membership->is_doubted =
        wait_ms != SEED_LOSES && !mono_before(now, mono_add_ms(membership->doubted_since, wait_ms));
}

/* Call this after every change. Returns true if the process must now use the cluster of `vote`, which may be NULL. */
static bool update_vote(struct cluster_membership *membership, const struct seed_vote *vote)
{
    struct mono now = loop_now(membership->options.worker->loop);
    enum own_cluster own = own_cluster_state(membership);
    bool has_won = false;
    update_doubt(membership, now);
    for (size_t i = 0; i < membership->n_seeds; i++) {
        const struct seed_vote *seed = &membership->votes[i];
        struct mono *since = &membership->wins_since[i];
        int64_t wait_ms =
            seed_vote_wait_ms(seed, membership->votes, membership->n_seeds, own, membership->had_majority);
        if (wait_ms == SEED_LOSES) {
            *since = MONO_NEVER;
            continue;
        }
        *since = mono_before(now, *since) ? now : *since;
        has_won |= seed == vote && !mono_before(now, mono_add_ms(*since, wait_ms));
    }
    return has_won;
}

static void note_failure(struct seed_vote *vote)
{
    if (vote != NULL) {
        vote->state = SEED_FAILED;
        vote->has_failed = true;
    }
}

/* --- Reports --- */

/* All workers see the same seeds, so only the first one logs. */
static void warn_of_seed(const struct cluster_membership *membership, size_t seed, const char *message)
{
    const struct membership_options *options = &membership->options;
    if (options->worker->index == 0) {
        log_warning(
            "redis", message,
            LOG_TEXT("seed", options->worker->store->deployment.urls[options->node].servers[seed].text));
    }
}

static void report_down(const struct cluster_peer *peer, const char *reason)
{
    const struct membership_options *options = &peer->membership->options;
    health_report_address(options->worker->store, options->node, 0, peer->conn, QUORUM_NODE_DOWN, reason);
}

static void report_tie(const struct cluster_peer *peer)
{
    const struct cluster_membership *membership = peer->membership;
    bool is_tie = count_seeds(membership, SEED_PENDING) == 0;
    for (size_t i = 0; i < membership->n_seeds; i++) {
        is_tie = is_tie && !mono_before(membership->wins_since[i], MONO_NEVER);
    }
    if (is_tie) {
        report_down(peer, "the seeds belong to different Redis Clusters; correct redis.urls");
    }
}

/* The caller sends no command until a cluster is chosen, so it cannot report why no seed has a slot map. */
static void report_missing_map(const struct cluster_peer *peer, const struct resp_value *reply)
{
    const struct cluster_membership *membership = peer->membership;
    if (membership->seed_conns == NULL || count_seeds(membership, SEED_FAILED) < membership->n_seeds) {
        return;
    }
    if (reply->type != RESP_ERROR) {
        report_down(peer, MEMBERSHIP_NO_SLOTS_TEXT);
        return;
    }
    char message[REDIS_MESSAGE_BYTES];
    redis_error_message(reply->str, message);
    health_report_rejection(membership->options.worker->store, membership->options.node, 0, peer->conn,
                            "cluster slots", redis_error_of(reply->str), message);
}

/* --- Checking a server --- */

static enum err on_map_reply(void *user, const struct resp_value *reply);

static void request_map(struct cluster_peer *peer)
{
    if (conn_is_ready(peer->conn) && !peer->membership->is_closing) {
        peer->n_requests++;
        cluster_request_slots(peer->conn, on_map_reply, peer);
    }
}

static void schedule_recheck(struct cluster_membership *membership)
{
    struct loop *loop = membership->options.worker->loop;
    if (!wheel_started(&membership->recheck.entry)) {
        loop_timer_start(loop, &membership->recheck, mono_add_ms(loop_now(loop), RECHECK_MS));
    }
}

/* Every connection is checked again, so that the reply precedes those to the caller's commands. */
static void choose_cluster(struct cluster_peer *winner)
{
    struct cluster_membership *membership = winner->membership;
    if (membership->is_chosen) {
        warn_of_seed(membership, (size_t)(winner->vote - membership->votes),
                     "the seeds lead to a new Redis Cluster; using it instead of the previous one");
    }
    membership->is_chosen = true;
    membership->had_majority = membership->is_doubted = false;
    membership->doubted_since = MONO_NEVER;
    node_ids_copy(&membership->ids, &winner->vote->ids);
    for (size_t i = 0; i < membership->n_seeds; i++) {
        membership->votes[i].state = SEED_PENDING;
        membership->votes[i].is_foreign = false;
        membership->wins_since[i] = MONO_NEVER;
    }
    winner->vote->state = SEED_OWN;
    for (struct cluster_peer *peer = membership->peers; peer != NULL; peer = peer->next) {
        peer->is_member = peer == winner;
        if (peer != winner) {
            request_map(peer);
        }
    }
    membership->options.on_chosen(membership->options.user, winner->conn);
}

static void note_member(struct cluster_peer *peer)
{
    struct cluster_membership *membership = peer->membership;
    if (peer->vote != NULL) {
        peer->vote->state = SEED_OWN;
        peer->vote->is_foreign = false;
    }
    for (size_t i = 0; i < membership->n_seeds; i++) {
        struct seed_vote *vote = &membership->votes[i];
        if (vote->state == SEED_OTHER && !vote->is_foreign) {
            vote->is_foreign = true;
            warn_of_seed(
                membership, i,
                "seed leads to another Redis Cluster; a new process could elect a second leader there");
        }
    }
    (void)update_vote(membership, NULL);
    /* Its servers are connected again and again, so the cluster does not count as silent. */
    if (membership->is_doubted) {
        peer->is_member = false;
        peer->is_rejected = true;
        conn_reject(peer->conn, "the seeds no longer lead to this Redis Cluster; correct them, or restart "
                                "this process to follow them");
    }
}

static void reject(struct cluster_peer *peer)
{
    peer->is_rejected = true;
    conn_reject(peer->conn, "server belongs to another Redis Cluster; waiting for the primary's new address");
    if (peer->vote == NULL || (peer->vote->is_foreign && !peer->membership->is_doubted)) {
        return;
    }
    /* Only a later reply shows that both clusters are running. A member may have hung or been reset. */
    for (struct cluster_peer *other = peer->membership->peers; other != NULL; other = other->next) {
        if (other->is_member && other->n_requests == 0) {
            request_map(other);
        }
    }
}

static void note_other_cluster(struct cluster_peer *peer, const struct node_ids *ids)
{
    struct cluster_membership *membership = peer->membership;
    if (peer->vote != NULL) {
        peer->vote->state = SEED_OTHER;
        node_ids_copy(&peer->vote->ids, ids);
    }
    if (update_vote(membership, peer->vote) && peer->vote != NULL) {
        choose_cluster(peer);
    } else if (membership->is_chosen) {
        reject(peer);
    } else {
        if (peer->vote != NULL) {
            report_tie(peer);
        }
        schedule_recheck(membership);
    }
}

static bool lacks_slots(const struct resp_value *map)
{
    size_t n = 0;
    struct slot_range range;
    for (size_t i = 0; i < map->n && cluster_read_range(&map->items[i], &range); i++) {
        n += range.last - range.first + 1;
    }
    return n < REDIS_SLOTS;
}

static void check_map(struct cluster_peer *peer, const struct resp_value *reply)
{
    struct cluster_membership *membership = peer->membership;
    struct node_ids ids = {0};
    node_ids_set(&ids, reply);
    bool is_map = reply->type == RESP_ARRAY && reply->n > 0;
    if (is_map && peer->vote != NULL) {
        peer->vote->is_partial = lacks_slots(reply);
    }
    peer->is_member = is_map && membership->is_chosen && !node_ids_are_disjoint(&membership->ids, &ids);
    if (peer->is_member) {
        note_member(peer);
    } else if (is_map) {
        note_other_cluster(peer, &ids);
    } else {
        note_failure(peer->vote);
        (void)update_vote(membership, NULL);
        report_missing_map(peer, reply);
        schedule_recheck(membership);
    }
    node_ids_fini(&ids);
}

static enum err on_map_reply(void *user, const struct resp_value *reply)
{
    struct cluster_peer *peer = user;
    peer->n_requests--;
    if (reply != NULL && !peer->membership->is_closing) {
        check_map(peer, reply);
    }
    return EA_OK;
}

bool membership_accept_map(struct cluster_membership *membership, const struct redis_conn *conn,
                           const struct resp_value *map)
{
    struct cluster_peer *peer = membership->peers;
    while (peer->conn != conn) {
        peer = peer->next;
    }
    check_map(peer, map);
    if (peer->is_member) {
        node_ids_set(&membership->ids, map);
    }
    return peer->is_member;
}

void membership_recheck(struct cluster_membership *membership)
{
    for (struct cluster_peer *peer = membership->peers; peer != NULL; peer = peer->next) {
        if (!peer->is_member && peer->n_requests == 0) {
            request_map(peer);
        }
    }
}

static void on_recheck_timer(struct loop *loop, struct loop_timer *timer)
{
    membership_recheck(CONTAINER_OF(timer, struct cluster_membership, recheck));
}

const struct node_ids *membership_ids(const struct cluster_membership *membership)
{
    return membership->is_chosen ? &membership->ids : NULL;
}

bool membership_is_foreign(const struct cluster_membership *membership, size_t seed)
{
    return seed != MEMBERSHIP_NO_SEED && membership->votes[seed].is_foreign;
}

/* --- Connections --- */

static struct seed_vote *vote_of(const struct cluster_membership *membership, size_t seed)
{
    return seed != MEMBERSHIP_NO_SEED ? &membership->votes[seed] : NULL;
}

void membership_on_up(struct cluster_membership *membership, struct redis_conn *conn, size_t seed)
{
    struct cluster_peer *peer = mem_alloc(sizeof *peer);
    *peer = (struct cluster_peer){
        .membership = membership, .next = membership->peers, .conn = conn, .vote = vote_of(membership, seed)};
    membership->peers = peer;
    request_map(peer);
}

void membership_on_down(struct cluster_membership *membership, const struct redis_conn *conn, size_t seed)
{
    struct cluster_peer **at = &membership->peers;
    while (*at != NULL && (*at)->conn != conn) {
        at = &(*at)->next;
    }
    struct cluster_peer *peer = *at;
    if (peer == NULL || !peer->is_rejected) { /* a rejected seed keeps its vote until its next attempt */
        note_failure(vote_of(membership, seed));
    }
    if (peer != NULL) {
        *at = peer->next;
        mem_free(peer);
    }
    (void)update_vote(membership, NULL);
    if (!membership->is_chosen) {
        membership_recheck(membership); /* the vote may have waited for this seed */
    }
}

static void on_seed_up(struct redis_conn *conn)
{
    struct cluster_membership *membership = conn->options.user;
    membership_on_up(membership, conn, (size_t)(conn - membership->seed_conns));
}

static void on_seed_down(struct redis_conn *conn, const char *reason)
{
    struct cluster_membership *membership = conn->options.user;
    membership_on_down(membership, conn, (size_t)(conn - membership->seed_conns));
}

static void connect_to_seeds(struct cluster_membership *membership, const struct redis_url *url)
{
    membership->seed_conns = mem_zalloc(url->n_servers * sizeof *membership->seed_conns);
    for (size_t i = 0; i < url->n_servers; i++) {
        struct redis_conn_options options =
            redis_conn_options(membership->options.worker, membership->options.node, &url->servers[i]);
        options.up = on_seed_up;
        options.down = on_seed_down;
        options.user = membership;
        conn_init(&membership->seed_conns[i], &options);
    }
}

/* --- Opening and closing --- */

struct cluster_membership *membership_new(const struct membership_options *options)
{
    const struct redis_url *url = &options->worker->store->deployment.urls[options->node];
    struct cluster_membership *membership = mem_zalloc(sizeof *membership);
    membership->options = *options;
    membership->recheck.fire = on_recheck_timer;
    membership->doubted_since = MONO_NEVER;
    membership->n_seeds = url->n_servers;
    membership->votes = mem_zalloc(url->n_servers * sizeof *membership->votes);
    membership->wins_since = mem_alloc(url->n_servers * sizeof *membership->wins_since);
    for (size_t i = 0; i < url->n_servers; i++) {
        membership->wins_since[i] = MONO_NEVER;
    }
    if (options->ids != NULL) {
        membership->is_chosen = true;
        node_ids_copy(&membership->ids, options->ids);
    }
    if (options->connects_to_seeds) {
        connect_to_seeds(membership, url);
    }
    return membership;
}

static size_t count_seed_conns(const struct cluster_membership *membership)
{
    return membership->seed_conns != NULL ? membership->n_seeds : 0;
}

void membership_close(struct cluster_membership *membership)
{
    membership->is_closing = true;
    loop_timer_stop(membership->options.worker->loop, &membership->recheck);
    for (size_t i = 0; i < count_seed_conns(membership); i++) {
        conn_close(&membership->seed_conns[i]);
    }
}

bool membership_is_closed(const struct cluster_membership *membership)
{
    bool is_closed = true;
    for (size_t i = 0; i < count_seed_conns(membership); i++) {
        is_closed = is_closed && conn_is_closed(&membership->seed_conns[i]);
    }
    return is_closed;
}

void membership_free(struct cluster_membership *membership)
{
    for (size_t i = 0; i < count_seed_conns(membership); i++) {
        conn_fini(&membership->seed_conns[i]);
    }
    for (size_t i = 0; i < membership->n_seeds; i++) {
        node_ids_fini(&membership->votes[i].ids);
    }
    node_ids_fini(&membership->ids);
    mem_free(membership->seed_conns);
    mem_free(membership->wins_since);
    mem_free(membership->votes);
    mem_free(membership);
}
