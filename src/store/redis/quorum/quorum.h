/*
 * The Redis quorum protocol, as pure logic without sockets or clocks. The caller passes in requests, Redis
 * replies and the time. The quorum emits commands (command.h) and completes the requests. DESIGN.md explains
 * the protocol and its invariants.
 *
 * One `struct quorum` serves one worker thread and one set of nodes that decide together. That covers all
 * elections in single mode, one shard in sharding mode, or one hash slot in cluster mode, where a node is
 * that slot of one cluster. Only that worker thread may call it. Each worker acts as a separate agent, with
 * its own ID, hybrid clock and view of the nodes. State that agents must agree on is stored on the nodes.
 *
 * The caller owns the requests, and the quorum owns the commands. Calls take the current time, which must
 * never decrease. Call quorum_timer() at the time that quorum_next_timer() returns; earlier calls are harmless.
 *
 * hooks.send must only queue the command, and must not call back into the quorum. A request's `done` callback
 * runs at the end of the quorum call that completed it, and may submit new requests.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "core/event.h"
#include "core/request.h"
#include "store/redis/quorum/command.h"

#define QUORUM_NODES_MAX 15

struct quorum;

struct quorum_now {
    struct mono mono;
    struct wall wall;
};

/*
 * The states of a node:
 *
 *   down        not connected
 *   checking    connected; its marker is being read to find out whether it has lost data
 *   ready       its data is intact, and it is part of the quorum
 *   recovering  it may have lost data, so it counts only for leases that it still holds (recovery.c)
 *   unfit       a replica, or a server that can evict any key; treated as down
 *
 * A new connection leads to checking or unfit, and checking leads to ready or recovering. A recovering node
 * becomes ready once its leases are restored. Any sign of data loss leads back to checking.
 */
enum quorum_node_state {
    QUORUM_NODE_DOWN,
    QUORUM_NODE_CHECKING,
    QUORUM_NODE_RECOVERING,
    QUORUM_NODE_READY,
    QUORUM_NODE_UNFIT,
    QUORUM_NODE_STATE_COUNT
};

const char *quorum_node_state_name(enum quorum_node_state state);
/* The reason that hooks.node receives when one of several nodes starts recovering. */
extern const char quorum_reason_recovering[];

/* Facts about a server, which the connection layer collects with HELLO and INFO when it connects. */
struct quorum_hello {
    char run_id[QUORUM_ID_BYTES];
    char replication_id[QUORUM_ID_BYTES];
    bool master;
    bool evicts; /* maxmemory is set, and the policy can evict any key, including the marker */
    /* the policy evicts only keys with an expiry; the Lua scripts detect such evictions */
    bool evicts_volatile;
    /*
     * True if the server was never promoted from a replica (master_replid2 is zero). On such a server, a new
     * replication ID does not indicate data loss. Redis also generates a new ID when the first replica or
     * backup connects, and some time after the last one disconnects.
     */
    bool never_promoted;
    /* When the connection to the server became ready, which can be before this quorum was created. */
    struct mono since;
};

/* Returns a static message that explains why this server cannot be used as a node, or NULL if it can. */
const char *quorum_hello_unfit(const struct quorum_hello *hello, bool allow_eviction);

/*
 * Returns how long an election with this term must still wait for the hold-off. `node_ms` is the current time
 * on the node's clock.
 */
int64_t quorum_holdoff_left_ms(const struct quorum_holdoff *holdoff, int64_t term_ms, int64_t node_ms);

/* One node's part in an operation that failed. */
struct quorum_node_report {
    const char *reply;      /* a static description of the node's last reply, or NULL if there was none */
    const char *error_code; /* the code of an error reply, or NULL */
    enum quorum_node_state state;
    bool is_pending; /* a command is still waiting for its reply */
    char holder;     /* in a read, a letter that stands for the lease's holder, and otherwise 0 */
};

struct quorum_copy {
    uint64_t nonce;   /* changes if the node loses data again */
    uint32_t sources; /* a bit mask of the nodes to copy from */
    bool has_evicted; /* the node is full, so copying keys that it can evict would restart its recovery */
};

