/* Recognizes the schemes of Redis URLs. The functions keep no state, and any thread may call them. */
#pragma once

#include "base/str.h"

#define REDIS_SCHEME_NAMES "redis://, rediss://, valkey://, valkeys://"

enum redis_scheme { REDIS_SCHEME_NONE, REDIS_SCHEME_TCP, REDIS_SCHEME_TLS, REDIS_SCHEME_UNIX };

enum redis_scheme redis_url_scheme(struct str url);
/* Returns true if the scheme, or the parameter ssl or tls, enables TLS. The URL is not validated. */
bool redis_url_has_tls(struct str url);
