/*
 * Manages topics. A topic is the set of elections that an Observe stream watches. It caches their leaders,
 * from store reads and change events.
 */
#include <assert.h>

#include "api/call/overload.h"
#include "api/observe/internal.h"
#include "base/mem.h"
#include "core/names.h"

#define PAGE_ROWS 1000

static void lock(struct observe *observe)
{
    uv_mutex_lock(&observe->lock);
}

static void unlock(struct observe *observe)
{
    uv_mutex_unlock(&observe->lock);
}

/* --- Topics. Static functions expect the caller to hold the lock. --- */

/* Takes the next change number, and returns its cleared entry in the ring buffer observe->recent. */
static struct observe_change **next_change_slot(struct observe *observe, uint64_t token)
{
    observe->last = (struct change_id){token, observe->last.number + 1};
    struct observe_change **slot = &observe->recent[observe->last.number % RECENT_CHANGES];
    if (*slot != NULL) {
        change_release(*slot);
        *slot = NULL;
    }
    return slot;
}

/*
 * Invalidates all event IDs issued so far for this topic. A client that reconnects with such an ID gets a
 * snapshot instead of resuming. This is needed whenever observe->recent could be missing earlier changes of
 * the topic.
 */
static void start_history(struct observe *observe, struct topic *topic)
{
    (void)next_change_slot(observe, 0);
    topic->since = observe->last.number;
}

static struct topic *add(struct observe *observe, struct str kind, struct str election)
{
    struct topic *topic = election_map_add(&observe->map, sizeof *topic, kind, election);
    start_history(observe, topic);
    list_init(&topic->groups);
    leader_cache_init(&topic->cache, observe->map.seed);
    atomic_fetch_add_explicit(&observe->topics, 1, memory_order_relaxed);
    return topic;
}

/* Removes the topic from the map, so that new observers and events no longer reach it. */
static void retire(struct observe *observe, struct topic *topic)
{
    if (!topic->retired) {
        topic->retired = true;
        election_map_remove(&observe->map, &topic->key);
        atomic_fetch_sub_explicit(&observe->topics, 1, memory_order_relaxed);
    }
}

static void free_if_unused(struct observe *observe, struct topic *topic)
{
    if (topic->reads == 0 && list_is_empty(&topic->groups)) {
        retire(observe, topic);
        leader_cache_fini(&topic->cache);
        mem_free(topic);
    }
}

static void wake_all(struct topic *topic, struct observe_change *change)
{
    for (struct list *at = topic->groups.next; at != &topic->groups; at = at->next) {
        subscribers_wake(CONTAINER_OF(at, struct subscribers, topic_link), change);
    }
}

static void fail(struct observe *observe, struct topic *topic, const struct error *error)
{
    topic->state = TOPIC_FAILED;
    topic->error = *error;
    retire(observe, topic);
    wake_all(topic, NULL);
}

struct topic_failure {
    struct observe *observe;
    const struct error *error;
};

static void fail_visited(void *entry, void *arg)
{
    const struct topic_failure *failure = arg;
    struct topic *topic = entry;
    if (!store_shard_is_up(failure->observe->api->options.store, 0, topic->key.kind, topic->key.election)) {
        fail(failure->observe, topic, failure->error);
    }
}

void topic_fail_unavailable(struct observe *observe, const struct error *error)
{
    lock(observe);
    election_map_for_each(&observe->map, fail_visited, &(struct topic_failure){observe, error});
    unlock(observe);
}

static void mark_stale(const struct observe *observe, struct str kind, struct str election)
{
    struct topic *topic = election_map_find(&observe->map, kind, election);
    if (topic != NULL) {
        topic->stale = true;
        wake_all(topic, NULL);
    }
}

static void mark_election_stale(const struct observe *observe, struct str kind, struct str election)
{
    mark_stale(observe, kind, election);
    mark_stale(observe, kind, STR(""));
    mark_stale(observe, STR(KIND_ANY), STR(""));
}

