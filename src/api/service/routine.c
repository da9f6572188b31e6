/* Delays a routine renewal until the next tick (api/call/ticks.h). */
#include "api/call/overload.h"
#include "api/service/election.h"
#include "base/mem.h"

/* Waiting renewals must not use up the limit on urgent calls. Beyond this many, batches form without a wait. */
#define URGENT_CALLS_MAX (OVERLOAD_URGENT_MAX / 32)

/*
 * The call counts as arriving now, as if the network had delayed it. The wait therefore shortens neither the lease
 * nor the store's timeout, and is not part of the latency metric.
 */
static struct api_call *end_wait(struct election_call *state)
{
    struct api_call *call = state->call;
    loop_timer_stop(call->worker->loop, &state->retry);
    call->on_gone = NULL;
    call->arrived = loop_now(call->worker->loop);
    return call;
}

static void on_tick(struct loop *loop, struct loop_timer *timer)
{
    election_dispatch(end_wait(CONTAINER_OF(timer, struct election_call, retry)));
}

static void on_gone(struct api_call *call)
{
    call_fail(end_wait(call->state), EA_CANCELLED, STR(""));
}

bool routine_wait_for_tick(struct election_call *state)
{
    struct api_call *call = state->call;
    struct api_worker *worker = call->worker;
    struct mono now = loop_now(worker->loop);
    const struct periodic_call renewal = {.due = call->arrived,
                                          .deadline = call->deadline,
                                          .term_ms = state->request.term_ms,
                                          .batch_wait_ms = state->batch_wait_ms};
    struct mono tick = ticks_gather(&worker->api->ticks, renewal, now);
    if (!mono_before(now, tick) || worker->n_urgent_calls > URGENT_CALLS_MAX) {
        return false;
    }
    call->on_gone = on_gone;
    state->retry.fire = on_tick;
    loop_timer_start(worker->loop, &state->retry, tick);
    return true;
}
