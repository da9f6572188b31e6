/* The servers to connect to, and libpq's parameters for them: the URL combined with PG* variables and service files. */
#pragma once

#include "base/arena.h"
#include "store/postgres/options.h"
#include "store/postgres/url.h"

#define PG_HOSTS_MAX      16
#define PG_PARAMETERS_MAX 96

struct pg_host {
    const char *name;    /* or a socket directory; empty: libpq's default */
    const char *address; /* hostaddr; empty: none was given */
    const char *port;
    const char *label; /* for messages */
    bool needs_lookup;
};

struct pg_target {
    struct pg_url url;
    struct pg_host hosts[PG_HOSTS_MAX];
    size_t n_hosts;             /* 0: not resolved */
    int64_t connect_timeout_ms; /* the user's; 0: unset; INT32_MAX: unlimited */
    const char *database;       /* overrides the URL's; NULL: none */

    struct arena files; /* the paths from the options */
    struct arena names; /* the strings of `hosts` */
    const char *keywords[PG_PARAMETERS_MAX];
    const char *values[PG_PARAMETERS_MAX];
    size_t n_parameters;
};

/* Loads libpq, parses the URL and optionally resolves it. Release `target` with pg_target_fini(), also after an error. */
enum err pg_target_init(struct pg_target *target, const struct postgres_options *options, bool resolve,
                        struct error *error) EA_MUST_CHECK;
/* Determines the hosts and rejects values that cannot work, without connecting. Can be repeated after an error. */
enum err pg_target_resolve(struct pg_target *target, struct error *error) EA_MUST_CHECK;
void pg_target_fini(struct pg_target *target);

/* PQconnectStartParams() for one host. `address` is numeric, or empty for a Unix socket. */
PGconn *pg_target_connect(struct pg_target *target, const struct pg_host *host, const char *address);
