/*
 * Makes libpq's TLS settings mean what they mean to other drivers. libpq takes its certificates from
 * ~/.postgresql, whereas those drivers use the system's CAs. The function checks files and keeps no state, and
 * any thread may call it.
 */
#pragma once

#include "store/postgres/url.h"

/* Replacements for sslmode, sslrootcert and sslcert. NULL keeps the value. `root` can point into `effective`. */
struct pg_tls_overrides {
    const char *mode;
    const char *root;
    const char *cert;
};

/*
 * `effective` holds the parameters after libpq has applied variables, service files and defaults.
 */
enum err pg_tls_choose(const struct pg_url *url, const PQconninfoOption *effective,
                       struct pg_tls_overrides *out, struct error *error) EA_MUST_CHECK;
