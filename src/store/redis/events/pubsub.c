/*
 * Redis pub/sub for leader changes and messages between agents. Lane 0 subscribes on a separate connection
 * to each server (in a Redis Cluster, to one server, which receives all messages). Messages are published on
 * every reachable node.
 */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/events/merge.h"
#include "store/redis/metadata/leader.h"
#include "store/redis/worker/state.h"

#define QUESTIONS_MAX 256 /* to the quorum at once */
#define DEFER_MAX_MS  1000

struct listener {
    struct redis_pubsub *listen;
    struct redis_conn conn;
    unsigned node;
    size_t address; /* cluster: which of the seeds */
    bool deaf;      /* was told */
};

struct question {
    struct election_request request;
    struct redis_pubsub *listen;
    struct merge_item *item;
};

struct redis_pubsub {
    struct redis_store *store;
    struct redis_worker *worker;
    struct merge news;
    struct loop_timer timer;
    struct loop_task settle;
    struct slab questions;
    unsigned n_questions;
    bool told_dropped;
    size_t n_listeners;
    struct listener listeners[];
};

static struct merge_now merge_now_of(const struct redis_pubsub *listen)
{
    return (struct merge_now){loop_now(listen->worker->loop), loop_wall(listen->worker->loop)};
}

static void touch(struct redis_pubsub *listen)
{
    loop_at_end(listen->worker->loop, LOOP_STAGE_STORE, &listen->settle);
}

static void settle(struct loop *loop, struct loop_task *task)
{
    struct redis_pubsub *listen = CONTAINER_OF(task, struct redis_pubsub, settle);
    loop_timer_start(loop, &listen->timer, merge_next(&listen->news)); /* MONO_NEVER stops it */
    if (listen->news.dropped > 0 && !listen->told_dropped) {
        listen->told_dropped = true;
        log_warning("redis", "too many elections to track; some leader changes will not be reported",
                    LOG_UINT("followed", MERGE_ELECTIONS_MAX));
    }
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    struct redis_pubsub *listen = CONTAINER_OF(timer, struct redis_pubsub, timer);
    merge_timer(&listen->news, merge_now_of(listen));
    touch(listen);
}

/* --- the news' hooks --- */

static void on_event(void *arg, const struct election_event *event)
{
    const struct redis_pubsub *listen = arg;
    const struct store_options *options = &listen->store->options;
    if (!listen->store->closing) {
        struct election_event full = *event;
        if (event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER) {
            full.metadata = leader_metadata_cached(listen->worker, event);
        }
        options->on_event(options->user, listen->worker->index, &full);
    }
}

static void on_lagged(void *arg, struct str kind, struct str election)
{
    const struct redis_pubsub *listen = arg;
    const struct store_options *options = &listen->store->options;
    if (!listen->store->closing && options->on_lagged != NULL) {
        options->on_lagged(options->user, kind, election);
    }
}

static void answered(struct election_request *request)
{
    struct question *question = request->user;
    struct redis_pubsub *listen = question->listen;
    struct merge_present present = {
        .answer = request->err == EA_OK          ? MERGE_LED
                  : request->err == EA_NOT_FOUND ? MERGE_NOBODY
                                                 : MERGE_UNDECIDED,
        .leader = request->lease.leader,
        .token = request->lease.token,
        .expires = request->lease.expires,
    };
    merge_answered(&listen->news, merge_now_of(listen), question->item, &present);
    listen->n_questions--;
    slab_free(&listen->questions, question);
    touch(listen);
}

/* The read can reveal a leader whose announcement was missed. */
static void on_read(struct election_request *request)
{
    const struct question *question = request->user;
    leader_metadata_fill(question->listen->worker, request, INT64_MAX, answered);
}

static bool on_ask(void *arg, struct merge_item *item, struct str kind, struct str election)
{
    struct redis_pubsub *listen = arg;
    struct redis_worker *worker = listen->worker;
    struct redis_group *group = group_of(worker, kind, election);
    if (listen->n_questions == QUESTIONS_MAX || listen->store->closing || !group->is_up) {
        return false;
    }
    struct question *question = slab_alloc(&listen->questions);
    *question = (struct question){.listen = listen, .item = item};
    question->request = (struct election_request){
        .op = OP_GET, /* of which many travel together */
        .kind = kind,
        .election = election,
        .start = loop_now(worker->loop),
        .deadline = mono_add_ms(loop_now(worker->loop), listen->store->redis.operation_timeout_ms),
        .done = on_read,
        .user = question,
        .worker = worker->index,
    };
    listen->n_questions++;
    group_submit(group, &question->request);
    return true;
}

static struct mono on_runs(void *arg, struct str kind, struct str election, uint64_t token)
{
    const struct redis_pubsub *listen = arg;
    return quorum_runs(group_of(listen->worker, kind, election)->quorum, kind, election, token);
}

