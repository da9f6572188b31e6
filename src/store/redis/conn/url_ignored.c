#include "store/redis/conn/url_ignored.h"

#include <string.h>

#include "base/mem.h"
#include "base/url_parameter.h"

/* clang-format off */
/* Options of go-redis, which are accepted with any value. */
static const char *const go_redis[] = {
    "client_name", "conn_max_idle_time", "conn_max_lifetime", "dial_timeout", "idle_check_frequency", "idle_timeout",
    "max_active_conns", "max_conn_age", "max_idle_conns", "max_redirects", "max_retries", "max_retry_backoff",
    "min_idle_conns", "min_retry_backoff", "pool_fifo", "pool_size", "pool_timeout", "protocol", "read_only",
    "read_timeout", "route_by_latency", "route_randomly", "write_timeout",
};

static const char *const other_clients[] = {
    /* redis-py */
    "decode_responses", "encoding", "encoding_errors", "health_check_interval", "legacy_responses", "lib_name",
    "lib_version", "max_connections", "retry_on_error", "retry_on_timeout", "socket_connect_timeout",
    "socket_keepalive", "socket_read_size", "socket_timeout", "timeout",
    /* ioredis */
    "commandTimeout", "connectionName", "connectTimeout", "enableAutoPipelining", "enableOfflineQueue",
    "enableReadyCheck", "family", "keepAlive", "lazyConnect", "maxRetriesPerRequest", "noDelay", "socketTimeout",
    /* Lettuce */
    "clientName", "libraryName", "libraryVersion",
};

/* These add to the names that are critical for every store. */
static const char *const critical_parts[] = {"class", "cluster", "credential", "master", "path", "sentinel"};
/* clang-format on */

static bool is_listed(struct str name, const char *const *names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (str_eq_nocase(name, str_of(names[i]))) {
            return true;
        }
    }
    return false;
}

static bool is_critical(struct str name)
{
    char *text = mem_text(name);
    bool critical = url_parameter_is_critical(name);
    for (size_t i = 0; i < ARRAY_LENGTH(critical_parts); i++) {
        critical = critical || strcasestr(text, critical_parts[i]) != NULL;
    }
    mem_free(text);
    return critical;
}

enum redis_unused redis_unused_classify(struct str name, struct str value)
{
    if (is_listed(name, go_redis, ARRAY_LENGTH(go_redis))) {
        return REDIS_UNUSED_HARMLESS;
    }
    /* After a wrong separator, the value contains the next parameter, as in ?family=0?ssl=true. */
    if (value.n > 0 && memchr(value.p, '=', value.n) != NULL) {
        return REDIS_UNUSED_CRITICAL;
    }
    if (is_listed(name, other_clients, ARRAY_LENGTH(other_clients))) {
        return REDIS_UNUSED_HARMLESS;
    }
    return is_critical(name) ? REDIS_UNUSED_CRITICAL : REDIS_UNUSED_UNKNOWN;
}
