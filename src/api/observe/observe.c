/* Validates Observe requests, and ends the streams during a store outage or shutdown. */
#include "api/observe/internal.h"

#include <stdlib.h>

#include "api/codec/pb.h"
#include "base/mem.h"
#include "core/names.h"

/* Streams survive a store outage that is shorter than this. */
#define OUTAGE_GRACE_MS 3000

static enum err check_store(const struct api *api, struct error *error)
{
    struct store_status status;
    store_status(api->options.store, &status);
    return status.state == STORE_DOWN
               ? error_set(error, EA_UNAVAILABLE, "%s: %s", err_text(EA_UNAVAILABLE), status.reason)
               : EA_OK;
}

static enum err validate(const PB(ObserveRequest) * in, struct error *error)
{
    struct str prefix = str_of(in->prefix);
    bool any = strcmp(in->kind, KIND_ANY) == 0;
    enum err err = any || in->kind[0] == '\0' ? EA_OK : name_check_kind(str_of(in->kind), error);
    if (err == EA_OK && in->election[0] != '\0') {
        err = any ? error_set(error, EA_INVALID, "election: must be empty when the kind is \"*\"")
                  : name_check("election", str_of(in->election), error);
    }
    if (err == EA_OK && prefix.n > 0) {
        err = in->election[0] != '\0'
                  ? error_set(error, EA_INVALID, "prefix: must be empty when election is set")
                  : name_check("prefix", prefix, error);
    }
    return err;
}

static void on_gone(struct api_call *call)
{
    subscribers_remove(call->state);
    call_fail(call, EA_CANCELLED, STR(""));
}

void observe_elections(struct api_call *call)
{
    const PB(ObserveRequest) *in = (const PB(ObserveRequest) *)(const void *)call->request;
    struct api *api = call->worker->api;
    struct error error = ERROR_NONE;
    enum err err = validate(in, &error);
    if (err == EA_OK && atomic_load(&api->draining)) {
        err = error_set(&error, EA_LEAVING, "%s", err_text(EA_LEAVING));
    }
    struct str kind = call_kind(in->kind);
    if (err == EA_OK &&
        !store_shard_is_up(call->worker->store, call->worker->index, kind, str_of(in->election))) {
        /* Reject new streams during a store outage, because a cached leader may be out of date. */
        err = check_store(api, &error);
    }
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    if (call->ex->method == HTTP_METHOD_HEAD) {
        /* Respond to HEAD with the headers only, and end the call instead of streaming forever. */
        (void)call_send_event(call, STR(""), STR(""));
        call_finish(call);
        return;
    }
    struct observer *observer = arena_zalloc(call->arena, sizeof *observer);
    observer->call = call;
    observer->include_vacant = in->include_vacant;
    observer->include_expired = in->include_expired;
    observer->prefix = str_of(in->prefix);
    if (!change_id_parse(str_of(in->last_event_id), &observer->last)) {
        observer->last.number = 0; /* The event ID is missing or malformed, so send a snapshot. */
    }
    /* A snapshot of several elections omits the vacant ones, so a client that has state must discard it. */
    observer->lagged = in->last_event_id[0] != '\0' && in->election[0] == '\0';
    call->state = observer;
    call->on_gone = on_gone;
    exchange_set_ack_timeout(call->ex, CALL_ACK_TIMEOUT_MS);
    subscribers_add(topic_join(&api->observe->workers[call->worker->index], kind, str_of(in->election)),
                    observer);
}

void observe_drain(struct observe *observe, struct api_worker *worker)
{
    subscribers_finish(&observe->workers[worker->index]);
}

void observe_reauthorize(struct observe *observe, const struct api_worker *worker)
{
    topic_end_filtered_history(observe);
    subscribers_reauthorize(&observe->workers[worker->index]);
}

static void refresh_if_missed(struct observe *observe)
{
    if (observe->missed_events) {
        observe->missed_events = false;
        topic_invalidate_all(observe);
    }
}

static void on_outage(struct loop *loop, struct loop_timer *timer)
{
    struct observe *observe = CONTAINER_OF(timer, struct observe, outage);
    struct error error = ERROR_NONE;
    observe->store_down = false;
    if (!atomic_load(&observe->api->draining) && check_store(observe->api, &error) != EA_OK) {
        topic_fail_unavailable(observe, &error);
        refresh_if_missed(observe);
        /*
         * Restart the outage timer. On a sharded store, some streams are still open, and their servers may
         * fail later.
         */
        observe_store_changed(observe);
    }
}

void observe_store_changed(struct observe *observe)
{
    struct loop *loop = observe->api->workers[0].loop;
    bool down = check_store(observe->api, NULL) != EA_OK;
    if (!down) {
        loop_timer_stop(loop, &observe->outage);
        refresh_if_missed(observe);
    } else if (!observe->store_down) {
        loop_timer_start(loop, &observe->outage, mono_add_ms(loop_now(loop), OUTAGE_GRACE_MS));
    }
    observe->store_down = down;
}

void observe_lagged(struct observe *observe, struct str kind, struct str election)
{
    if (kind.n > 0) {
        topic_invalidate(observe, kind, election);
    } else {
        observe->missed_events = true;
        observe_store_changed(observe);
    }
}

struct observe *observe_new(struct api *api)
{
    unsigned n = api->options.n_workers;
    struct observe *observe = mem_zalloc(sizeof *observe + n * sizeof observe->workers[0]);
    struct rng *rng = loop_rng(api->workers[0].loop);
    if (uv_mutex_init(&observe->lock) != 0) {
        abort(); /* Out of memory. */
    }
    observe->api = api;
    observe->outage.fire = on_outage;
    election_map_init(&observe->map, rng_next(rng));
    expiries_init(&observe->expiries, observe->map.seed);
    /*
     * Start at a random number, so that event IDs from another agent or from before a restart do not match.
     */
    observe->last.number = 1 + (rng_next(rng) >> 16);
    for (unsigned i = 0; i < n; i++) {
        subscribers_worker_init(&observe->workers[i], observe, &api->workers[i]);
    }
    return observe;
}

bool observe_is_busy(struct observe *observe, const struct api_worker *worker)
{
    struct observe_worker *observe_worker = &observe->workers[worker->index];
    uv_mutex_lock(&observe->lock);
    bool posted = observe_worker->posted;
    uv_mutex_unlock(&observe->lock);
    return posted || observe_worker->task.queued;
}

void observe_free(struct observe *observe)
{
    for (unsigned i = 0; i < observe->api->options.n_workers; i++) {
        subscribers_worker_fini(&observe->workers[i]);
    }
    for (size_t i = 0; i < RECENT_CHANGES; i++) {
        if (observe->recent[i] != NULL) {
            change_release(observe->recent[i]);
        }
    }
    loop_timer_stop(observe->api->workers[0].loop, &observe->outage);
    expiries_fini(&observe->expiries);
    election_map_fini(&observe->map);
    uv_mutex_destroy(&observe->lock);
    mem_free(observe);
}