/* --- the connections --- */

static void on_message(struct redis_conn *conn, struct str text)
{
    struct listener *listener = conn->options.user;
    struct redis_pubsub *listen = listener->listen;
    struct merge_notice notice;
    if (merge_notice_read(text, &notice)) { /* what else stands on the channel is not ours */
        if (atomic_load_explicit(&listen->store->watched, memory_order_relaxed)) {
            merge_heard(&listen->news, merge_now_of(listen), listener->node, &notice);
            touch(listen);
        }
    } else if (!leader_metadata_receive(listen->worker, text) && listen->store->options.on_message != NULL &&
               !listen->store->closing) {
        listen->store->options.on_message(listen->store->options.user, text);
    }
}

/* Requests stop waiting once a majority of every shard is subscribed, or every server has been tried. */
static void note_progress(struct redis_pubsub *listen)
{
    size_t missing = 0;
    size_t untried = 0;
    for (size_t i = 0; i < listen->n_listeners; i++) {
        bool ready = conn_is_ready(&listen->listeners[i].conn);
        missing += !ready;
        untried += !ready && !listen->listeners[i].deaf;
    }
    if (untried == 0 || missing <= listen->store->n_nodes / 2) {
        atomic_store_explicit(&listen->store->subscribed, true, memory_order_release);
    }
}

/* Called when a subscription comes up: whether a majority's notices could have been missed until now. */
static bool ends_gap(const struct listener *listener)
{
    const struct redis_pubsub *listen = listener->listen;
    size_t missing = 1;
    for (size_t i = 0; i < listen->n_listeners; i++) {
        missing += &listen->listeners[i] != listener && !conn_is_ready(&listen->listeners[i].conn);
    }
    return atomic_load(&listen->store->subscribed) && missing > listen->store->n_nodes / 2;
}

static void up(struct redis_conn *conn)
{
    struct listener *listener = conn->options.user;
    if (listener->deaf) {
        listener->deaf = false;
        log_info("redis", "Redis subscription restored",
                 LOG_TEXT("server", redis_url_name(conn->options.url, conn->options.address)));
    }
    if (ends_gap(listener)) { /* the merge rechecks only the elections that it knows */
        on_lagged(listener->listen, STR(""), STR(""));
    }
    note_progress(listener->listen);
    merge_listening(&listener->listen->news, merge_now_of(listener->listen));
    touch(listener->listen);
}

static void down(struct redis_conn *conn, const char *reason)
{
    struct listener *listener = conn->options.user;
    struct redis_store *store = listener->listen->store;
    if (!listener->deaf && !store->closing) {
        listener->deaf = true;
        log_info("redis", "Redis subscription lost; leader changes will be detected with a delay",
                 LOG_TEXT("server", redis_url_name(conn->options.url, conn->options.address)),
                 LOG_TEXT("why", reason));
    }
    note_progress(listener->listen);
    if (store->redis.mode == REDIS_CLUSTER) { /* any server of it will do */
        const struct redis_url *url = &store->urls[listener->node];
        listener->address = (listener->address + 1) % url->n_servers;
        conn->options.address = &url->servers[listener->address];
    }
}

static void open_listener(struct redis_pubsub *listen, size_t index, unsigned node, unsigned position)
{
    struct redis_store *store = listen->store;
    struct listener *listener = &listen->listeners[index];
    *listener = (struct listener){.listen = listen, .node = node};
    struct redis_conn_options options =
        redis_conn_options(listen->worker, node, &store->urls[node].servers[position]);
    options.channel = str_of(store->channel);
    options.message = on_message;
    options.up = up;
    options.down = down;
    options.user = listener;
    conn_init(&listener->conn, &options);
}

/* --- requests that wait for the subscription --- */

void pubsub_release(struct redis_worker *worker)
{
    struct election_request *request = worker->deferred;
    worker->deferred = NULL;
    loop_timer_stop(worker->loop, &worker->deferred_timer);
    while (request != NULL) {
        struct election_request *next = request->next;
        request->next = NULL;
        redis_submit(worker, request);
        request = next;
    }
}

static void poll_deferred(struct loop *loop, struct loop_timer *timer)
{
    struct redis_worker *worker = CONTAINER_OF(timer, struct redis_worker, deferred_timer);
    if (!mono_before(loop_now(loop), worker->deferred_until)) {
        atomic_store_explicit(&worker->store->subscribed, true, memory_order_release);
    }
    pubsub_release(worker);
}

