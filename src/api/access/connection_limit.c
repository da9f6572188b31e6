#include "api/access/connection_limit.h"

#include "api/access/quota.h"

/*
 * Limits on spare connections. A spare connection is one that was accepted although a connection limit was
 * reached. The limit per address is higher if authentication is enabled, because several callers can then
 * share one address.
 */
#define SPARE_PER_ADDRESS           2
#define SPARE_PER_ADDRESS_WITH_AUTH 32
#define SPARE_TOTAL                 64
static_assert(SPARE_TOTAL <= API_SPARE_CONNECTIONS, "each needs a file descriptor");

/* How a connection is counted against the limits. Stored in its struct http_caller. */
enum { NOT_COUNTED, BY_ADDRESS, BY_CALLER, SPARE };

static uint32_t limit_of(const atomic_uint_fast32_t *limit)
{
    return (uint32_t)atomic_load_explicit(limit, memory_order_relaxed);
}

static enum metrics_limit limit_reached(enum quota_result result)
{
    return result == QUOTA_CALLER_LIMIT ? METRICS_LIMIT_CALLER_CONNECTIONS : METRICS_LIMIT_CONNECTIONS;
}

bool connection_limit_acquire(struct api_worker *worker, uint64_t caller_key, struct http_caller *connection)
{
    struct api *api = worker->api;
    enum quota_result result = quota_acquire_connection(
        api->quotas, caller_key, limit_of(&api->caller_connections), limit_of(&api->connections));
    *connection = (struct http_caller){.key = caller_key, .accounting = BY_ADDRESS};
    if (result == QUOTA_OK) {
        return true;
    }
    connection->exceeded_limit = metrics_limit_names[limit_reached(result)];
    connection->accounting = SPARE;
    if (quota_acquire_spare(api->quotas, caller_key,
                            worker->auth != NULL ? SPARE_PER_ADDRESS_WITH_AUTH : SPARE_PER_ADDRESS,
                            SPARE_TOTAL)) {
        return true;
    }
    (void)atomic_fetch_add_explicit(&api->limited[limit_reached(result)], 1, memory_order_relaxed);
    return false;
}

void connection_limit_release(const struct api_worker *worker, const struct http_caller *connection)
{
    if (connection->accounting == SPARE) {
        quota_release_spare(worker->api->quotas, connection->key);
    } else if (connection->accounting != NOT_COUNTED) {
        quota_release_connection(worker->api->quotas, connection->key);
    }
}

void connection_limit_identify(struct api_worker *worker, struct exchange *ex, uint64_t caller_key)
{
    struct http_caller *connection = ex->conn_caller;
    struct api *api = worker->api;
    if (connection == NULL || connection->accounting == NOT_COUNTED || connection->accounting == BY_CALLER ||
        connection->key == caller_key) {
        return;
    }
    /*
     * A SPARE connection is not yet counted in the total, so it must pass the total limit now. Any other
     * connection is already counted, so skip that check by passing 0.
     */
    uint32_t total_limit = connection->accounting == SPARE ? limit_of(&api->connections) : 0;
    enum quota_result result =
        quota_acquire_connection(api->quotas, caller_key, limit_of(&api->caller_connections), total_limit);
    if (result == QUOTA_OK) {
        connection_limit_release(worker, connection);
        *connection = (struct http_caller){.key = caller_key, .accounting = BY_CALLER};
    } else {
        connection->exceeded_limit = metrics_limit_names[limit_reached(result)];
    }
}
