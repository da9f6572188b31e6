/*
 * Classifies Redis error replies and provides the advice for each. All functions are stateless and
 * thread-safe.
 */
#pragma once

#include "base/error.h"
#include "base/str.h"

#define REDIS_SPLIT_ERROR                                                                                 \
    "address leads to several Redis servers with independent data; if it is a load balancer or Service, " \
    "list each server in redis.urls instead"

struct redis_error {
    struct str code; /* the error code, such as "READONLY", or empty to match by `phrase` */
    /*
     * A substring that identifies an error that has no code of its own. An entry with neither a code nor a
     * phrase matches any error.
     */
    struct str phrase;
    const char *advice; /* tells the operator how to fix the error */
    /*
     * True if the server remains usable, because the error goes away by itself or concerns only one slot or
     * key.
     */
    bool is_transient;
};

/* Classifies the text of an error reply, including one that a script passed on. Never returns NULL. */
const struct redis_error *redis_error_of(struct str error);

bool redis_error_is(const struct redis_error *failure, const char *code);

/* Returns true for errors that last until credentials, permissions or the configuration change. */
bool redis_error_is_permanent(const struct redis_error *failure);

/*
 * redis_error_message() copies the text of an error reply to `out` for logging. It escapes unprintable bytes,
 * and omits the script hash or command arguments that Redis appends.
 */
#define REDIS_MESSAGE_BYTES 120
void redis_error_message(struct str error, char out[REDIS_MESSAGE_BYTES]);

/* Sets the error for a server that redis.urls lists twice. `other` is the name of its other entry. */
enum err redis_error_duplicate_node(const char *other, struct error *error);
