#include "client/setting_names.h"

#include <stdbool.h>
#include <string.h>

static const struct words_pair library_names[] = {
    {"redis.urls", "redis_urls"},
    {"redis.mode", "redis_mode"},
    {"redis.key_layout", "redis_layout"},
    {"redis.allow_eviction", "redis_allow_eviction"},
    {"redis.tls", "redis_tls"},
    {"redis.tls.ca", "redis_tls_ca"},
    {"redis.tls.cert", "redis_tls_cert"},
    {"redis.tls.key", "redis_tls_key"},
    {"redis.tls.server_name", "redis_tls_server_name"},
    {"key_prefix", "redis_prefix"},
    {"for redis.operation_timeout", "in time"}, /* no option: it follows from lease_ttl_ms */
    {"redis.operation_timeout", "lease_ttl_ms"},
    {"lease.max_term", "lease_ttl_ms"},
    {"every agent", "every node"},
    {"store.holdoff", "store_holdoff_ms"},
    {NULL, NULL},
};

static bool of_a_name(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

/* A dot that ends a sentence is no part of a name. */
static bool ends_name(const char *at)
{
    return !of_a_name(at[0]) && !(at[0] == '.' && of_a_name(at[1]));
}

static const struct words_pair *find(const char *at, const struct words_pair *pairs)
{
    for (size_t i = 0; pairs[i].from != NULL; i++) {
        size_t n = strlen(pairs[i].from);
        if (strncmp(at, pairs[i].from, n) == 0 && ends_name(at + n)) {
            return &pairs[i];
        }
    }
    return NULL;
}

void words_translate(char *out, size_t bytes, const char *from)
{
    words_replace(out, bytes, from, library_names);
}

void words_replace(char *out, size_t bytes, const char *from, const struct words_pair *pairs)
{
    size_t n = 0;
    char before = ' ';
    while (*from != '\0' && n + 1 < bytes) {
        const struct words_pair *pair = of_a_name(before) || before == '.' ? NULL : find(from, pairs);
        before = *from;
        if (pair == NULL) {
            out[n++] = *from++;
            continue;
        }
        for (const char *p = pair->to; *p != '\0' && n + 1 < bytes; p++) {
            out[n++] = *p;
        }
        from += strlen(pair->from);
    }
    if (bytes > 0) {
        out[n] = '\0';
    }
}
