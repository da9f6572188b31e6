/* Options and entry points of the PostgreSQL store (docs/stores/postgresql.md). */
#pragma once

#include "base/buf.h"
#include "store/store.h"

#define POSTGRES_PREFIX_DEFAULT "ela"

struct postgres_options {
    const char *url;    /* a URL or connection string, in any form that base/postgres_url.h recognizes */
    const char *prefix; /* "PREFIX" or "SCHEMA.PREFIX" */
    int64_t holdoff_ms;
    /*
     * Paths for libpq's sslrootcert, sslcert and sslkey. Each may be NULL. All are ignored if the URL sets
     * sslrootcert.
     */
    const char *tls_ca;
    const char *tls_cert;
    const char *tls_key;
    /* If `election` is set, the store caches, lists and observes only that election. */
    struct str kind;
    struct str election;
};

extern const struct store_ops store_postgres_ops;

void *postgres_settings(const struct config *config, struct arena *arena);

/* True if a read-only store has no tables, but found some with another key prefix. Call it on worker 0. */
bool postgres_has_other_store(struct store *store);

/* Appends a script that creates or upgrades the tables and grants `role` access to them. */
enum err postgres_schema(const char *prefix, const char *role, struct buf *out, struct error *error);

enum postgres_grade { POSTGRES_OK, POSTGRES_NOTE, POSTGRES_WRONG };
typedef void postgres_finding(void *user, enum postgres_grade grade, const char *text);

/*
 * Checks every host of the URL without writing, and blocks for up to several seconds per host. Returns
 * EA_CONFIG for invalid options.
 */
enum err postgres_examine(const struct postgres_options *options, postgres_finding *report,
                          standby_state_row *on_standby_state, void *user, struct error *error);

/*
 * Reports the warnings that the store would log about its URL, TLS files and PG* variables, without connecting.
 * Errors are left to the store.
 */
void postgres_list_warnings(const struct postgres_options *options,
                            void (*row)(const char *parameter, const char *message));
