/*
 * Lists elections, kinds and checkpoints. Names come from the catalog or from checkpoint_scan.c. The leader or checkpoint of
 * each election on the page is then read from the quorum.
 */
#include <string.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "store/redis/catalog/catalog.h"
#include "store/redis/catalog/unused_rows.h"
#include "store/redis/events/pubsub.h"

#define READS_MAX 256 /* the maximum number of concurrent reads for one list request */
#define POLL_MS   1   /* how often a waiting request checks whether the election names are available */
#define DEADLINE_MARGIN_MS \
    5 /* how long before its deadline a request stops waiting, because timers can be late */

struct list_read {
    struct election_request request;
    struct redis_list *list;
};

struct redis_list {
    struct election_request *request;
    struct redis_worker *worker;
    redis_submit_fn *submit;
    struct redis_list *next; /* link in worker->lists, the waiting list requests */
    struct loop_timer timer;
    struct mono requested_at;
    struct str after; /* the cursor: the last election name that has been read */
    unsigned pending_reads;
    enum err err; /* the first error from a read */
    struct str reason;
    /*
     * The results so far, in order. Up to page_size + 1 are collected, to detect whether there is another
     * page.
     */
    struct election_leader *leaders;
    size_t n_leaders;
    struct list_read *reads;
    size_t n_reads;
    /* For OP_LIST_CHECKPOINTS: names.list holds the elections whose checkpoints are being read. */
    struct election_request names;
    bool is_scan_late; /* An export has spent over half of its time waiting for the names. */
};

static void fail(struct redis_list *list, enum err err, struct str reason)
{
    struct election_request *request = list->request;
    mem_free(list);
    redis_request_fail(request, err, reason);
}

static void succeed(struct redis_list *list)
{
    struct election_request *request = list->request;
    size_t page = request->page_size;
    request->err = EA_OK;
    request->list.more = list->n_leaders > page;
    request->list.n = request->list.more ? page : list->n_leaders;
    request->list.leaders = list->leaders;
    mem_free(list);
    request->done(request);
}

/* --- Reading the leaders --- */

static void read_more(struct redis_list *list);

static void collect_leaders(struct redis_list *list)
{
    struct redis_store *store = list->worker->store;
    for (size_t i = 0; i < list->n_reads; i++) {
        const struct election_request *read = &list->reads[i].request;
        if (read->err == EA_OK && list->n_leaders <= list->request->page_size) {
            list->leaders[list->n_leaders++] = (struct election_leader){.election = read->election,
                                                                        .leader = read->lease.leader,
                                                                        .token = read->lease.token,
                                                                        .metadata = read->lease.metadata};
            pubsub_track_leader(store, read);
        } else if (read->err == EA_NOT_FOUND) {
            redis_names_drop(catalog_names(store->catalog), read->kind, read->election, read->start);
        } else if (read->err != EA_OK && list->err == EA_OK) {
            list->err = read->err;
            list->reason = read->reason;
        }
    }
    mem_free(list->reads);
    list->reads = NULL;
    read_more(list);
}

static void read_done(struct election_request *request)
{
    struct redis_list *list = ((struct list_read *)request->user)->list;
    request->lease.leader = arena_str(list->request->arena, request->lease.leader);
    request->lease.metadata = arena_str(list->request->arena, request->lease.metadata);
    request->reason = arena_str(list->request->arena, request->reason);
    if (--list->pending_reads == 0) {
        collect_leaders(list);
    }
}

