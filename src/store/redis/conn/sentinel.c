#include "store/redis/conn/sentinel.h"

#include <stdio.h>
#include <string.h>

#include "store/redis/conn/errors.h"

unsigned sentinel_write_query(const struct redis_url *url, bool authenticate, struct buf *out)
{
    authenticate = authenticate && url->sentinel_password != NULL;
    /*
     * The URL's password is often meant only for the data servers. AUTH then fails on the Sentinel, so its
     * reply is ignored.
     */
    if (authenticate) {
        resp_command(out, RESP_ARGV(STR("AUTH"),
                                    url->sentinel_user != NULL ? str_of(url->sentinel_user) : STR("default"),
                                    str_of(url->sentinel_password)));
    }
    resp_command(out, RESP_ARGV(STR("SENTINEL"), STR("get-master-addr-by-name"), str_of(url->master_name)));
    return authenticate ? 2 : 1;
}

enum err sentinel_read_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error)
{
    uint64_t port;
    if (value->type == RESP_ERROR) {
        char message[REDIS_MESSAGE_BYTES];
        const struct redis_error *failure = redis_error_of(value->str);
        bool denied = redis_error_is(failure, "NOAUTH") || redis_error_is(failure, "NOPERM");
        redis_error_message(value->str, message);
        return error_set(error, redis_error_is_permanent(failure) ? EA_CONFIG : EA_UNAVAILABLE,
                         "query failed: %s (%s)", message,
                         denied ? "check the Sentinel user and password before the @ in the URL"
                                : "a URL with master_name must list Sentinels, usually on port 26379");
    }
    if (value->type == RESP_NIL) {
        return error_set(error, EA_CONFIG,
                         "does not monitor this master_name; list the names with SENTINEL MASTERS");
    }
    if (value->type != RESP_ARRAY || value->n != 2 || value->items[0].type != RESP_STRING ||
        !resp_to_u64(&value->items[1], &port) || !redis_address_is_valid(value->items[0].str, port)) {
        return error_set(error, EA_UNAVAILABLE, "returned an invalid address for the primary");
    }
    *primary = redis_address_new(value->items[0].str, (uint16_t)port);
    return EA_OK;
}

/*
 * Appends each Sentinel's result to the error text: first the failures, then the reported addresses. Stops at
 * the first entry that does not fit. That entry is dropped, or truncated if it would be the only one.
 */
static void list_votes(const struct sentinel_vote *votes, size_t n, struct error *error)
{
    size_t start = strlen(error->text);
    size_t at = start;
    for (size_t i = 0; i < 2 * n; i++) {
        const struct sentinel_vote *vote = &votes[i % n];
        size_t capacity = sizeof error->text - at;
        int length = 0;
        if (i < n && vote->primary == NULL) {
            length = snprintf(error->text + at, capacity, "; %s", vote->error.text);
        } else if (i >= n && vote->primary != NULL) {
            length = snprintf(error->text + at, capacity, "; Sentinel %s reports %s", vote->sentinel,
                              vote->primary->text);
        }
        if ((size_t)length >= capacity) {
            error->text[at > start ? at : sizeof error->text - 1] = '\0';
            return;
        }
        at += (size_t)length;
    }
}

const struct redis_address *sentinel_majority(const struct sentinel_vote *votes, size_t n,
                                              struct error *error)
{
    const struct redis_address *best = NULL;
    size_t best_votes = 0;
    size_t replied = 0;
    size_t failed = 0;
    size_t denied = 0;
    for (size_t i = 0; i < n; i++) {
        size_t same = 0;
        for (size_t j = 0; j < n; j++) {
            same += redis_address_eq(votes[i].primary, votes[j].primary);
        }
        if (same > best_votes) {
            best = votes[i].primary;
            best_votes = same;
        }
        replied += votes[i].primary != NULL;
        failed += votes[i].error.code != EA_OK;
        denied += votes[i].error.code == EA_CONFIG;
    }
    /*
     * Exactly half of the Sentinels is enough if the others have failed. A failover needs a majority, so at
     * least one Sentinel of this half would know of it and report the new primary.
     */
    if (2 * best_votes > n || (2 * best_votes == n && failed == best_votes)) {
        return best;
    }
    if (replied + failed == n) {
        enum err err = 2 * denied > n ? EA_CONFIG : EA_UNAVAILABLE;
        if (replied == 0) {
            (void)error_set(error, err, "no Sentinel is available");
        } else {
            (void)error_set(error, err, "no Sentinel majority: %zu of %zu agree", best_votes, n);
        }
        list_votes(votes, n, error);
    }
    return NULL;
}
