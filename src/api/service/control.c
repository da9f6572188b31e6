#include "api/service/control.h"

#include <stdio.h>
#include <string.h>

#include "api/codec/pb.h"
#include "api/service/handlers.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/names.h"

#define STARTUP_RETRY_MS 20 /* How often the first read of the standby state is retried until it succeeds. */

/*
 * The message for one SetStatus call. The call's worker posts it to worker 0. Worker 0 writes the new state
 * to the store, and then posts the message back with the result.
 */
struct control_update {
    struct loop_message message;
    struct control *control;
    struct list link;
    struct api_call *call;
    struct loop *loop; /* The loop of the call's worker. */
    enum readiness_state state;
    enum err err;
    char reason[STORE_REASON_BYTES];
};

struct control {
    struct api *api;
    struct loop *loop; /* The loop of worker 0, which owns this struct. */
    struct standby_state_request standby_state;
    bool is_busy;
    bool is_started;     /* False during control_new(), when the workers cannot be notified of changes yet. */
    struct list updates; /* SetStatus calls in arrival order. They are written one at a time. */
    struct loop_timer timer;
};

static const char *const state_names[] = {[READINESS_ACTIVE] = "active", [READINESS_STANDBY] = "standby"};

static void set_state(struct control *control, enum readiness_state state)
{
    enum readiness_state before = readiness_state(control->api);
    if (state == before) {
        return;
    }
    atomic_store_explicit(&control->api->state, (int)state, memory_order_relaxed);
    if (state == READINESS_STANDBY) {
        log_warning("agent", "agent in standby; campaigns and renewals are rejected");
    } else if (before == READINESS_STANDBY) {
        log_info("agent", "agent is active; campaigns and renewals are accepted");
    }
    if (control->is_started) {
        readiness_changed(control->api);
    }
}

/* --- Reading and writing the stored state --- */

static void schedule_next(struct control *control);

static struct control_update *first_update(const struct control *control)
{
    // NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): the list is circular
    return CONTAINER_OF(control->updates.next, struct control_update, link);
}

static void on_update_done(struct loop *loop, struct loop_message *message)
{
    struct control_update *update = CONTAINER_OF(message, struct control_update, message);
    PB(BoolValue) value = GRPC__ELECTION_AGENT__V1__BOOL_VALUE__INIT;
    value.value = true;
    if (update->err == EA_OK) {
        call_respond(update->call, &value.base);
    } else {
        call_fail(update->call, update->err, str_of(update->reason));
    }
    mem_free(update);
}

static void on_standby_state(struct standby_state_request *standby_state)
{
    struct control *control = standby_state->user;
    struct control_update *update = standby_state->write ? first_update(control) : NULL;
    /* The default_state setting applies unless the store holds "active" or "standby". */
    bool standby = control->api->options.standby
                       ? strcmp(standby_state->text, state_names[READINESS_ACTIVE]) != 0
                       : strcmp(standby_state->text, state_names[READINESS_STANDBY]) == 0;
    control->is_busy = false;
    if (standby_state->err == EA_OK) {
        set_state(control, standby ? READINESS_STANDBY : READINESS_ACTIVE);
    }
    if (update != NULL) {
        list_remove(&update->link);
        update->err = standby_state->err;
        memcpy(update->reason, standby_state->reason, sizeof update->reason);
        update->message.deliver = on_update_done;
        loop_post(update->loop, &update->message);
    }
    schedule_next(control);
}

static void submit(struct control *control, const struct control_update *update)
{
    struct store *store = control->api->options.store;
    control->standby_state = (struct standby_state_request){
        .name = control->api->options.name,
        .write = update != NULL,
        .done = on_standby_state,
        .user = control,
    };
    if (update != NULL) {
        (void)snprintf(control->standby_state.text, sizeof control->standby_state.text, "%s",
                       state_names[update->state]);
    }
    control->is_busy = true;
    store_sync_standby_state(store, &control->standby_state);
}