/* A decision of recovery. Its strings are static. */
struct quorum_decision {
    const struct quorum_names *names; /* the election that it concerns, or NULL if it concerns `node` */
    unsigned node;
    const char *action;
    const char *reason;
};

/* A lease about which the nodes disagree. */
struct quorum_dispute {
    const struct quorum_names *names; /* `candidate` is the holder of the highest grant */
    int64_t left_ms;
    bool is_blocked; /* true if a block has replaced the lease (I29), and false if a node waits for it */
};

struct quorum_hooks {
    void (*send)(void *arg, struct quorum_command *command);
    /*
     * Optional. Reports a leader change that this agent made and a majority accepted. The event's strings are
     * valid only during the call.
     */
    void (*event)(void *arg, const struct election_event *event);
    /*
     * Optional. Reports a candidate whose campaign lost, so that it can be listed. `names` is valid only
     * during the call.
     */
    void (*lost)(void *arg, const struct quorum_names *names, int32_t priority);
    /* Optional. Reports a change of a node's state. `reason` is printable, and valid only during the call. */
    void (*node)(void *arg, unsigned node, enum quorum_node_state state, const char *reason);
    /*
     * Optional. Reports, once, a hold-off that rejects a request although this quorum has not reported the
     * node as recovering. `start_ms` identifies the data loss, and `reason` is static.
     */
    void (*holdoff)(void *arg, int64_t start_ms, int64_t wait_ms, const char *reason);
    /*
     * Optional. Returns the error message for requests that fail while there is no quorum, or NULL to keep
     * the default.
     */
    const char *(*explain)(void *arg);
    /*
     * Optional. Reports a request that fails because the nodes reached no decision. `nodes` has one element per
     * node. The hook may replace request->reason with a text that lives as long as the request.
     */
    void (*failed)(void *arg, struct election_request *request, const struct quorum_node_report *nodes);
    /*
     * Optional. Copies everything besides leases to a recovering node. It is called repeatedly, and the node
     * rejoins once it returns true. The hook must not call back into the quorum.
     */
    bool (*copy_data)(void *arg, unsigned node, const struct quorum_copy *copy);
    /* Optional. Both serve the log, and their arguments are valid only during the call. */
    void (*decided)(void *arg, const struct quorum_decision *decision);
    void (*disputed)(void *arg, const struct quorum_dispute *dispute);
    void *arg;
};

struct quorum_options {
    unsigned nodes;               /* 1 to QUORUM_NODES_MAX */
    uint64_t agent;               /* a nonzero random ID, new for each worker thread and process start */
    uint64_t seed;                /* seeds the retry delays, nonces and hashes */
    int64_t operation_timeout_ms; /* redis.operation_timeout */
    int64_t max_term_ms;          /* lease.max_term */
    int64_t holdoff_ms;           /* store.holdoff */
    bool allow_eviction;          /* redis.allow_eviction */
    bool
        has_foreign_agents; /* true if another implementation uses the same lease keys, without writing tokens */
    /* the maximum number of leases that the agent remembers; 0 selects about a million */
    unsigned known_leases_max;
    /* the maximum number of failed operations kept to retry their rollback; 0 selects 65,536 */
    unsigned undos_max;
    struct quorum_hooks hooks;
};

struct quorum *quorum_new(const struct quorum_options *options, struct quorum_now now);

/*
 * Frees the quorum without calling any hook or callback. Operations in progress are abandoned, as in a crash.
 */
void quorum_free(struct quorum *quorum);

/*
 * Fails all pending and future requests with EA_UNAVAILABLE. Commands that undo partial writes are still
 * sent.
 */
void quorum_stop(struct quorum *quorum, struct quorum_now now);

/* Returns true if no request, undo or command is outstanding. */
bool quorum_idle(const struct quorum *quorum);