static void read_more(struct redis_list *list)
{
    const struct election_request *request = list->request;
    struct str names[READS_MAX];
    size_t wanted = (size_t)request->page_size + 1 - list->n_leaders;
    if (list->err != EA_OK) {
        fail(list, list->err, list->reason);
        return;
    }
    size_t n = redis_names_page(catalog_names(list->worker->store->catalog), request->kind, list->after,
                                names, wanted < READS_MAX ? wanted : READS_MAX, request->arena);
    if (n == 0) {
        succeed(list);
        return;
    }
    list->after = names[n - 1];
    list->reads = mem_zalloc(n * sizeof *list->reads);
    list->n_reads = n;
    /* Count one extra, so that the batch cannot finish while the loop is still submitting reads. */
    list->pending_reads = (unsigned)n + 1;
    for (size_t i = 0; i < n; i++) {
        struct list_read *read = &list->reads[i];
        read->list = list;
        read->request = (struct election_request){
            .op = OP_GET,
            .kind = request->kind,
            .election = names[i],
            .start = loop_now(list->worker->loop),
            .deadline = request->deadline,
            .arena = request->arena,
            .done = read_done,
            .user = read,
            .worker = request->worker,
        };
        list->submit(list->worker, &read->request);
    }
    if (--list->pending_reads == 0) {
        collect_leaders(list);
    }
}

/* --- Reading the checkpoints --- */

static void advance(struct redis_list *list);

static void collect_checkpoints(struct redis_list *list)
{
    const struct election_list *names = &list->names.list;
    for (size_t i = 0; i < list->n_reads; i++) {
        const struct election_request *read = &list->reads[i].request;
        if (read->err == EA_OK || read->err == EA_NOT_FOUND) {
            list->leaders[list->n_leaders++] = (struct election_leader){.kind = read->kind,
                                                                        .election = read->election,
                                                                        .leader = read->lease.leader,
                                                                        .checkpoint = read->info.checkpoint,
                                                                        .options = read->info.options};
        } else if (list->err == EA_OK) {
            list->err = read->err;
            list->reason = read->reason;
        }
    }
    mem_free(list->reads);
    if (list->err == EA_UNAVAILABLE && list->is_scan_late) {
        /* The reads may only have lacked time. electctl retries after this error, and the names are then ready. */
        fail(list, list->err,
             checkpoint_scan_explain(list->worker->checkpoints, list->requested_at, list->request));
    } else if (list->err != EA_OK) {
        fail(list, list->err, list->reason);
    } else if (names->more && list->n_leaders <= list->request->page_size) {
        list->after = checkpoint_page_cursor(&names->leaders[names->n - 1], list->request->arena);
        advance(list);
    } else {
        succeed(list);
    }
}

static void checkpoint_done(struct election_request *request)
{
    struct redis_list *list = request->user;
    request->reason = arena_str(request->arena, request->reason);
    if (--list->pending_reads == 0) {
        collect_checkpoints(list);
    }
}

static void read_used_rows(void *user, const bool *is_unused)
{
    struct redis_list *list = user;
    const struct election_request *request = list->request;
    list->n_reads = list->names.list.n;
    list->reads = mem_zalloc((list->n_reads + 1) * sizeof *list->reads);
    /* Count one extra, so that the batch cannot finish while the loop is still submitting reads. */
    list->pending_reads = 1;
    for (size_t i = 0; i < list->n_reads; i++) {
        list->reads[i].request = (struct election_request){
            .op = OP_GET_CHECKPOINT,
            .kind = list->names.list.leaders[i].kind,
            .election = list->names.list.leaders[i].election,
            .is_for_listing = true,
            .is_complete = request->is_complete,
            .start = loop_now(list->worker->loop),
            .deadline = request->deadline,
            .arena = request->arena,
            .done = checkpoint_done,
            .user = list,
            .worker = request->worker,
        };
        if (is_unused[i]) {
            election_request_clear(&list->reads[i].request, EA_NOT_FOUND, STR(""));
        } else {
            list->pending_reads++;
            list->submit(list->worker, &list->reads[i].request);
        }
    }
    if (--list->pending_reads == 0) {
        collect_checkpoints(list);
    }
}

/* Reads the checkpoints for the next page of names. Returns false if the names are not available yet. */
static bool read_checkpoints(struct redis_list *list)
{
    const struct election_request *request = list->request;
    size_t wanted = (size_t)request->page_size + 1 - list->n_leaders;
    list->names = (struct election_request){.kind = request->kind,
                                            .prefix = request->prefix,
                                            .is_complete = request->is_complete,
                                            .export_began = request->export_began,
                                            .filter = request->filter,
                                            .after = list->after,
                                            .page_size = (uint32_t)(wanted < READS_MAX ? wanted : READS_MAX),
                                            .deadline = request->deadline,
                                            .arena = request->arena};
    if (!checkpoint_scan_page(list->worker, list->requested_at, &list->names)) {
        return false;
    }
    unused_rows_find(list->worker, &list->names, read_used_rows, list);
    return true;
}

