/* What is observed: see observe.h. */
#include <assert.h>

#include "api/observe/observe.h"
#include "api/services.h"
#include "base/mem.h"
#include "core/names.h"

/* Parts of the present state in one go, and how much of the standings is looked through for them. */
#define PARTS_A_STEP 64
#define LOOKS_A_STEP 4096
#define PAGE_ROWS    1000

static void lock(struct observe *observe)
{
    uv_mutex_lock(&observe->lock);
}

static void unlock(struct observe *observe)
{
    uv_mutex_unlock(&observe->lock);
}

/* --- topics; behind the lock --- */

static uint64_t hash_of(const struct observe *observe, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, observe->seed));
}

static struct topic *find(const struct observe *observe, struct str kind, struct str election)
{
    uint64_t hash = hash_of(observe, kind, election);
    for (struct map_node *n = map_first(&observe->map, hash); n != NULL; n = map_next(n, hash)) {
        struct topic *topic = CONTAINER_OF(n, struct topic, node);
        if (str_eq(topic->election, election) && str_eq(topic->kind, kind)) {
            return topic;
        }
    }
    return NULL;
}

static struct topic *add(struct observe *observe, struct str kind, struct str election)
{
    struct topic *topic = mem_zalloc(sizeof *topic + kind.n + election.n);
    memcpy(topic->bytes, kind.p, kind.n);
    if (election.n > 0) {
        memcpy(topic->bytes + kind.n, election.p, election.n);
    }
    topic->kind = str_from(topic->bytes, kind.n);
    topic->election = str_from(topic->bytes + kind.n, election.n);
    topic->since = observe->last.number;
    list_init(&topic->audiences);
    standings_init(&topic->standings, observe->seed);
    map_add(&observe->map, &topic->node, hash_of(observe, kind, election));
    atomic_fetch_add_explicit(&observe->topics, 1, memory_order_relaxed);
    return topic;
}

/* Nobody finds it any more. */
static void retire(struct observe *observe, struct topic *topic)
{
    if (!topic->retired) {
        topic->retired = true;
        map_remove(&observe->map, &topic->node);
        atomic_fetch_sub_explicit(&observe->topics, 1, memory_order_relaxed);
    }
}

static void settle(struct observe *observe, struct topic *topic)
{
    if (topic->reads == 0 && list_is_empty(&topic->audiences)) {
        retire(observe, topic);
        standings_fini(&topic->standings);
        mem_free(topic);
    }
}

static void wake_all(struct topic *topic, struct change *change)
{
    for (struct list *at = topic->audiences.next; at != &topic->audiences; at = at->next) {
        audience_wake(CONTAINER_OF(at, struct audience, of_topic), change);
    }
}

static bool topic_has(const struct topic *topic, const struct change *change)
{
    if (topic->election.n > 0 && !str_eq(topic->election, change->election)) {
        return false;
    }
    return str_eq(topic->kind, STR(KIND_ANY)) || str_eq(topic->kind, change->kind);
}

/* --- changes; behind the lock --- */

static struct change *remember(struct observe *observe, const struct election_event *event)
{
    observe->last = (struct change_id){event->token, observe->last.number + 1};
    struct change *change = change_new(&(struct change_words){
        .action = election_action_word(event->action),
        .at = event->at,
        .kind = event->kind,
        .election = event->election,
        .leader = event->leader,
        .previous = event->previous,
        .token = event->token,
        .id = observe->last,
    });
    struct change **place = &observe->recent[change->id.number % RECENT_CHANGES];
    if (*place != NULL) {
        change_drop(*place);
    }
    *place = change;
    return change;
}

/* *change is written for the first topic to which it is news. */
static void tell_topic(struct observe *observe, struct str kind, struct str election,
                       const struct election_event *event, struct change **change)
{
    struct topic *topic = find(observe, kind, election);
    if (topic == NULL || !standings_change(&topic->standings, event)) {
        return;
    }
    if (*change == NULL) {
        *change = remember(observe, event);
    }
    wake_all(topic, *change);
}

/* What was decided on several threads, or heard from several servers, may come late: nobody is told that a tenure begins which has
 * ended. */
static bool is_over(struct observe *observe, const struct election_event *event)
{
    uint64_t hash = str_hash(event->election, str_hash(event->kind, observe->seed));
    struct ended_tenure *ended = &observe->ended[hash % ENDED_TENURES];
    bool known = ended->election == hash && event->token <= ended->token;
    bool begins = event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER;
    if (!begins && !known) {
        *ended = (struct ended_tenure){hash, event->token};
    }
    return begins && known;
}

void observe_event(struct observe *observe, const struct election_event *event)
{
    struct change *change = NULL;
    if (atomic_load_explicit(&observe->topics, memory_order_relaxed) == 0) {
        return;
    }
    lock(observe);
    if (!is_over(observe, event)) {
        tell_topic(observe, event->kind, event->election, event, &change);
        tell_topic(observe, event->kind, STR(""), event, &change);
        tell_topic(observe, STR(KIND_ANY), STR(""), event, &change);
    }
    unlock(observe);
}

/* --- the present state; behind the lock --- */

