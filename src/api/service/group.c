#include "api/service/group.h"

#include <assert.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/election_map.h"
#include "metrics/elections.h"
#include "metrics/groups.h"

#define ROUND_INTERVAL_MS 50
#define ROUND_RETRY_MS    1000

/*
 * The longest interval between listings of a group's leases while a shard has no owner. Each listing
 * refreshes the vacancy metric, which would otherwise expire.
 */
#define VACANT_ROUND_MS (METRICS_WAITING_US / 1000 / 3)

/*
 * The size of a listing's first page is the number of rows in the previous listing plus this margin. The
 * margin is small because Redis has to read one lease for every row of a page.
 */
#define PAGE_SPARE_ROWS 16
#define PAGE_ROWS_MAX   1000
#define PAGES_MAX       16

struct groups_worker {
    struct groups *groups;
    struct list all; /* This worker's shard groups. Only its thread uses the list. */
    struct loop_message message;
    /* groups.lock protects the remaining fields. */
    struct list notified;
    bool posted;
};

struct groups {
    uint64_t seed;
    struct log_limit warnings;
    atomic_size_t count; /* The size of `map`. Read without the lock, to ignore events cheaply if it is 0. */
    uv_mutex_t lock;
    struct map map; /* Every struct group of every worker, by the hash of its kind and name. */
    unsigned n_workers;
    struct groups_worker workers[];
};

struct group {
    struct api_worker *worker;
    struct groups_worker *per_worker;
    struct str kind;
    struct str name;
    struct list worker_link;
    struct map_node node; /* groups.lock protects this field and the next. */
    struct list notified;

    unsigned calls;
    int32_t term_ms;        /* The term in the most recent Assign call. */
    struct loop_timer idle; /* Frees this struct after its last call has ended. */
    struct list arrived; /* Calls that arrived after the last listing (round) began, and need the next one. */
    struct list waiting; /* Calls that receive the result of the current listing. */
    bool taken[SLOTS_MAX]; /* Slots that have a member, or that group_pick_slot() has handed out. */
    struct shard_vacancies vacancies;

    struct loop_timer timer; /* Begins the next listing of the group's leases. */
    struct mono next_round;  /* When the next listing is due, or MONO_NEVER if none is requested. */
    struct mono last_round;
    bool in_round;
    unsigned pages;
    struct election_request request;
    struct arena arena; /* Reset after each listing. */
    struct election_leader *rows;
    /* The length of `rows`. It is kept after a listing, to size the next listing's first page. */
    size_t n_rows;
};

/* --- Rounds: listing a group's leases, and passing the result to the waiting calls --- */

static void request_round(struct group *group, struct mono at)
{
    group->next_round = mono_min(group->next_round, at);
    if (!group->in_round && group->next_round.us != MONO_NEVER.us) {
        loop_timer_start(group->worker->loop, &group->timer,
                         mono_max(group->next_round, mono_add_ms(group->last_round, ROUND_INTERVAL_MS)));
    }
}

static void move_all(struct list *to, struct list *from)
{
    while (!list_is_empty(from)) {
        list_move(to, from->next);
    }
}

static void deliver_round(struct group *group, const struct group_round *round)
{
    /*
     * A callback can end other calls and unlink their waiters, which would break a normal iteration. So move
     * the waiters to a temporary list, and always take its first entry.
     */
    struct list unserved;
    list_init(&unserved);
    move_all(&unserved, &group->waiting);
    while (!list_is_empty(&unserved)) {
        struct group_waiter *waiter = CONTAINER_OF(unserved.next, struct group_waiter, link);
        list_move(&group->waiting, &waiter->link);
        waiter->on_round(waiter, round);
    }
}

static void report_vacancies(struct group *group, const struct shard_plan *plan,
                             const struct vacancy_update *update)
{
    struct api_worker *worker = group->worker;
    struct mono now = loop_now(worker->loop);
    struct metrics_elections *elections = metrics_elections(worker->api->options.metrics);
    metrics_elections_group(elections, group->kind, group->name, update->vacant > 0, now);
    struct metrics_group_update state = {.members = plan->n_members,
                                         .shards = plan->n_shards,
                                         .reassigned = update->reassigned,
                                         .term_ms = group->term_ms};
    for (int i = 0; i < plan->n_shards; i++) {
        const struct plan_shard *shard = &plan->shards[i];
        state.owned += shard->leader.n > 0;
        state.moving[i] = shard->owner != NO_MEMBER && shard->owner != shard->assignee;
    }
    metrics_groups_update(metrics_groups(worker->api->options.metrics), group->kind, group->name, &state,
                          now);
    uint64_t suppressed = 0;
    if (update->reassigned > 0 && log_limit_allow(&group->per_worker->groups->warnings, now, &suppressed)) {
        int shard = update->first_reassigned;
        log_warning("shards",
                    "shard was not taken by its assignee, or is in a hold-off or lock delay; offering it to "
                    "another member",
                    LOG_STR("kind", group->kind), LOG_STR("group", group->name), LOG_INT("shard", shard),
                    LOG_STR("assignee", plan->slots[plan->shards[shard].assignee].leader),
                    LOG_INT("reassigned", update->reassigned), LOG_UINT("suppressed", suppressed));
    }
}