static void mark_visited(void *entry, void *arg)
{
    struct topic *topic = entry;
    topic->stale = true;
    wake_all(topic, NULL);
}

void topic_invalidate_all(struct observe *observe)
{
    lock(observe);
    election_map_for_each(&observe->map, mark_visited, NULL);
    unlock(observe);
}

void topic_invalidate(struct observe *observe, struct str kind, struct str election)
{
    uint64_t hash = election_hash(kind, election, observe->map.seed);
    struct ended_lease *ended = &observe->ended[hash % ENDED_LEASES];
    lock(observe);
    if (ended->election == hash) {
        *ended = (struct ended_lease){.election = 0};
    }
    mark_election_stale(observe, kind, election);
    unlock(observe);
}

void topic_end_filtered_history(struct observe *observe)
{
    lock(observe);
    struct topic *topic = election_map_find(&observe->map, STR(KIND_ANY), STR(""));
    if (topic != NULL) {
        start_history(observe, topic);
    }
    unlock(observe);
}

/* --- Changes. Static functions expect the caller to hold the lock. --- */

static struct observe_change *record_change(struct observe *observe, const struct election_event *event)
{
    struct observe_change **slot = next_change_slot(observe, event->token);
    *slot = change_new(&(struct change_fields){
        .action = election_action_name(event->action),
        .at = event->at,
        .kind = event->kind,
        .election = event->election,
        .leader = event->leader,
        .previous = event->previous,
        .metadata = event->metadata,
        .token = event->token,
        .id = observe->last,
    });
    return *slot;
}

/*
 * Applies the event to the topic with this kind and election, if there is one. The encoded event is created
 * on first use and stored in *change, so that other topics can reuse it.
 */
static void apply_to_topic(struct observe *observe, struct str kind, struct str election,
                           const struct election_event *event, struct observe_change **change)
{
    struct topic *topic = election_map_find(&observe->map, kind, election);
    if (topic == NULL || !leader_cache_apply_event(&topic->cache, event)) {
        return;
    }
    if (*change == NULL) {
        *change = record_change(observe, event);
    }
    wake_all(topic, *change);
}

/*
 * Returns true if the event announces the start of a lease that has already ended. Observers must not receive
 * that event. It can occur because events from different threads or servers arrive out of order. To detect
 * this case, the function also records each ended lease in observe->ended.
 */
static bool is_late_start(struct observe *observe, const struct election_event *event)
{
    uint64_t hash = election_hash(event->kind, event->election, observe->map.seed);
    struct ended_lease *ended = &observe->ended[hash % ENDED_LEASES];
    bool known = ended->election == hash && event->token <= ended->token;
    bool begins = event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER;
    bool same = known && event->token == ended->token;
    if (!begins && (!known || same)) {
        *ended = (struct ended_lease){hash, event->token, event->action == ACTION_EXPIRED};
    } else if (same && ended->expired) {
        /*
         * An `expired` event for this lease arrived earlier, and now an event announces its start. The start
         * event may simply be late. Or the `expired` event was wrong, because the lease was renewed while
         * this agent was stalled. Read the store again to find out.
         */
        ended->expired = false;
        mark_election_stale(observe, event->kind, event->election);
    }
    return begins && known;
}

void observe_event(struct observe *observe, const struct election_event *event)
{
    struct observe_change *change = NULL;
    bool has_topics = atomic_load_explicit(&observe->topics, memory_order_relaxed) > 0;
    if (!has_topics && event->action != ACTION_EXPIRED && !atomic_load(&observe->has_expiries)) {
        return;
    }
    lock(observe);
    expiries_apply(&observe->expiries, event);
    atomic_store(&observe->has_expiries, !list_is_empty(&observe->expiries.entries));
    if (has_topics && !is_late_start(observe, event)) {
        apply_to_topic(observe, event->kind, event->election, event, &change);
        apply_to_topic(observe, event->kind, STR(""), event, &change);
        apply_to_topic(observe, STR(KIND_ANY), STR(""), event, &change);
    }
    unlock(observe);
}

/* --- Reading from the store --- */

