/* Classifies Redis error replies and provides the advice for each. */
#pragma once

#include <stdbool.h>

#include "base/error.h"
#include "base/str.h"

#define REDIS_SPLIT_ERROR                                                                                 \
    "address leads to several Redis servers with independent data; if it is a load balancer or Service, " \
    "list each server in redis.urls instead"

struct redis_error {
    struct str code; /* "READONLY"; empty: it is told by `phrase` */
    struct str
        phrase; /* what stands in the text of an error without a word of its own; both empty in the last row: any other */
    const char *advice; /* "it is a replica: ..." */
    bool is_transient;  /* by itself, or it is about one slot or key: the server is as good as before */
};

/* The row of an error reply's text, also of one that a script passed on. Never NULL. */
const struct redis_error *redis_error_of(struct str error);

bool redis_error_is(const struct redis_error *failure, const char *code);

/* True for errors that last until credentials, permissions or the configuration change. */
bool redis_error_is_permanent(const struct redis_error *failure);

/* The server's own words, printable, without what it adds about scripts and arguments. */
#define REDIS_MESSAGE_BYTES 120
void redis_error_message(struct str error, char out[REDIS_MESSAGE_BYTES]);

/* Sets the error for a server that is also listed as the node `other`. */
enum err redis_error_duplicate_node(const char *other, struct error *error);
