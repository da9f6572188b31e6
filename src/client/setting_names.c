#include "client/setting_names.h"

#include <string.h>

static const struct name_replacement library_names[] = {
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
    {"for redis.operation_timeout", "in time"},
    /*
     * libelection derives its operation timeout from lease_ttl_ms, so messages about the timeout must name
     * lease_ttl_ms.
     */
    {"redis.operation_timeout", "lease_ttl_ms"},
    {"lease.max_term", "lease_ttl_ms"},
    {"every agent", "every node"},
    {"store.holdoff", "store_holdoff_ms"},
    {NULL, NULL},
};

static bool is_name_char(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

/*
 * Returns true if the character at `at` is not part of a setting's name. A period is part of the name only if
 * a name character follows it, as in "redis.urls".
 */
static bool ends_name(const char *at)
{
    return !is_name_char(at[0]) && !(at[0] == '.' && is_name_char(at[1]));
}

static const struct name_replacement *find_replacement(const char *at, const struct name_replacement *pairs)
{
    for (size_t i = 0; pairs[i].from != NULL; i++) {
        size_t n = strlen(pairs[i].from);
        if (strncmp(at, pairs[i].from, n) == 0 && ends_name(at + n)) {
            return &pairs[i];
        }
    }
    return NULL;
}

/*
 * Returns true if the word around `at` is a path, a URL or a host with a port. Such a word comes from the user,
 * even if a part of it resembles a setting's name.
 */
static bool is_in_address(const char *message, const char *at)
{
    while (at > message && at[-1] != ' ') {
        at--;
    }
    for (; *at != '\0' && *at != ' '; at++) {
        if (at[0] == '/' || (at[0] == ':' && at[1] >= '0' && at[1] <= '9')) {
            return true;
        }
    }
    return false;
}

void setting_names_translate(char *out, size_t bytes, const char *from)
{
    setting_names_replace(out, bytes, from, library_names);
}

void setting_names_replace(char *out, size_t bytes, const char *from, const struct name_replacement *pairs)
{
    size_t n = 0;
    char before = ' ';
    const char *message = from;
    bool quoted = false;
    while (*from != '\0' && n + 1 < bytes) {
        const struct name_replacement *pair =
            quoted || is_name_char(before) || before == '.' ? NULL : find_replacement(from, pairs);
        before = *from;
        quoted = quoted != (*from == '"');
        if (pair == NULL || is_in_address(message, from)) {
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
