/*
 * The interface for callers of a store, where elections are kept and decided. Stores implement driver.h.
 *
 * A request is the caller's memory, from store_submit() until its `done` is called, exactly once; it may be
 * called before submit returns. Slices in the result are the store's and valid only during `done`. A request
 * is submitted and answered on the same lane. A lane is one event loop: what a store keeps per loop
 * (connections, batches, the leases a loop owns) it keeps per lane; an election may belong to another lane,
 * which is the store's own affair.
 *
 * What was promised to a candidate is taken back only by a resignation that names it (request.version): every answer by which a
 * candidate leads is another version of its tenure, and a resignation that names an older one ends nothing, wherever the later one
 * was answered. So an agent can give back what nobody has heard of, however late that arrives.
 *
 * Deciding is the store's, checking of what clients sent is not: names, terms and numbers have been checked
 * (core/names.h) before a request gets here, and stores assert it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/error.h"
#include "core/event.h"
#include "core/request.h"

struct arena;
struct config;
struct loop;
struct store;
struct store_ops;

enum store_state { STORE_STARTING, STORE_UP, STORE_DOWN, STORE_CLOSING };

#define STORE_REASON_BYTES 1000 /* a reason and its cure for each of some nodes */

#define STORE_ID_BYTES 17

struct store_status {
    enum store_state state;
    char reason[STORE_REASON_BYTES]; /* printable; when up, empty or a remark for a read_only caller */
    bool permanent;   /* not up, and retrying cannot help: credentials, permissions or configuration */
    bool readmitting; /* a connected node rejoins the quorum only if a process keeps running */
    /* Equal in all processes that share the same elections: 16 hexadecimal digits. Empty until it is known. */
    char id[STORE_ID_BYTES];
};

struct store_options {
    const char *driver;    /* a row of stores.def */
    struct loop **workers; /* the loops, an array that outlives the store */
    unsigned n_workers;
    const struct clock *clock;
    uint64_t seed;       /* 0: from the kernel */
    int64_t max_term_ms; /* lease.max_term */
    bool read_only;      /* the caller only reads, so a store that does not exist yet is not created */
    /* Every change of leader, in order per election, called on the lane of its owner; of a store that others
     * share: what was decided here, until STORE_EVENTS is subscribed. `kind` etc. valid during the call. NULL: not wanted.
     */
    void (*on_event)(void *user, unsigned worker, const struct election_event *event);
    /* The events of this election no longer describe its state: some were missed, or a lease that seemed over continues. Observers
     * must read it again. An empty kind means all elections. Called on lane 0. NULL: not wanted. */
    void (*on_lagged)(void *user, struct str kind, struct str election);
    /* A message from store_publish(), also this process's own, or any other text on the channel. Called on lane 0 after
     * store_subscribe(). NULL: not wanted. */
    void (*on_message)(void *user, struct str text);
    /* The status changed; called on lane 0. NULL: not wanted. */
    void (*on_status)(void *user);
    void *user;
    /* What is the driver's own: the struct of its options.h. Needed during open only. NULL: it has none. */
    const void *own;
    /* A node answered a command: how long it took. `node` and `operation` live as long as the store. On the
     * lane's thread. NULL: not wanted. */
    void (*on_operation)(void *user, unsigned worker, const char *node, const char *operation, bool success,
                         int64_t duration_us);
};

/*
 * A short text besides the elections, which all agents of one name share. It stays until another is written. The caller's
 * memory until `done`, which may be called at once; one at a time, on lane 0.
 */
#define STORE_STANDBY_STATE_BYTES 32
struct standby_state_request {
    const char *name; /* the agents' (EA_NAME) */
    bool write;
    char text[STORE_STANDBY_STATE_BYTES]; /* to write: printable; as it is kept now: empty if nothing is */
    int64_t again_ms;                     /* others may write it: when to look again; 0: nobody does */
    enum err err;                         /* EA_OK, EA_UNAVAILABLE: whether it was written is not known */
    char reason[STORE_REASON_BYTES];
    void (*done)(struct standby_state_request *standby_state);
    void *user;
};

