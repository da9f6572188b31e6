/* The method Observe, and what all lanes share of it: see observe.h. */
#include "api/observe/observe.h"

#include <stdlib.h>

#include "api/codec/pb.h"
#include "api/services.h"
#include "base/mem.h"
#include "core/names.h"

static enum err check(const PB(ObserveRequest) * in, struct error *error)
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
                  ? error_set(error, EA_INVALID, "prefix: must be empty when an election is named")
                  : name_check("prefix", prefix, error);
    }
    return err;
}

static void gone(struct call *call)
{
    audience_remove(call->state);
    call_fail(call, EA_CANCELLED, STR(""));
}

void observe_elections(struct call *call)
{
    const PB(ObserveRequest) *in = (const PB(ObserveRequest) *)(const void *)call->request;
    struct api *api = call->lane->api;
    struct error error = ERROR_NONE;
    enum err err = check(in, &error);
    if (err == EA_OK && atomic_load(&api->draining)) {
        err = error_set(&error, EA_LEAVING, "the agent shuts down");
    }
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    struct observer *observer = arena_zalloc(call->arena, sizeof *observer);
    observer->call = call;
    observer->prefix = str_of(in->prefix);
    if (!change_id_read(str_of(in->last_event_id), &observer->last)) {
        observer->last.number = 0; /* somebody else's: the present state tells more */
    }
    call->state = observer;
    call->on_gone = gone;
    exchange_patience(call->ex, CALL_PATIENCE_MS);
    struct str kind = in->kind[0] != '\0' ? str_of(in->kind) : STR(KIND_DEFAULT);
    audience_add(topic_join(&api->observe->lanes[call->lane->index], kind, str_of(in->election)), observer);
}

void observe_drain(struct observe *observe, struct api_lane *lane)
{
    audience_finish(&observe->lanes[lane->index]);
}

struct observe *observe_new(struct api *api)
{
    unsigned n = api->options.n_lanes;
    struct observe *observe = mem_zalloc(sizeof *observe + n * sizeof observe->lanes[0]);
    struct rng *rng = loop_rng(api->lanes[0].loop);
    if (uv_mutex_init(&observe->lock) != 0) {
        abort(); /* out of memory */
    }
    observe->api = api;
    observe->seed = rng_next(rng);
    /* Numbers of two agents, or of two lives of one, do not meet. */
    observe->first.number = 1 + (rng_next(rng) >> 16);
    observe->last = observe->first;
    map_init(&observe->map);
    for (unsigned i = 0; i < n; i++) {
        audience_lane_init(&observe->lanes[i], observe, &api->lanes[i]);
    }
    return observe;
}

bool observe_is_busy(struct observe *observe, const struct api_lane *lane)
{
    struct observe_lane *own = &observe->lanes[lane->index];
    uv_mutex_lock(&observe->lock);
    bool posted = own->posted;
    uv_mutex_unlock(&observe->lock);
    return posted || own->task.queued;
}

void observe_free(struct observe *observe)
{
    for (unsigned i = 0; i < observe->api->options.n_lanes; i++) {
        audience_lane_fini(&observe->lanes[i]);
    }
    for (size_t i = 0; i < RECENT_CHANGES; i++) {
        if (observe->recent[i] != NULL) {
            change_drop(observe->recent[i]);
        }
    }
    map_fini(&observe->map);
    uv_mutex_destroy(&observe->lock);
    mem_free(observe);
}
