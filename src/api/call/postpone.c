#include "api/call/postpone.h"

#include "api/call/closing.h"
#include "api/call/worker.h"
#include "base/mem.h"

struct postponed_rejection {
    struct api_call *call;
    struct loop_timer timer;
    struct mono since;
    struct str message;
};

static void reject(struct api_call *call)
{
    struct postponed_rejection *rejection = call->state;
    loop_timer_stop(call->worker->loop, &rejection->timer);
    call->waited_us += mono_sub(loop_now(call->worker->loop), rejection->since);
    call_fail(call, EA_LEAVING, rejection->message);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    reject(CONTAINER_OF(timer, struct postponed_rejection, timer)->call);
}

void call_fail_leaving(struct api_call *call, struct str message)
{
    struct mono now = loop_now(call->worker->loop);
    struct mono until = closing_rejects_after(call->worker->api->options.closing);
    if (call->gone || !mono_before(now, until)) {
        call_fail(call, EA_LEAVING, message);
        return;
    }
    struct postponed_rejection *rejection = arena_alloc(call->arena, sizeof *rejection);
    *rejection =
        (struct postponed_rejection){.call = call, .timer.fire = on_timer, .since = now, .message = message};
    call->state = rejection;
    call->on_gone = reject;
    loop_timer_start(call->worker->loop, &rejection->timer, until);
}