static void track_vacancies(struct group *group, const struct shard_plan *plan)
{
    struct mono now = loop_now(group->worker->loop);
    bool waiting[SLOTS_MAX] = {false};
    for (struct list *at = group->waiting.next; at != &group->waiting; at = at->next) {
        const struct group_waiter *waiter = CONTAINER_OF(at, struct group_waiter, link);
        const struct plan_slot *slot = &plan->slots[waiter->slot];
        if (waiter->token != 0 && slot->token == waiter->token && slot->member != NO_MEMBER) {
            waiting[slot->member] = true;
        }
    }
    struct vacancy_update update =
        shard_vacancies_update(&group->vacancies, plan, waiting, group->term_ms, now);
    report_vacancies(group, plan, &update);
    if (update.vacant > 0) {
        request_round(group, mono_min(update.next, mono_add_ms(now, VACANT_ROUND_MS)));
    }
}

static void end_round(struct group *group, enum err err)
{
    struct group_round round = {.err = err, .vacancies = &group->vacancies};
    if (err == EA_OK) {
        struct shard_plan *plan = arena_alloc(&group->arena, sizeof *plan);
        shard_plan_compute(plan, group->name, group->rows, group->n_rows);
        for (int i = 0; i < SLOTS_MAX; i++) {
            group->taken[i] = plan->slots[i].leader.n > 0;
        }
        track_vacancies(group, plan);
        round.plan = plan;
    } else {
        round.failed = &group->request;
    }
    deliver_round(group, &round);
    mem_free(group->rows);
    group->rows = NULL;
    arena_reset(&group->arena);
    group->in_round = false;
    if (group->calls == 0 && group->vacancies.n_shards == 0) {
        /* The last member has left, so there are no vacancies to remember for its next call. */
        loop_timer_start(group->worker->loop, &group->idle,
                         mono_add_ms(loop_now(group->worker->loop), ROUND_INTERVAL_MS));
    }
    bool retries = err != EA_OK && !list_is_empty(&group->waiting);
    request_round(group, retries ? mono_add_ms(loop_now(group->worker->loop), ROUND_RETRY_MS) : MONO_NEVER);
}

static void keep_rows(struct group *group, const struct election_list *page)
{
    group->rows = mem_realloc(group->rows, (group->n_rows + page->n + 1) * sizeof *group->rows);
    for (size_t i = 0; i < page->n; i++) {
        struct shard_name name;
        if (shard_name_parse(page->leaders[i].election, &name) && str_eq(name.group, group->name)) {
            group->rows[group->n_rows++] = page->leaders[i];
        }
    }
}

static void on_page(struct election_request *request);

/* The listing is urgent if the response to the renewal of a membership waits for it. */
static bool has_waiting_member(const struct group *group)
{
    for (const struct list *at = group->waiting.next; at != &group->waiting; at = at->next) {
        if (CONTAINER_OF(at, struct group_waiter, link)->token != 0) {
            return true;
        }
    }
    return false;
}

static void read_page(struct group *group, struct str after, size_t rows)
{
    struct api_worker *worker = group->worker;
    group->pages++;
    group->request = (struct election_request){
        .op = OP_LIST,
        .kind = group->kind,
        .after = after,
        .page_size = rows < PAGE_ROWS_MAX ? (uint32_t)rows : PAGE_ROWS_MAX,
        .start = loop_now(worker->loop),
        .deadline = mono_add_ms(group->last_round, worker->api->options.operation_timeout_ms),
        .arena = &group->arena,
        .done = on_page,
        .user = group,
    };
    if (has_waiting_member(group)) {
        store_submit(worker->store, worker->index, &group->request);
    } else {
        admission_submit(worker, ADMISSION_LONG_LIVED, NULL, &group->request);
    }
}

