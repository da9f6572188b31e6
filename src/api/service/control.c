/* The service Control: the agent itself. See control.h. */
#include "api/service/control.h"

#include <stdio.h>
#include <string.h>

#include "api/codec/pb.h"
#include "api/service/handlers.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/names.h"

#define FIRST_MS 20 /* the next try, until it was read once */

/* A SetStatus on its way to lane 0 and back. */
struct order {
    struct loop_message message;
    struct control *control;
    struct order *next;
    struct call *call;
    struct loop *loop; /* the call's */
    enum readiness_state state;
    enum err err;
    char reason[STORE_REASON_BYTES];
};

struct control {
    struct api *api;
    struct loop *loop; /* of lane 0, which owns this struct */
    struct standby_state_request standby_state;
    bool asking;
    bool began; /* somebody may wait for readiness */
    struct order *first;
    struct order **end;
    struct loop_timer timer;
};

static const char *const words[] = {[READINESS_ACTIVE] = "active", [READINESS_STANDBY] = "standby"};

static void become(struct control *control, enum readiness_state state)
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
    if (control->began) {
        readiness_changed(control->api);
    }
}

/* --- the memo --- */

static void go_on(struct control *control);

static void give_back(struct loop *loop, struct loop_message *message)
{
    struct order *order = CONTAINER_OF(message, struct order, message);
    PB(BoolValue) value = GRPC__ELECTION_AGENT__V1__BOOL_VALUE__INIT;
    value.value = true;
    if (order->err == EA_OK) {
        call_answer(order->call, &value.base);
    } else {
        call_fail(order->call, order->err, str_of(order->reason));
    }
    mem_free(order);
}

static void on_standby_state(struct standby_state_request *standby_state)
{
    struct control *control = standby_state->user;
    struct order *order = standby_state->write ? control->first : NULL;
    bool standby = strcmp(standby_state->text, words[READINESS_STANDBY]) == 0;
    bool said = standby || strcmp(standby_state->text, words[READINESS_ACTIVE]) == 0;
    control->asking = false;
    if (standby_state->err == EA_OK) {
        standby = said ? standby : control->api->options.standby;
        become(control, standby ? READINESS_STANDBY : READINESS_ACTIVE);
    }
    if (order != NULL) {
        control->first = order->next;
        control->end = control->first == NULL ? &control->first : control->end;
        order->err = standby_state->err;
        memcpy(order->reason, standby_state->reason, sizeof order->reason);
        order->message.deliver = give_back;
        loop_post(order->loop, &order->message);
    }
    go_on(control);
}

static void ask(struct control *control, const struct order *order)
{
    struct store *store = control->api->options.store;
    control->standby_state = (struct standby_state_request){
        .name = control->api->options.name,
        .write = order != NULL,
        .done = on_standby_state,
        .user = control,
    };
    if (order != NULL) {
        (void)snprintf(control->standby_state.text, sizeof control->standby_state.text, "%s",
                       words[order->state]);
    }
    control->asking = true;
    store_sync_standby_state(store, &control->standby_state);
}

static void go_on(struct control *control)
{
    bool known = readiness_state(control->api) != READINESS_UNKNOWN;
    if (control->first != NULL) {
        ask(control, control->first);
    } else if (!known || control->standby_state.again_ms > 0) {
        loop_timer_start(
            control->loop, &control->timer,
            mono_add_ms(loop_now(control->loop), known ? control->standby_state.again_ms : FIRST_MS));
    }
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    struct control *control = CONTAINER_OF(timer, struct control, timer);
    if (!control->asking) {
        ask(control, NULL);
    }
}

static void take(struct loop *loop, struct loop_message *message)
{
    struct order *order = CONTAINER_OF(message, struct order, message);
    struct control *control = order->control;
    order->next = NULL;
    *control->end = order;
    control->end = &order->next;
    if (!control->asking) {
        go_on(control);
    }
}

/* --- life --- */

struct control *control_new(struct api *api)
{
    struct control *control = mem_zalloc(sizeof *control);
    control->api = api;
    control->loop = api->workers[0].loop;
    control->end = &control->first;
    control->timer.fire = fire;
    ask(control, NULL);
    control->began = true;
    return control;
}

void control_free(struct control *control)
{
    while (control->first != NULL) {
        struct order *order = control->first;
        control->first = order->next;
        mem_free(order);
    }
    loop_timer_stop(control->loop, &control->timer);
    mem_free(control);
}

/* --- calls --- */

bool control_refuses(struct call *call)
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
    PB(BoolValue) no = GRPC__ELECTION_AGENT__V1__BOOL_VALUE__INIT;
    if (call->method->response == lost.base.descriptor) {
        const PB(CampaignRequest) *request = (const PB(CampaignRequest) *)(const void *)call->request;
        lost.kind = request->kind[0] != '\0' ? request->kind : (char *)KIND_DEFAULT;
        lost.blocked = (char *)election_block_name(BLOCK_STANDBY);
        call_answer(call, &lost.base);
    } else if (!call->by_path && call->method->response == no.base.descriptor) {
        call_answer(call, &no.base);
    } else {
        call_fail(call, EA_STANDBY, STR(CONTROL_STANDBY_MESSAGE));
    }
    return true;
}

void control_get_status(struct call *call)
{
    struct store_status store;
    store_status(call->worker->store, &store);
    enum readiness_state state = readiness_state(call->worker->api);
    bool serves = store.state == STORE_UP && state != READINESS_UNKNOWN;
    PB(AgentStatus) status = GRPC__ELECTION_AGENT__V1__AGENT_STATUS__INIT;
    /* protobuf-c does not write to what it packs. */
    status.state = (char *)(serves ? words[state] : "unavailable");
    status.mode = (char *)"normal";
    status.store_id = store.id;
    call_answer(call, &status.base);
}

static enum err check(const PB(AgentStatus) * status, enum readiness_state *state, struct error *error)
{
    bool standby = strcmp(status->state, words[READINESS_STANDBY]) == 0;
    if (!standby && strcmp(status->state, words[READINESS_ACTIVE]) != 0) {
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

void control_set_status(struct call *call)
{
    struct api *api = call->worker->api;
    struct error error = ERROR_NONE;
    enum readiness_state state = READINESS_UNKNOWN;
    if (check((const PB(AgentStatus) *)(const void *)call->request, &state, &error) != EA_OK) {
        call_fail(call, error.code, str_of(error.text));
        return;
    }
    struct order *order = mem_zalloc(sizeof *order);
    order->message.deliver = take;
    order->control = api->control;
    order->call = call;
    order->loop = call->worker->loop;
    order->state = state;
    loop_post(api->control->loop, &order->message);
}
