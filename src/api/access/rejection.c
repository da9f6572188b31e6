#include "api/access/rejection.h"

#include "api/access/authorize.h"
#include "base/log.h"
#include "net/stream.h"

void rejection_send(struct api_call *call, enum err err, enum metrics_limit limit, const char *resource)
{
    struct api *api = call->worker->api;
    uint64_t suppressed = 0;
    (void)atomic_fetch_add_explicit(&api->limited[limit], 1, memory_order_relaxed);
    if (log_limit_allow(&api->rejections[limit], loop_now(call->worker->loop), &suppressed)) {
        char caller[AUTH_SHOWN_BYTES];
        char peer[64];
        size_t n = call->ex->stream != NULL ? stream_peer(call->ex->stream, peer, sizeof peer) : 0;
        authorize_identity(call, caller);
        log_warning("limits", "request rejected by a limit", LOG_TEXT("limit", metrics_limit_names[limit]),
                    LOG_TEXT("caller", caller), LOG_STR("client", str_from(peer, n)),
                    LOG_UINT("suppressed", suppressed));
    }
    call_fail(call, err,
              arena_format(call->arena, "too many %s: %s is reached", resource, metrics_limit_names[limit]));
}
