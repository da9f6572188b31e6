/* The interface that a store implements. Each hook backs the store_*() function of the same name in store.h. */
#pragma once

#include "store/store.h"

/* Selects the safety rules of Hold and handover. There is no default: a driver that declares neither fails an assertion. */
enum store_sharing { STORE_EXCLUSIVE = 1, STORE_SHARED };

/* Communication between the processes on a shared store. */
struct store_peer_ops {
    /* Required for a shared store that the agent uses. */
    void (*publish)(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text);
    /* NULL: messages and events are always delivered. */
    void (*subscribe)(struct store *store, unsigned mask);
    /* NULL: each process keeps the heartbeats that it receives. */
    void (*heartbeat)(struct store *store, unsigned worker, const struct election_heartbeat *heartbeat);
    /* NULL: other processes do not list the candidate. */
    void (*note_candidate)(struct store *store, unsigned worker, const struct election_request *campaign);
};

struct store_ops {
    const char *name;
    enum store_sharing sharing;
    /* count() covers only part of the elections, so submit() handles OP_KINDS. Otherwise store.c derives it from count(). */
    bool partial_count;

    /* Required. */

    /* On the main thread, before the loops run. Requests may fail with EA_UNAVAILABLE until the store is up. */
    enum err (*open)(struct store **out, const struct store_options *options, struct error *error);
    void (*close)(struct store *store);
    void (*submit)(struct store *store, unsigned worker, struct election_request *request);
    void (*status)(struct store *store, struct store_status *out);
    /* May report a kind several times, in any order, and while holding a lock. */
    void (*count)(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections),
                  void *arg);

    /* Optional. */

    void *(*settings)(const struct config *config, struct arena *arena);
    /* Validates the options for one lane, without connecting or writing. */
    enum err (*check)(const struct store_options *options, struct error *error);
    /* NULL: the store has no shards. */
    bool (*shard_is_up)(struct store *store, unsigned worker, struct str kind, struct str election);
    /* NULL: the store is reported as one node. */
    void (*metrics)(struct store *store, const struct store_metrics *out);
    /* NULL: the memo completes unchanged and is not stored. */
    void (*standby_state)(struct store *store, struct standby_state_request *standby_state);
    void (*reload)(struct store *store);

    struct store_peer_ops peers;
};

/* A driver embeds this in its own struct. */
struct store {
    const struct store_ops *ops;
    int64_t operation_timeout_ms; /* set by the driver if it has such a setting */
    const struct clock *clock;
    struct local_heartbeats *local_heartbeats; /* private to store.c */
};

/* Set up and release the common part. store_open() and store_close() call them. */
void store_init(struct store *store, const struct store_ops *ops, const struct clock *clock);
void store_fini(struct store *store);

/* A store ID is 64 bits in hexadecimal. Parsing leaves `out` unchanged if the text is not an ID. */
void store_id_format(uint64_t bits, char out[STORE_ID_BYTES]);
void store_id_generate(char out[STORE_ID_BYTES]);
bool store_id_parse(struct str text, char out[STORE_ID_BYTES]);