static void add_part(struct observe_lane *lane, struct change *part)
{
    if (lane->n_parts == lane->parts_room) {
        lane->parts_room = lane->parts_room == 0 ? PARTS_A_STEP : 2 * lane->parts_room;
        lane->parts = mem_realloc(lane->parts, lane->parts_room * sizeof(struct change *));
    }
    lane->parts[lane->n_parts++] = part;
}

/* A word about the stream itself, or about an election that nobody leads. */
static void add_word(struct observe_lane *lane, const struct topic *topic, const char *action, bool last)
{
    add_part(lane, change_new(&(struct change_words){
                       .action = action,
                       .at = loop_wall(lane->lane->loop),
                       .kind = topic->kind,
                       .election = topic->election,
                       .id = last ? lane->observe->last : (struct change_id){0, 0},
                   }));
}

struct presenting {
    struct observe_lane *lane;
    const struct observer *observer;
    bool alone; /* an election by itself: the first part is the last */
};

static void present_standing(void *arg, const struct standing *standing)
{
    const struct presenting *presenting = arg;
    if (!str_starts(standing->election, presenting->observer->prefix)) {
        return;
    }
    add_part(presenting->lane,
             change_new(&(struct change_words){
                 .action = CHANGE_LEADS,
                 .at = standing->since,
                 .kind = standing->kind,
                 .election = standing->election,
                 .leader = standing->leader,
                 .token = standing->token,
                 .id = presenting->alone ? presenting->lane->observe->last : (struct change_id){0, 0},
             }));
}

/* An observer comes back: what it has missed, if all of that is remembered. */
static bool resume(struct observe_lane *lane, const struct topic *topic, const struct observer *observer)
{
    const struct observe *observe = lane->observe;
    struct change_id seen = observer->last;
    struct change_id newest = observe->last;
    if (seen.number < topic->since || seen.number > newest.number ||
        newest.number - seen.number >= RECENT_CHANGES) {
        return false;
    }
    const struct change *at = observe->recent[seen.number % RECENT_CHANGES];
    struct change_id there = at != NULL && at->id.number == seen.number ? at->id : observe->first;
    if (there.number != seen.number || there.token != seen.token) {
        return false; /* another agent's, or from before the start */
    }
    for (uint64_t i = seen.number + 1; i <= newest.number; i++) {
        struct change *change = observe->recent[i % RECENT_CHANGES];
        if (topic_has(topic, change) && str_starts(change->election, observer->prefix)) {
            change_use(change);
            add_part(lane, change);
        }
    }
    return true;
}

bool topic_present(struct observe_lane *lane, const struct topic *topic, struct observer *observer)
{
    if (observer->last.number != 0 && resume(lane, topic, observer)) {
        return true;
    }
    observer->last.number = 0;
    if (observer->lagged) {
        observer->lagged = false;
        add_word(lane, topic, CHANGE_LAGGED, false);
    }
    struct presenting presenting = {lane, observer, topic->election.n > 0};
    size_t before = lane->n_parts;
    for (unsigned looks = 0; looks < LOOKS_A_STEP && lane->n_parts < PARTS_A_STEP; looks++) {
        observer->cursor = standings_walk(&topic->standings, observer->cursor, present_standing, &presenting);
        if (observer->cursor == 0) {
            if (!presenting.alone) {
                add_word(lane, topic, CHANGE_COMPLETE, true);
            } else if (lane->n_parts == before) {
                add_word(lane, topic, CHANGE_VACANT, true);
            }
            return true;
        }
    }
    return false;
}

/* --- asking the store --- */

/* A topic's present state on its way: one election, or page after page of the kinds. */
struct reading {
    struct election_request request;
    struct arena arena;
    struct loop_task next;
    struct observe_lane *lane;
    struct topic *topic;
    struct buf kinds; /* a line each, */
    size_t kinds_at;  /* those before this were read */
    char kind[KIND_BYTES_MAX];
    char after[NAME_BYTES_MAX];
};

/* Behind the lock, which it opens. */
static void read_over(struct reading *reading)
{
    struct observe *observe = reading->lane->observe;
    struct topic *topic = reading->topic;
    standings_read_end(&topic->standings);
    topic->reads--;
    wake_all(topic, NULL);
    settle(observe, topic);
    unlock(observe);
    buf_fini(&reading->kinds);
    arena_reset(&reading->arena);
    mem_free(reading);
}

static void read_failed(struct reading *reading)
{
    const struct election_request *request = &reading->request;
    struct topic *topic = reading->topic;
    struct str why = request->why.n > 0 ? request->why : str_of(err_text(request->err));
    lock(reading->lane->observe);
    if (topic->state == TOPIC_READING) {
        topic->state = TOPIC_FAILED;
        (void)error_set(&topic->error, request->err, "the store cannot decide: %.*s", STR_ARG(why));
        retire(reading->lane->observe, topic);
    }
    read_over(reading);
}

static void submit(struct reading *reading)
{
    struct api_lane *lane = reading->lane->lane;
    struct election_request *request = &reading->request;
    request->start = loop_now(lane->loop);
    request->deadline = mono_add_ms(request->start, lane->api->options.operation_timeout_ms);
    request->why = STR("");
    store_submit(lane->store, lane->index, request);
}

