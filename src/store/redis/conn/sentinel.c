#include "store/redis/conn/sentinel.h"

#include "store/redis/conn/errors.h"

unsigned sentinel_write_query(const struct redis_url *url, struct buf *out)
{
    /* AUTH may fail: often only the data servers have a password. */
    if (url->sentinel_password != NULL) {
        resp_begin(out, 3);
        resp_add(out, STR("AUTH"));
        resp_add(out, url->sentinel_user != NULL ? str_of(url->sentinel_user) : STR("default"));
        resp_add(out, str_of(url->sentinel_password));
    }
    resp_begin(out, 3);
    resp_add(out, STR("SENTINEL"));
    resp_add(out, STR("get-master-addr-by-name"));
    resp_add(out, str_of(url->master_name));
    return url->sentinel_password != NULL ? 2 : 1;
}

enum err sentinel_take_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error)
{
    uint64_t port;
    if (value->type == RESP_ERROR) {
        char words[REDIS_WORDS_BYTES];
        const struct redis_error *failure = redis_error_of(value->str);
        bool denied = redis_error_is(failure, "NOAUTH") || redis_error_is(failure, "NOPERM");
        redis_error_words(value->str, words);
        return error_set(error, redis_error_is_permanent(failure) ? EA_CONFIG : EA_UNAVAILABLE,
                         "Sentinel query failed: %s (%s)", words,
                         denied ? "check the Sentinel user and password before the @ in the URL"
                                : "a URL with master_name must list Sentinels, usually on port 26379");
    }
    if (value->type == RESP_NIL) {
        return error_set(error, EA_CONFIG,
                         "Sentinel does not monitor this master_name; list the names with SENTINEL MASTERS");
    }
    if (value->type != RESP_ARRAY || value->n != 2 || value->items[0].type != RESP_STRING ||
        !resp_to_u64(&value->items[1], &port) || !redis_address_is_good(value->items[0].str, port)) {
        return error_set(error, EA_UNAVAILABLE, "Sentinel returned an invalid address for the primary");
    }
    *primary = redis_address_new(value->items[0].str, (uint16_t)port);
    return EA_OK;
}