/* A read of a topic's current leaders: either one election, or all pages of one or more kinds. */
struct topic_read {
    struct election_request request;
    struct arena arena;
    struct loop_task next;
    struct observe_worker *worker;
    struct topic *topic;
    struct buf kinds; /* The kinds to read, each followed by a newline. */
    size_t kinds_at;  /* Offset in `kinds` of the next kind to read. */
    char kind[KIND_BYTES_MAX];
    char after[NAME_BYTES_MAX];
};

/* Completes and frees the read. The caller holds the lock, and this function releases it. */
static void finish_read(struct topic_read *read)
{
    struct observe *observe = read->worker->observe;
    struct topic *topic = read->topic;
    leader_cache_end_read(&topic->cache);
    topic->reads--;
    wake_all(topic, NULL);
    free_if_unused(observe, topic);
    unlock(observe);
    buf_fini(&read->kinds);
    arena_reset(&read->arena);
    mem_free(read);
}

static void read_failed(struct topic_read *read)
{
    const struct election_request *request = &read->request;
    struct topic *topic = read->topic;
    struct str reason = request->reason.n > 0 ? request->reason : str_of(err_text(request->err));
    lock(read->worker->observe);
    if (topic->state == TOPIC_READING) {
        struct error error;
        (void)error_set(&error, request->err, "%s%.*s",
                        overload_is_cause(reason) ? "" : "store unavailable: ", STR_ARG(reason));
        fail(read->worker->observe, topic, &error);
    }
    finish_read(read);
}

static void submit(struct topic_read *read)
{
    struct api_worker *worker = read->worker->api_worker;
    struct election_request *request = &read->request;
    request->start = loop_now(worker->loop);
    request->deadline = mono_add_ms(request->start, worker->api->options.operation_timeout_ms);
    request->reason = STR("");
    admission_submit(worker, ADMISSION_LONG_LIVED, NULL, request);
}

static void submit_next(struct loop *loop, struct loop_task *task)
{
    struct topic_read *read = CONTAINER_OF(task, struct topic_read, next);
    /* The store may already be closed during a shutdown. */
    if (atomic_load(&read->worker->api_worker->api->draining)) {
        read->request.err = EA_UNAVAILABLE;
        read->request.reason = str_of(err_text(EA_LEAVING));
        read_failed(read);
    } else {
        submit(read);
    }
}

static bool next_kind(struct topic_read *read)
{
    if (read->kinds.n == read->kinds_at) {
        return false;
    }
    struct str rest = str_from(read->kinds.p + read->kinds_at, read->kinds.n - read->kinds_at);
    struct str kind = {NULL, 0};
    (void)str_split(&rest, '\n', &kind); /* Every kind is followed by a newline. */
    memcpy(read->kind, kind.p, kind.n);
    read->request.kind = str_from(read->kind, kind.n);
    read->request.after = STR("");
    read->kinds_at += kind.n + 1;
    return true;
}

/*
 * Prepares the request for the next page, or for the first page of the next kind. Returns false if the read
 * is complete.
 */
static bool next_page(struct topic_read *read)
{
    struct election_request *request = &read->request;
    if (!election_op_is_paged(request->op)) {
        return false;
    }
    if (!request->list.more || request->list.n == 0) {
        request->op = OP_LIST;
        return next_kind(read);
    }
    struct str last = request->list.leaders[request->list.n - 1].election;
    memcpy(read->after, last.p, last.n);
    request->after = str_from(read->after, last.n);
    return true;
}

/* The caller holds the lock. */
static void apply_row(struct topic_read *read, const struct election_leader *row, struct wall since)
{
    if (read->request.op == OP_KINDS) {
        buf_format(&read->kinds, "%.*s\n", STR_ARG(row->election));
    } else if (row->leader.n > 0) {
        (void)leader_cache_apply_row(&read->topic->cache, read->request.kind, row, since);
    }
}

