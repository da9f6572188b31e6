/*
 * Makes libpq's TLS settings mean what they mean to other drivers. libpq takes its certificates from
 * ~/.postgresql, whereas those drivers use the system's CAs. The functions check files and keep no state, and
 * any thread may call them.
 */
#pragma once

#include "base/transport.h"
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
                       struct pg_tls_overrides *out, struct error *error);

/*
 * Adds warnings to `url` if the settings protect the connection less than they appear to. `effective` includes the
 * overrides. `has_tls_files` is true if the program's own TLS options apply, such as --tls-ca.
 */
void pg_tls_warn(struct pg_url *url, const PQconninfoOption *effective, bool has_tls_files);

/* Returns how an established connection is protected. */
enum transport_security pg_tls_security(PGconn *conn);