/* What the agent's settings say to this driver alone, as store_options.own wants it. Lives in the arena; its texts are
 * the configuration's. NULL if the driver has nothing of its own, or does not exist. */
void *store_settings(const char *driver, const struct config *config, struct arena *arena);

/* Looks the driver up in stores.def. EA_CONFIG with the list of drivers if there is none of that name. */
enum err store_open(struct store **out, const struct store_options *options,
                    struct error *error) EA_MUST_CHECK;

/* Whether store_open() would take these options, as far as can be said without touching the store. EA_CONFIG. */
enum err store_check(const struct store_options *options, struct error *error) EA_MUST_CHECK;

/* Like store_open(), for a program that links only some drivers. options->driver is ignored. */
enum err store_open_driver(struct store **out, const struct store_ops *ops,
                           const struct store_options *options, struct error *error) EA_MUST_CHECK;

/* On the main thread, after the loops have stopped. Pending requests complete with EA_UNAVAILABLE first. */
void store_close(struct store *store);

const char *store_name(const struct store *store);

/* True if other processes can grant and renew the same leases, so this one may not know every lease deadline. */
bool store_is_shared(const struct store *store);

/* The request timeout in the store's own settings; 0 if it has none. */
int64_t store_operation_timeout_ms(const struct store *store);

void store_submit(struct store *store, unsigned worker, struct election_request *request);

/* Any thread. */
void store_status(struct store *store, struct store_status *out);

/* A sharded store is down if any shard is. True if this election's shard still works; false without shards, or if `election` is
 * empty. On the lane's thread. */
bool store_shard_is_up(struct store *store, unsigned worker, struct str kind, struct str election);

/* Reports, in byte order of the kinds, how many elections have a leader as far as this process knows. Any thread. */
void store_count(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg);

/* Where store_metrics() reports. Members that are NULL are skipped. */
struct store_metrics {
    void (*node)(void *arg, const char *name, int state); /* state: 0 up, 1 recovering, 2 down */
    void *arg;
    uint64_t *numbers; /* indexed by enum metrics_id */
};

/* Reports the state of each node and the store's own counters. Any thread. */
void store_metrics(struct store *store, const struct store_metrics *out);

/* Reads or writes a memo; see struct standby_state_request. */
void store_sync_standby_state(struct store *store, struct standby_state_request *standby_state);

/* Rereads the store's certificate files and logs the result. Any thread. */
void store_reload(struct store *store);

enum store_subscription {
    STORE_MESSAGES = 1, /* on_message receives what any process publishes */
    STORE_EVENTS = 2,   /* on_event receives every leader change and expiry, whichever process caused it */
};

/* Takes effect shortly after the call and cannot be undone. A store may deliver more than `mask` requests. Any thread. */
void store_subscribe(struct store *store, unsigned mask);

/* Sends one line of text to all processes on a shared store, including this one. It can be lost, delayed or duplicated, so
 * safety must not depend on it. */
void store_publish(struct store *store, unsigned worker, struct str kind, struct str election,
                   struct str text);

/*
 * Records that the candidate of this campaign is waiting, so that OP_INFO lists it in every process. Repeat the call every
 * STORE_NOTE_MS. It is best effort, and the request is needed only during the call.
 */
#define STORE_NOTE_MS 10000
void store_note_candidate(struct store *store, unsigned worker, const struct election_request *campaign);

/*
 * Records a candidate's heartbeat and reports the live candidates. The struct is copied, and its strings are needed only during
 * the call. `seen` is called on the lane's thread for each candidate in each server's response. `done` follows, at the latest
 * in store_close(). If the store keeps no heartbeats, only those sent through this process are reported.
 */
void store_heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *heartbeat);