bool pubsub_defer(struct redis_worker *worker, struct election_request *request)
{
    struct mono now = loop_now(worker->loop);
    bool subscribing = atomic_load_explicit(&worker->store->watched, memory_order_relaxed) &&
                       !atomic_load_explicit(&worker->store->subscribed, memory_order_acquire);
    if ((!subscribing && worker->deferred == NULL) || request->op == OP_RENEW ||
        !mono_before(now, request->deadline)) {
        return false;
    }
    if (worker->deferred_until.us == 0) {
        worker->deferred_until = mono_add_ms(now, DEFER_MAX_MS);
    }
    if (worker->deferred == NULL) {
        worker->deferred_end = &worker->deferred;
        worker->deferred_timer.fire = poll_deferred;
        loop_timer_start(worker->loop, &worker->deferred_timer, mono_add_ms(now, 1));
    }
    request->next = NULL;
    *worker->deferred_end = request;
    worker->deferred_end = &request->next;
    return true;
}

/* --- life --- */

struct redis_pubsub *pubsub_new(struct redis_store *store)
{
    size_t n = store->n_nodes * store->shards;
    struct redis_pubsub *listen = mem_zalloc(sizeof *listen + n * sizeof listen->listeners[0]);
    struct redis_worker *worker = &store->workers[0];
    listen->store = store;
    listen->worker = worker;
    listen->n_listeners = n;
    listen->timer.fire = fire;
    listen->settle.run = settle;
    slab_init(&listen->questions, sizeof(struct question), QUESTIONS_MAX);
    const struct merge_hooks hooks = {
        .event = on_event, .ask = on_ask, .runs = on_runs, .lagged = on_lagged, .arg = listen};
    merge_init(&listen->news, (unsigned)store->n_nodes, rng_next(loop_rng(worker->loop)), &hooks,
               loop_now(worker->loop));
    for (unsigned i = 0; i < n; i++) {
        open_listener(listen, i, i / store->shards, i % store->shards);
    }
    return listen;
}

/* --- what other lanes learn --- */

struct lesson {
    struct loop_message message;
    struct redis_store *store;
    struct merge_present present;
    struct str kind;
    struct str election;
    char bytes[];
};

static void learn(struct loop *loop, struct loop_message *message)
{
    struct lesson *lesson = CONTAINER_OF(message, struct lesson, message);
    struct redis_pubsub *listen = lesson->store->pubsub;
    if (listen != NULL && !lesson->store->closing) {
        merge_learnt(&listen->news, merge_now_of(listen), lesson->kind, lesson->election, &lesson->present);
        touch(listen);
    }
    atomic_fetch_sub_explicit(&lesson->store->lessons, 1, memory_order_release);
    mem_free(lesson);
}

static struct str put(char **at, struct str s)
{
    struct str out = {*at, s.n};
    memcpy(*at, s.p, s.n);
    *at += s.n;
    return out;
}

void pubsub_learnt(struct redis_store *store, const struct election_request *request)
{
    const struct election_lease *tenure = &request->lease;
    if (!atomic_load_explicit(&store->watched, memory_order_relaxed) || tenure->leader.n == 0) {
        return;
    }
    struct lesson *lesson =
        mem_alloc(sizeof *lesson + request->kind.n + request->election.n + tenure->leader.n);
    char *at = lesson->bytes;
    *lesson = (struct lesson){.message.deliver = learn, .store = store};
    lesson->kind = put(&at, request->kind);
    lesson->election = put(&at, request->election);
    lesson->present =
        (struct merge_present){MERGE_LED, put(&at, tenure->leader), tenure->token, tenure->expires};
    atomic_fetch_add_explicit(&store->lessons, 1, memory_order_relaxed);
    loop_post(store->workers[0].loop, &lesson->message);
}

void pubsub_close(struct redis_pubsub *listen)
{
    for (size_t i = 0; i < listen->n_listeners; i++) {
        conn_close(&listen->listeners[i].conn);
    }
}

bool pubsub_is_closed(const struct redis_pubsub *listen)
{
    for (size_t i = 0; i < listen->n_listeners; i++) {
        if (!conn_is_closed(&listen->listeners[i].conn)) {
            return false;
        }
    }
    return true;
}

void pubsub_free(struct redis_pubsub *listen)
{
    loop_timer_stop(listen->worker->loop, &listen->timer);
    for (size_t i = 0; i < listen->n_listeners; i++) {
        conn_fini(&listen->listeners[i].conn);
    }
    merge_fini(&listen->news);
    slab_fini(&listen->questions);
    mem_free(listen);
}

/* --- messages to other agents --- */

void pubsub_publish(struct redis_group *group, struct str text)
{
    for (unsigned i = 0; i < group->worker->store->n_nodes; i++) {
        struct buf *out = server_send(group->seats[i].server);
        if (out == NULL) {
            continue;
        }
        resp_begin(out, 3);
        resp_add(out, STR("PUBLISH"));
        resp_add(out, str_of(group->worker->store->channel));
        resp_add(out, text);
    }
}