static void submit_next(struct loop *loop, struct loop_task *task)
{
    struct reading *reading = CONTAINER_OF(task, struct reading, next);
    if (atomic_load(&reading->lane->lane->api->draining)) { /* the store may be closed by now */
        reading->request.err = EA_UNAVAILABLE;
        reading->request.why = STR("the agent shuts down");
        read_failed(reading);
    } else {
        submit(reading);
    }
}

static bool next_kind(struct reading *reading)
{
    if (reading->kinds.n == reading->kinds_at) {
        return false;
    }
    struct str rest = str_from(reading->kinds.p + reading->kinds_at, reading->kinds.n - reading->kinds_at);
    struct str kind = {NULL, 0};
    (void)str_split(&rest, '\n', &kind); /* each ends in one */
    memcpy(reading->kind, kind.p, kind.n);
    reading->request.kind = str_from(reading->kind, kind.n);
    reading->request.after = STR("");
    reading->kinds_at += kind.n + 1;
    return true;
}

/* The next page, or the next kind's first. False: that was all. */
static bool next_page(struct reading *reading)
{
    struct election_request *request = &reading->request;
    if (!election_op_is_paged(request->op)) {
        return false;
    }
    if (!request->list.more || request->list.n == 0) {
        request->op = OP_LIST;
        return next_kind(reading);
    }
    struct str last = request->list.leaders[request->list.n - 1].election;
    memcpy(reading->after, last.p, last.n);
    request->after = str_from(reading->after, last.n);
    return true;
}

/* Behind the lock. */
static void take_row(struct reading *reading, const struct election_leader *row, struct wall since)
{
    if (reading->request.op == OP_KINDS) {
        buf_format(&reading->kinds, "%.*s\n", STR_ARG(row->election));
    } else if (row->leader.n > 0) {
        (void)standings_row(&reading->topic->standings, reading->request.kind, row->election, row->leader,
                            row->token, since);
    }
}

static void read_done(struct election_request *request)
{
    struct reading *reading = request->user;
    struct observe *observe = reading->lane->observe;
    struct wall now = loop_wall(reading->lane->lane->loop);
    if (request->err != EA_OK && request->err != EA_NOT_FOUND) {
        read_failed(reading);
        return;
    }
    lock(observe);
    if (election_op_is_paged(request->op)) {
        for (size_t i = 0; i < request->list.n; i++) {
            take_row(reading, &request->list.leaders[i], now);
        }
    } else if (request->err == EA_OK) {
        struct election_leader row = {request->election, request->tenure.leader, request->tenure.token};
        take_row(reading, &row, request->tenure.elected_at);
    }
    if (!next_page(reading)) {
        reading->topic->state = TOPIC_READY;
        read_over(reading);
        return;
    }
    unlock(observe);
    arena_reset(&reading->arena);
    loop_at_start(reading->lane->lane->loop, &reading->next);
}

/* topic->reads counts it already. */
static void read_begin(struct observe_lane *lane, struct topic *topic)
{
    struct store *store = lane->lane->store;
    struct reading *reading = mem_zalloc(sizeof *reading);
    reading->lane = lane;
    reading->topic = topic;
    reading->next.run = submit_next;
    arena_init(&reading->arena, NULL, 0);
    reading->request = (struct election_request){
        .op = topic->election.n > 0 ? OP_INFO : OP_LIST,
        .kind = topic->kind,
        .election = topic->election,
        .page_size = PAGE_ROWS,
        .arena = &reading->arena,
        .done = read_done,
        .user = reading,
    };
    store_subscribe(store, STORE_EVENTS | STORE_MESSAGES); /* what changes from here on is told */
    if (str_eq(topic->kind, STR(KIND_ANY))) {
        reading->request.op = OP_KINDS;
    }
    submit(reading);
}

/* --- audiences --- */

static struct audience *audience_on(const struct topic *topic, const struct observe_lane *lane)
{
    for (struct list *at = topic->audiences.next; at != &topic->audiences; at = at->next) {
        struct audience *audience = CONTAINER_OF(at, struct audience, of_topic);
        if (audience->lane == lane) {
            return audience;
        }
    }
    return NULL;
}

struct audience *topic_join(struct observe_lane *lane, struct str kind, struct str election)
{
    struct observe *observe = lane->observe;
    lock(observe);
    struct topic *topic = find(observe, kind, election);
    bool fresh = topic == NULL;
    if (fresh) {
        topic = add(observe, kind, election);
        topic->reads++;
        standings_read_begin(&topic->standings);
    }
    struct audience *audience = audience_on(topic, lane);
    if (audience == NULL) {
        audience = audience_new(lane, topic);
    }
    unlock(observe);
    if (fresh) {
        read_begin(lane, topic);
    }
    return audience;
}

void topic_leave(struct audience *audience)
{
    struct observe *observe = audience->lane->observe;
    struct topic *topic = audience->topic;
    lock(observe);
    audience_free(audience);
    settle(observe, topic);
    unlock(observe);
}