/*
 * Starts an OP_CAMPAIGN, OP_RENEW, OP_RESIGN, OP_HANDOVER, OP_GET or OP_INFO request. The caller must have
 * validated its arguments. OP_INFO is an OP_GET that also reports the exact expiry.
 *
 * The quorum calls `done` by request->deadline or after one operation timeout, whichever comes first. Until
 * then, it uses the request's `next`, `decided` and `scratch` fields.
 */
void quorum_submit(struct quorum *quorum, struct quorum_now now, struct election_request *request);

/*
 * Delivers the reply to a command. The caller must not use the command afterward. `now` must have been read
 * after the reply was received, because it is the upper bound for when the node executed the command.
 */
void quorum_reply(struct quorum *quorum, struct quorum_now now, struct quorum_command *command,
                  const struct quorum_reply *reply);

/*
 * Reports that a node's connection is ready for commands. The caller must have authenticated, selected the
 * database, and tried to close the previous connection on the server (CLIENT KILL).
 */
void quorum_node_up(struct quorum *quorum, struct quorum_now now, unsigned index,
                    const struct quorum_hello *hello);

/*
 * Reports that the node's cluster slot has moved to another server. Commands in flight stay in flight, and
 * the caller may run them on the new server. Both servers must be connected and pass quorum_hello_unfit().
 * The slot's data may not have moved with it, so the node is checked as after a reconnect.
 */
void quorum_node_moved(struct quorum *quorum, struct quorum_now now, unsigned index,
                       const struct quorum_hello *hello);

/*
 * Reports a new replication ID for a server that is still connected, was never promoted and has lost no data.
 */
void quorum_node_update_replication_id(struct quorum *quorum, struct quorum_now now, unsigned index,
                                       const struct quorum_hello *hello);

/*
 * Reports that a node's connection has closed. The caller must first complete all its commands with
 * quorum_reply().
 */
void quorum_node_down(struct quorum *quorum, struct quorum_now now, unsigned index);

/*
 * Tells the quorum whether a majority of nodes currently rejects writes. While `rejecting` is true, campaigns
 * fail without retrying, and hooks.explain supplies the error message.
 */
void quorum_set_rejecting(struct quorum *quorum, bool rejecting);

/*
 * Tells the quorum that a majority of nodes has just redirected commands because the slot is being migrated.
 * For one operation timeout, hooks.explain supplies the error message of requests that fail.
 */
void quorum_note_migration(struct quorum *quorum, struct mono now);

/*
 * Returns the deadline of the lease with this token, as last granted or renewed through this quorum. Returns
 * 0 if the lease is unknown or has expired. This does not contact Redis.
 */
struct mono quorum_lease_deadline(const struct quorum *quorum, struct str kind, struct str election,
                                  uint64_t token);

void quorum_timer(struct quorum *quorum, struct quorum_now now);
struct mono quorum_next_timer(const struct quorum *quorum); /* returns MONO_NEVER if no timer is running */

/* --- Status and metrics --- */

struct quorum_status {
    unsigned nodes;
    unsigned ready;
    unsigned recovering;
    unsigned quorum; /* the number of nodes that form a majority */
    /* true while a single-node deployment is in a hold-off: it renews leases but grants none */
    bool holding_off;
    bool memory_was_lost; /* true if a majority of nodes has ever lost data at the same time */
    uint64_t attempts;    /* operations in progress, including failed ones that are still rolling back */
    uint64_t undos;       /* failed operations whose rollback is not confirmed yet */
    uint64_t retries;     /* total campaign retries after a split vote */
    uint64_t claims_low;  /* total claims and handovers that were repeated with a higher token */
    uint64_t repairs;     /* total REPAIR commands sent */
    int64_t wait_ms;      /* estimated time until all recovering nodes rejoin; 0 if none is, or if unknown */
    uint64_t under_replicated; /* the number of this agent's leases that at least one node may lack */
};

void quorum_status(const struct quorum *quorum, struct quorum_status *out);
enum quorum_node_state quorum_node_state(const struct quorum *quorum, unsigned node);