static void on_page(struct election_request *request)
{
    struct group *group = request->user;
    const struct election_list *page = &request->list;
    if (request->err != EA_OK) {
        end_round(group, request->err);
        return;
    }
    keep_rows(group, page);
    struct str after =
        page->more && page->n > 0
            ? shard_group_next_page(group->name, page->leaders[page->n - 1].election, &group->arena)
            : STR("");
    if (after.n == 0) {
        end_round(group, EA_OK);
    } else if (group->pages < PAGES_MAX) {
        read_page(group, after, 4 * (size_t)request->page_size);
    } else {
        election_request_clear(request, EA_EXHAUSTED,
                               arena_format(&group->arena,
                                            "cannot list group \"%.*s\": too many other elections have names "
                                            "that start with \"%.*s.\"; use another group name or kind",
                                            STR_ARG(group->name), STR_ARG(group->name)));
        end_round(group, EA_EXHAUSTED);
    }
}

static void begin_round(struct loop *loop, struct loop_timer *timer)
{
    struct group *group = CONTAINER_OF(timer, struct group, timer);
    group->next_round = MONO_NEVER;
    group->last_round = loop_now(loop);
    move_all(&group->waiting, &group->arrived);
    if (atomic_load(&group->worker->api->draining)) {
        deliver_round(group, &(struct group_round){.err = EA_LEAVING});
        return;
    }
    size_t rows = group->n_rows + PAGE_SPARE_ROWS;
    group->in_round = true;
    group->pages = 0;
    group->n_rows = 0;
    read_page(group, shard_group_next_page(group->name, STR(""), &group->arena), rows);
}

void group_wait(struct group *group, struct group_waiter *waiter)
{
    list_insert(&group->arrived, &waiter->link);
    request_round(group, loop_now(group->worker->loop));
}

void group_watch(struct group *group, struct group_waiter *waiter)
{
    list_insert(&group->waiting, &waiter->link);
}

void group_stop_waiting(struct group_waiter *waiter)
{
    list_remove(&waiter->link);
}

int group_pick_slot(struct group *group, int first)
{
    for (int slot = first; slot < SLOTS_MAX; slot++) {
        if (!group->taken[slot]) {
            group->taken[slot] = true;
            return slot;
        }
    }
    return -1;
}

/* --- Creating and freeing groups --- */

static void group_free(struct group *group)
{
    struct groups *groups = group->per_worker->groups;
    assert(group->calls == 0 && !group->in_round);
    uv_mutex_lock(&groups->lock);
    map_remove(&groups->map, &group->node);
    list_remove(&group->notified);
    atomic_store(&groups->count, groups->map.nodes);
    uv_mutex_unlock(&groups->lock);
    list_remove(&group->worker_link);
    loop_timer_stop(group->worker->loop, &group->timer);
    loop_timer_stop(group->worker->loop, &group->idle);
    mem_free((char *)group->kind.p);
    mem_free((char *)group->name.p);
    mem_free(group);
}

static void on_idle(struct loop *loop, struct loop_timer *timer)
{
    struct group *group = CONTAINER_OF(timer, struct group, idle);
    if (group->in_round) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), ROUND_INTERVAL_MS));
    } else {
        group_free(group);
    }
}

/* The caller holds groups.lock. */
static struct group *group_new(struct api_worker *worker, struct str kind, struct str name)
{
    struct groups *groups = worker->api->groups;
    struct group *group = mem_zalloc(sizeof *group);
    group->worker = worker;
    group->per_worker = &groups->workers[worker->index];
    group->kind = str_from(mem_text(kind), kind.n);
    group->name = str_from(mem_text(name), name.n);
    group->idle.fire = on_idle;
    group->timer.fire = begin_round;
    group->next_round = MONO_NEVER;
    arena_init(&group->arena, NULL, 0);
    list_init(&group->notified);
    list_init(&group->arrived);
    list_init(&group->waiting);
    list_insert(&group->per_worker->all, &group->worker_link);
    map_add(&groups->map, &group->node, election_hash(kind, name, groups->seed));
    atomic_store(&groups->count, groups->map.nodes);
    return group;
}

struct group *group_open(struct api_worker *worker, struct str kind, struct str name, int32_t term_ms)
{
    struct groups *groups = worker->api->groups;
    uint64_t hash = election_hash(kind, name, groups->seed);
    struct group *group = NULL;
    store_subscribe(worker->store, STORE_EVENTS);
    uv_mutex_lock(&groups->lock);
    for (struct map_node *node = map_first(&groups->map, hash); node != NULL; node = map_next(node, hash)) {
        struct group *other = CONTAINER_OF(node, struct group, node);
        if (other->worker == worker && str_eq(other->kind, kind) && str_eq(other->name, name)) {
            group = other;
        }
    }
    if (group == NULL) {
        group = group_new(worker, kind, name);
    }
    uv_mutex_unlock(&groups->lock);
    group->calls++;
    group->term_ms = term_ms;
    loop_timer_stop(worker->loop, &group->idle);
    return group;
}