static void schedule_next(struct control *control)
{
    bool known = readiness_state(control->api) != READINESS_UNKNOWN;
    if (!list_is_empty(&control->updates)) {
        submit(control, first_update(control));
    } else if (!known || control->standby_state.poll_ms > 0) {
        loop_timer_start(
            control->loop, &control->timer,
            mono_add_ms(loop_now(control->loop), known ? control->standby_state.poll_ms : STARTUP_RETRY_MS));
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct control *control = CONTAINER_OF(timer, struct control, timer);
    if (!control->is_busy) {
        submit(control, NULL);
    }
}

static void on_update(struct loop *loop, struct loop_message *message)
{
    struct control_update *update = CONTAINER_OF(message, struct control_update, message);
    struct control *control = update->control;
    list_insert(&control->updates, &update->link);
    if (!control->is_busy) {
        schedule_next(control);
    }
}

/* --- Lifecycle --- */

struct control *control_new(struct api *api)
{
    struct control *control = mem_zalloc(sizeof *control);
    control->api = api;
    control->loop = api->workers[0].loop;
    list_init(&control->updates);
    control->timer.fire = on_timer;
    submit(control, NULL);
    control->is_started = true;
    return control;
}

void control_free(struct control *control)
{
    for (struct list *at = control->updates.next; at != &control->updates;) {
        struct control_update *update = CONTAINER_OF(at, struct control_update, link);
        at = at->next;
        mem_free(update);
    }
    loop_timer_stop(control->loop, &control->timer);
    mem_free(control);
}

/* --- Handlers --- */

bool control_reject_if_inactive(struct api_call *call)
{
    enum readiness_state state = readiness_state(call->worker->api);
    if (state == READINESS_ACTIVE) {
        return false;
    }
    if (state == READINESS_UNKNOWN) {
        char reason[API_REASON_BYTES];
        enum err err = readiness_check(call->worker->api, reason);
        call_fail(call, err != EA_OK ? err : EA_UNAVAILABLE, str_of(reason));
        return true;
    }
    PB(CampaignResult) lost = GRPC__ELECTION_AGENT__V1__CAMPAIGN_RESULT__INIT;
    PB(BoolValue) rejected = GRPC__ELECTION_AGENT__V1__BOOL_VALUE__INIT;
    if (call->method->response == lost.base.descriptor) {
        const PB(CampaignRequest) *request = (const PB(CampaignRequest) *)(const void *)call->request;
        lost.kind = request->kind[0] != '\0' ? request->kind : (char *)KIND_DEFAULT;
        lost.blocked = (char *)election_block_name(BLOCK_STANDBY);
        call_respond(call, &lost.base);
    } else if (!call->is_rest && call->method->response == rejected.base.descriptor) {
        call_respond(call, &rejected.base);
    } else {
        call_fail(call, EA_STANDBY, STR(CONTROL_STANDBY_MESSAGE));
    }
    return true;
}

void control_get_status(struct api_call *call)
{
    struct store_status store;
    store_status(call->worker->store, &store);
    enum readiness_state state = readiness_state(call->worker->api);
    bool is_available = store.state == STORE_UP && state != READINESS_UNKNOWN;
    PB(AgentStatus) status = GRPC__ELECTION_AGENT__V1__AGENT_STATUS__INIT;
    /* The casts are safe, because protobuf-c does not modify the strings that it encodes. */
    status.state = (char *)(is_available ? state_names[state] : "unavailable");
    status.mode = (char *)"normal";
    status.store_id = store.id;
    call_respond(call, &status.base);
}

static enum err validate(const PB(AgentStatus) * status, enum readiness_state *state, struct error *error)
{
    bool standby = strcmp(status->state, state_names[READINESS_STANDBY]) == 0;
    if (!standby && strcmp(status->state, state_names[READINESS_ACTIVE]) != 0) {
        return error_set(error, EA_INVALID, "state: must be active or standby");
    }
    if (status->mode[0] != '\0' && strcmp(status->mode, "normal") != 0) {
        return error_set(error, EA_INVALID, "mode: must be normal or omitted; zones are not supported");
    }
    if (status->active_zone[0] != '\0') {
        return error_set(error, EA_INVALID, "active_zone: must be omitted; zones are not supported");
    }
    *state = standby ? READINESS_STANDBY : READINESS_ACTIVE;
    return EA_OK;
}

void control_set_status(struct api_call *call)
{
    struct api *api = call->worker->api;
    struct error error = ERROR_NONE;
    enum readiness_state state = READINESS_UNKNOWN;
    if (validate((const PB(AgentStatus) *)(const void *)call->request, &state, &error) != EA_OK) {
        call_fail(call, error.code, str_of(error.text));
        return;
    }
    struct control_update *update = mem_zalloc(sizeof *update);
    update->message.deliver = on_update;
    update->control = api->control;
    update->call = call;
    update->loop = call->worker->loop;
    update->state = state;
    loop_post(api->control->loop, &update->message);
}