static void read_done(struct election_request *request)
{
    struct topic_read *read = request->user;
    struct observe *observe = read->worker->observe;
    struct wall now = loop_wall(read->worker->api_worker->loop);
    if (request->err != EA_OK && request->err != EA_NOT_FOUND) {
        read_failed(read);
        return;
    }
    lock(observe);
    if (election_op_is_paged(request->op)) {
        for (size_t i = 0; i < request->list.n; i++) {
            apply_row(read, &request->list.leaders[i], now);
        }
    } else if (request->err == EA_OK) {
        struct election_leader row = {request->election, request->lease.leader, request->lease.token,
                                      request->lease.metadata};
        apply_row(read, &row, request->lease.elected_at);
    }
    bool failed = read->topic->state == TOPIC_FAILED;
    if (failed || !next_page(read)) {
        read->topic->state = failed ? TOPIC_FAILED : TOPIC_READY;
        finish_read(read);
        return;
    }
    unlock(observe);
    arena_reset(&read->arena);
    loop_at_start(read->worker->api_worker->loop, &read->next);
}

/* Starts reading the topic's leaders from the store. The caller has already incremented topic->reads. */
static void read_begin(struct observe_worker *worker, struct topic *topic)
{
    struct store *store = worker->api_worker->store;
    struct topic_read *read = mem_zalloc(sizeof *read);
    read->worker = worker;
    read->topic = topic;
    read->next.run = submit_next;
    arena_init(&read->arena, NULL, 0);
    read->request = (struct election_request){
        .op = topic->key.election.n > 0 ? OP_INFO : OP_LIST,
        .kind = topic->key.kind,
        .election = topic->key.election,
        .page_size = PAGE_ROWS,
        .arena = &read->arena,
        .done = read_done,
        .user = read,
    };
    /* Subscribe before reading, so that later changes arrive as events. */
    store_subscribe(store, STORE_EVENTS | STORE_MESSAGES);
    if (str_eq(topic->key.kind, STR(KIND_ANY))) {
        read->request.op = OP_KINDS;
    }
    submit(read);
}

void topic_refresh(struct observe_worker *worker, struct topic *topic)
{
    struct observe *observe = worker->observe;
    lock(observe);
    if (!topic->stale || topic->state != TOPIC_READY) { /* Another worker has already started the refresh. */
        unlock(observe);
        return;
    }
    topic->stale = false;
    topic->state = TOPIC_READING;
    start_history(observe, topic);
    topic->reads++;
    leader_cache_fini(&topic->cache);
    leader_cache_init(&topic->cache, observe->map.seed);
    leader_cache_begin_read(&topic->cache);
    for (struct list *at = topic->groups.next; at != &topic->groups; at = at->next) {
        subscribers_reset(CONTAINER_OF(at, struct subscribers, topic_link));
    }
    unlock(observe);
    read_begin(worker, topic);
}

/* --- Groups of observers --- */

static struct subscribers *subscribers_on(const struct topic *topic, const struct observe_worker *worker)
{
    for (struct list *at = topic->groups.next; at != &topic->groups; at = at->next) {
        struct subscribers *group = CONTAINER_OF(at, struct subscribers, topic_link);
        if (group->worker == worker) {
            return group;
        }
    }
    return NULL;
}

struct subscribers *topic_join(struct observe_worker *worker, struct str kind, struct str election)
{
    struct observe *observe = worker->observe;
    lock(observe);
    struct topic *topic = election_map_find(&observe->map, kind, election);
    bool is_new = topic == NULL;
    if (is_new) {
        topic = add(observe, kind, election);
        topic->reads++;
        leader_cache_begin_read(&topic->cache);
    }
    struct subscribers *group = subscribers_on(topic, worker);
    if (group == NULL) {
        group = subscribers_new(worker, topic);
    }
    unlock(observe);
    if (is_new) {
        read_begin(worker, topic);
    }
    return group;
}

void topic_leave(struct subscribers *group)
{
    struct observe *observe = group->worker->observe;
    struct topic *topic = group->topic;
    lock(observe);
    subscribers_free(group);
    free_if_unused(observe, topic);
    unlock(observe);
}
