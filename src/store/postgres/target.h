/*
 * The servers to connect to, and libpq's parameters for them: the URL combined with PG* variables and service
 * files. A target owns its strings and is used by one thread.
 */
#pragma once

#include "base/arena.h"
#include "store/postgres/options.h"
#include "store/postgres/url.h"

#define PG_HOSTS_MAX      16
#define PG_PARAMETERS_MAX 96

struct pg_host {
    const char *name;    /* a host name or socket directory; empty for libpq's default */
    const char *address; /* the numeric address (hostaddr); empty if none was given */
    const char *port;
    const char *label; /* "HOST:PORT", for error messages */
    bool needs_lookup;
};

struct pg_target {
    struct pg_url url;
    struct pg_host hosts[PG_HOSTS_MAX];
    size_t n_hosts; /* 0 until pg_target_resolve() succeeds */
    /* the user's connect_timeout; 0 if it is unset, and INT32_MAX if it is unlimited */
    int64_t connect_timeout_ms;
    const char *database; /* optional; overrides the database of the URL */
    const char *passfile; /* the password file that libpq reads; NULL if a password is given */

    struct arena files; /* holds the paths of the TLS files */
    struct arena names; /* holds the strings that pg_target_resolve() sets */
    const char *keywords[PG_PARAMETERS_MAX];
    const char *values[PG_PARAMETERS_MAX];
    bool has_tls_files; /* the TLS files of the options apply */
    size_t n_logged;    /* the number of url.warnings that have been logged */
    size_t n_parameters;
    size_t n_given; /* the parameters from the URL and the options; later ones are TLS overrides */
};

/*
 * Loads libpq, parses the URL and logs its warnings. If `resolve` is set, also calls pg_target_resolve().
 * Release `target` with pg_target_fini(), even after an error.
 */
enum err pg_target_init(struct pg_target *target, const struct postgres_options *options, bool resolve,
                        struct error *error);
/* Determines the hosts and rejects values that cannot work, without connecting. Can be repeated after an error. */
enum err pg_target_resolve(struct pg_target *target, struct error *error);
void pg_target_fini(struct pg_target *target);

/* Starts a nonblocking connection to one host. `address` is numeric, or empty for a Unix socket. */
PGconn *pg_target_connect(struct pg_target *target, const struct pg_host *host, const char *address);
