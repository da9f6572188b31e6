/* Recognizes the schemes of Redis URLs. The function keeps no state, and any thread may call it. */
#pragma once

#include "base/str.h"

#define REDIS_SCHEME_NAMES "redis://, rediss://, valkey://, valkeys://"

enum redis_scheme { REDIS_SCHEME_NONE, REDIS_SCHEME_TCP, REDIS_SCHEME_TLS, REDIS_SCHEME_UNIX };

enum redis_scheme redis_url_scheme(struct str url);