/* --- Waiting for the election names --- */

static void list_kinds(struct redis_list *list)
{
    struct election_request *request = list->request;
    size_t max_kinds = (size_t)request->page_size + 1;
    struct str *names = arena_alloc(request->arena, max_kinds * sizeof *names);
    size_t n = redis_names_kinds(catalog_names(list->worker->store->catalog), request->after, names,
                                 max_kinds, request->arena);
    for (size_t i = 0; i < n; i++) {
        list->leaders[list->n_leaders++] = (struct election_leader){.election = names[i]};
    }
    succeed(list);
}

/*
 * Returns true if a majority of the nodes is connected, judging by the first shard or slot. Without a
 * majority, a list request fails immediately instead of waiting for a scan.
 */
static bool has_connected_majority(const struct redis_worker *worker)
{
    size_t ready = 0;
    size_t n = worker->store->deployment.n_nodes;
    for (unsigned node = 0; node < n; node++) {
        const struct redis_server *server = worker_server(worker, node, 0);
        ready += server != NULL && conn_is_ready(&server->conn);
    }
    return ready > n / 2;
}

static void advance(struct redis_list *list)
{
    struct redis_worker *worker = list->worker;
    struct redis_catalog *catalog = worker->store->catalog;
    struct mono end = mono_add_ms(list->request->deadline, -DEADLINE_MARGIN_MS);
    bool checkpoints = list->request->op == OP_LIST_CHECKPOINTS;
    if (worker->store->closing) {
        fail(list, EA_UNAVAILABLE, STR("the store is shutting down"));
        return;
    }
    if (checkpoints && read_checkpoints(list)) {
        return;
    }
    if (!checkpoints && catalog_is_current(catalog, list->requested_at)) {
        if (list->request->op == OP_KINDS) {
            list_kinds(list);
        } else {
            read_more(list);
        }
    } else if (!has_connected_majority(worker)) {
        fail(list, EA_UNAVAILABLE, STR("cannot list elections: too few Redis nodes are reachable"));
    } else if (!mono_before(loop_now(worker->loop), end)) {
        fail(list, EA_UNAVAILABLE,
             checkpoints ? checkpoint_scan_explain(worker->checkpoints, list->requested_at, list->request)
                         : str_of(catalog_reason(catalog)));
    } else {
        list->next = worker->lists;
        worker->lists = list;
        loop_timer_start(worker->loop, &list->timer,
                         mono_min(mono_add_ms(loop_now(worker->loop), POLL_MS), end));
    }
}

static void stop_waiting(struct redis_list *list)
{
    struct redis_list **at = &list->worker->lists;
    while (*at != list) {
        at = &(*at)->next;
    }
    *at = list->next;
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_list *list = CONTAINER_OF(timer, struct redis_list, timer);
    struct mono now = loop_now(loop);
    list->is_scan_late = list->request->is_complete &&
                         mono_sub(now, list->requested_at) > mono_sub(list->request->deadline, now);
    stop_waiting(list);
    advance(list);
}

void redis_lists_close(struct redis_worker *worker)
{
    while (worker->lists != NULL) {
        struct redis_list *list = worker->lists;
        worker->lists = list->next;
        loop_timer_stop(worker->loop, &list->timer);
        fail(list, EA_UNAVAILABLE, STR("the store is shutting down"));
    }
}

void redis_list_submit(struct redis_worker *worker, struct election_request *request, redis_submit_fn *submit)
{
    struct redis_list *list = mem_zalloc(sizeof *list);
    list->request = request;
    list->worker = worker;
    list->submit = submit;
    list->requested_at = clock_mono(loop_clock(worker->loop));
    list->after = request->after;
    list->timer.fire = on_timer;
    list->leaders = arena_alloc(request->arena, ((size_t)request->page_size + 1) * sizeof list->leaders[0]);
    advance(list);
}
