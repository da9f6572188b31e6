/*
 * Classifies the parameters of a Redis URL that the store does not use, so that an application's URL works
 * unchanged. The function keeps no state, and any thread may call it.
 */
#pragma once

#include "base/str.h"

enum redis_unused {
    REDIS_UNUSED_HARMLESS, /* configures another client's pool, timeouts, retries or decoding */
    REDIS_UNUSED_UNKNOWN,
    REDIS_UNUSED_CRITICAL, /* could affect TLS, the login or the server */
};

enum redis_unused redis_unused_classify(struct str name, struct str value);