void group_close(struct group *group)
{
    struct loop *loop = group->worker->loop;
    if (--group->calls == 0) {
        /*
         * This struct records how long each shard has been vacant. Keep it for one term, so that the record
         * is still there for a member's next call. A group without members (for example, after a rejected
         * call) has no such record, so free it sooner.
         */
        int64_t kept_ms = group->vacancies.n_shards > 0 ? group->term_ms : ROUND_INTERVAL_MS;
        loop_timer_start(loop, &group->idle, mono_add_ms(loop_now(loop), kept_ms));
    }
}

/* --- Notifications --- */

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct groups_worker *per_worker = CONTAINER_OF(message, struct groups_worker, message);
    uv_mutex_lock(&per_worker->groups->lock);
    per_worker->posted = false;
    while (!list_is_empty(&per_worker->notified)) {
        struct group *group = CONTAINER_OF(per_worker->notified.next, struct group, notified);
        list_remove(&group->notified);
        request_round(group, loop_now(loop));
    }
    uv_mutex_unlock(&per_worker->groups->lock);
}

/*
 * Requests a new listing of the group's leases by posting a message to the group's worker. The caller holds
 * groups.lock.
 */
static void notify(struct map_node *node, void *unused)
{
    struct group *group = CONTAINER_OF(node, struct group, node);
    list_move(&group->per_worker->notified, &group->notified);
    if (!group->per_worker->posted) {
        group->per_worker->posted = true;
        loop_post(group->worker->loop, &group->per_worker->message);
    }
}

void groups_notify(struct groups *groups, struct str kind, struct str election)
{
    struct shard_name name = {.is_slot = false};
    if (atomic_load(&groups->count) == 0 || (kind.n > 0 && !shard_name_parse(election, &name))) {
        return;
    }
    uv_mutex_lock(&groups->lock);
    if (kind.n > 0) {
        /*
         * Compare only the hash, not the group's name. A hash collision is harmless: it only causes one extra
         * listing of an unrelated group.
         */
        uint64_t hash = election_hash(kind, name.group, groups->seed);
        for (struct map_node *node = map_first(&groups->map, hash); node != NULL;
             node = map_next(node, hash)) {
            notify(node, NULL);
        }
    } else {
        uint64_t cursor = 0;
        do {
            cursor = map_scan(&groups->map, cursor, notify, NULL);
        } while (cursor != 0);
    }
    uv_mutex_unlock(&groups->lock);
}

void groups_check_readiness(struct groups *groups, const struct api_worker *worker)
{
    const struct list *all = &groups->workers[worker->index].all;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct group *group = CONTAINER_OF(at, struct group, worker_link);
        if (atomic_load(&worker->api->draining)) {
            move_all(&group->waiting, &group->arrived);
            deliver_round(group, &(struct group_round){.err = EA_LEAVING});
        } else {
            request_round(group, loop_now(worker->loop));
        }
    }
}

/* --- Lifecycle --- */

struct groups *groups_new(struct api *api)
{
    unsigned n_workers = api->options.n_workers;
    struct groups *groups = mem_zalloc(sizeof *groups + n_workers * sizeof groups->workers[0]);
    if (uv_mutex_init(&groups->lock) != 0) {
        abort(); /* Out of memory. */
    }
    groups->seed = rng_next(loop_rng(api->workers[0].loop));
    groups->n_workers = n_workers;
    map_init(&groups->map);
    for (unsigned i = 0; i < n_workers; i++) {
        struct groups_worker *per_worker = &groups->workers[i];
        per_worker->groups = groups;
        per_worker->message.deliver = deliver;
        list_init(&per_worker->all);
        list_init(&per_worker->notified);
    }
    return groups;
}

void groups_close(struct groups *groups)
{
    for (unsigned i = 0; i < groups->n_workers; i++) {
        struct list *all = &groups->workers[i].all;
        for (struct list *at = all->next; at != all;) {
            struct group *group = CONTAINER_OF(at, struct group, worker_link);
            at = at->next;
            group_free(group);
        }
    }
}

bool groups_is_busy(struct groups *groups, const struct api_worker *worker)
{
    uv_mutex_lock(&groups->lock);
    bool posted = groups->workers[worker->index].posted;
    uv_mutex_unlock(&groups->lock);
    return posted;
}

void groups_free(struct groups *groups)
{
    map_fini(&groups->map);
    uv_mutex_destroy(&groups->lock);
    mem_free(groups);
}
