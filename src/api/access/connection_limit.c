#include "api/access/connection_limit.h"

#include "api/access/quota.h"

/* Those over a limit, of one address. Where tokens count, more of them may turn out to be somebody else's. */
#define SPARE_OWN        2
#define SPARE_UNKNOWN    32
#define SPARE_ALTOGETHER 64
_Static_assert(SPARE_ALTOGETHER <= API_SPARE_CONNECTIONS, "each needs a file descriptor");

/* http_guest.counted */
enum { NOT_COUNTED, BY_ADDRESS, BY_CALLER, SPARE };

static uint32_t limit_of(const atomic_uint_fast32_t *limit)
{
    return (uint32_t)atomic_load_explicit(limit, memory_order_relaxed);
}

static enum metrics_limit met(enum quota_verdict verdict)
{
    return verdict == QUOTA_CALLER ? METRICS_LIMIT_CALLER_CONNECTIONS : METRICS_LIMIT_CONNECTIONS;
}

bool connection_limit_enter(struct api_worker *worker, uint64_t who, struct http_caller *guest)
{
    struct api *api = worker->api;
    enum quota_verdict verdict =
        quota_enter(api->quotas, who, limit_of(&api->caller_connections), limit_of(&api->connections));
    *guest = (struct http_caller){.who = who, .counted = BY_ADDRESS};
    if (verdict == QUOTA_FINE) {
        return true;
    }
    guest->over = metrics_limit_names[met(verdict)];
    guest->counted = SPARE;
    if (quota_enter_spare(api->quotas, who, worker->auth != NULL ? SPARE_UNKNOWN : SPARE_OWN,
                          SPARE_ALTOGETHER)) {
        return true;
    }
    (void)atomic_fetch_add_explicit(&api->limited[met(verdict)], 1, memory_order_relaxed);
    return false;
}

void connection_limit_leave(const struct api_worker *worker, const struct http_caller *guest)
{
    if (guest->counted == SPARE) {
        quota_leave_spare(worker->api->quotas, guest->who);
    } else if (guest->counted != NOT_COUNTED) {
        quota_leave(worker->api->quotas, guest->who);
    }
}

void connection_limit_identify(struct api_worker *worker, struct exchange *ex, uint64_t who)
{
    struct http_caller *guest = ex->guest;
    struct api *api = worker->api;
    if (guest == NULL || guest->counted == NOT_COUNTED || guest->counted == BY_CALLER || guest->who == who) {
        return;
    }
    /* One that is counted has its place among all already. */
    uint32_t all = guest->counted == SPARE ? limit_of(&api->connections) : 0;
    enum quota_verdict verdict = quota_enter(api->quotas, who, limit_of(&api->caller_connections), all);
    if (verdict == QUOTA_FINE) {
        connection_limit_leave(worker, guest);
        *guest = (struct http_caller){.who = who, .counted = BY_CALLER};
    } else {
        guest->over = metrics_limit_names[met(verdict)];
    }
}
