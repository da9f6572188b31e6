/*
 * A validated copy of struct election_config (settings.c), and the store that it selects (drivers.c). The
 * caller owns the struct. It does not change after loading, so any thread may read it.
 */
#pragma once

#include "client/agent_store.h"
#include "client/failover/failover.h"
#include "core/names.h"
#include "election.h"
#include "store/postgres/options.h"
#include "store/redis/options.h"

struct election_settings {
    char project[ELECTION_NAME_BYTES];
    char node_id[ELECTION_NAME_BYTES];
    char kind[KIND_BYTES_MAX + 1];
    char prefix[ELECTION_NAME_BYTES];
    struct failover_settings failover; /* the engine adds the seed and the hooks */
    char metadata[METADATA_BYTES_MAX + 1];
    const struct store_ops *driver;
    const void *driver_options; /* points to `agent`, `redis` or `postgres` below */
    bool uses_agent;
    struct agent_store_options agent; /* points to the program's strings; valid only in election_run() */
    struct redis_options redis;
    struct postgres_options postgres;
    const char *urls[15];
    char *url_text;    /* a copy of the URL list; `urls` points into it */
    char *server_name; /* a copy of redis_tls_server_name */
    bool has_loop_thread;
    /*
     * The program's configuration, kept for its callbacks. Its strings are invalid after election_run()
     * returns.
     */
    struct election_config program;
};

/*
 * The default key prefix of the agent and electctl. If election_config.redis_prefix has this address, the user has
 * chosen no prefix. The symbol is not exported, so a program's own prefix always counts as chosen.
 */
extern const char drivers_default_prefix[];

/*
 * Validates `config` and copies it to `out`. An error message begins with the name of the invalid field.
 * `out` contains pointers into itself, so it must not be moved.
 */
enum err settings_load(struct election_settings *out, const struct election_config *config,
                       struct error *error);
void settings_fini(struct election_settings *settings);

/* The part of settings_load() that selects a driver by URL scheme and fills in its options. */
enum err drivers_select(struct election_settings *out, const struct election_config *config,
                        struct error *error);

/* Opens the selected store. The configuration's strings must still be valid. */
enum err drivers_open(struct store **out, const struct election_settings *settings,
                      struct store_options options, struct error *error);
