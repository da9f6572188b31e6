#include "api/service/drain_renewal.h"

#include "base/mem.h"
#include "core/lease.h"
#include "scheduler/scheduler.h"

struct drain_renewal {
    struct list link; /* In api_worker.drain_renewals. */
    struct api_worker *worker;
    struct loop_timer timer;
    struct election_request request;
    struct arena arena;
    int32_t term_ms;
    struct mono end;
    bool is_submitted;
    bool is_last; /* The request covers the rest of the drain. */
};

static void release(struct drain_renewal *renewal)
{
    struct api_worker *worker = renewal->worker;
    loop_timer_stop(worker->loop, &renewal->timer);
    list_remove(&renewal->link);
    arena_fini(&renewal->arena);
    mem_free(renewal);
    void (*done)(void *user) = worker->on_renewals_done;
    if (done != NULL && list_is_empty(&worker->drain_renewals)) {
        worker->on_renewals_done = NULL;
        done(worker->renewals_user);
    }
}

static bool is_shutting_down(const struct drain_renewal *renewal)
{
    return atomic_load(&renewal->worker->api->draining);
}

static void schedule(struct drain_renewal *renewal)
{
    int64_t ms = is_shutting_down(renewal) ? 0 : renewal->term_ms / 3;
    if (renewal->request.err != EA_OK && ms > LEASE_RETRY_MAX_MS) {
        ms = LEASE_RETRY_MAX_MS;
    }
    loop_timer_start(renewal->worker->loop, &renewal->timer, mono_add_ms(renewal->request.start, ms));
}

static void on_result(struct election_request *request)
{
    struct drain_renewal *renewal = request->user;
    renewal->is_submitted = false;
    if (request->err == EA_OK ? !renewal->is_last
                              : request->err == EA_UNAVAILABLE && !is_shutting_down(renewal)) {
        schedule(renewal);
    } else {
        release(renewal);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct drain_renewal *renewal = CONTAINER_OF(timer, struct drain_renewal, timer);
    const struct api_worker *worker = renewal->worker;
    struct election_request *request = &renewal->request;
    int64_t left_ms = lease_left_ms(renewal->end, loop_now(loop));
    if (left_ms == 0) {
        release(renewal);
        return;
    }
    renewal->is_last = left_ms <= renewal->term_ms || is_shutting_down(renewal);
    renewal->is_submitted = true;
    request->term_ms = renewal->is_last ? (int32_t)left_ms : renewal->term_ms;
    request->on_behalf = request->term_ms > renewal->term_ms;
    request->start = loop_now(loop);
    request->deadline = mono_add_ms(request->start, worker->api->options.operation_timeout_ms);
    store_submit(worker->store, worker->index, request);
}

/* Repeats the successful `renewal` until the lease has ended, or lasts until `end`. */
static void begin(struct api_worker *worker, const struct election_request *renewal, struct mono end)
{
    struct drain_renewal *added = mem_alloc(sizeof *added);
    *added = (struct drain_renewal){
        .worker = worker, .timer.fire = on_timer, .term_ms = renewal->term_ms, .end = end};
    arena_init(&added->arena, NULL, 0);
    added->request = (struct election_request){
        .op = OP_RENEW,
        .kind = arena_str(&added->arena, renewal->kind),
        .election = arena_str(&added->arena, renewal->election),
        .candidate = arena_str(&added->arena, renewal->candidate),
        .token = renewal->lease.token,
        .priority = renewal->priority,
        .start = renewal->start,
        .arena = &added->arena,
        .done = on_result,
        .user = added,
    };
    list_insert(&worker->drain_renewals, &added->link);
    schedule(added);
}

int32_t drain_renewal_prepare(const struct api_worker *worker, struct election_request *renewal,
                              bool is_from_client, struct mono now)
{
    const struct api *api = worker->api;
    int64_t term_ms = scheduler_drain_term_ms(api->scheduler, renewal, is_from_client, now);
    int32_t drain_ms = (int32_t)(term_ms < api->options.max_term_ms ? term_ms : api->options.max_term_ms);
    if (drain_ms > 0 && (drain_ms <= renewal->term_ms || !store_remembers_terms(api->options.store))) {
        renewal->on_behalf = drain_ms > renewal->term_ms;
        renewal->may_share_write = false;
        renewal->term_ms = drain_ms;
    }
    return drain_ms;
}

void drain_renewal_extended(struct api_worker *worker, struct election_request *renewal, int32_t drain_ms)
{
    if (renewal->term_ms < drain_ms) {
        begin(worker, renewal, mono_add_ms(renewal->start, drain_ms));
        renewal->term_ms = drain_ms; /* A private agent stays for the whole drain. */
    }
    scheduler_drain_began(worker->api->scheduler, renewal, loop_now(worker->loop));
}

void drain_renewal_finish_all(struct api_worker *worker)
{
    for (struct list *at = worker->drain_renewals.next; at != &worker->drain_renewals; at = at->next) {
        struct drain_renewal *renewal = CONTAINER_OF(at, struct drain_renewal, link);
        if (!renewal->is_submitted) {
            schedule(renewal);
        }
    }
}

void drain_renewal_free_all(struct api_worker *worker)
{
    worker->on_renewals_done = NULL;
    for (struct list *at = worker->drain_renewals.next; at != &worker->drain_renewals;) {
        struct drain_renewal *renewal = CONTAINER_OF(at, struct drain_renewal, link);
        at = at->next;
        release(renewal);
    }
}
