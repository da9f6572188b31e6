/*
 * Tracks the state of each server for logs, metrics and the store's status. Every worker has its own connections,
 * so the state is shared under the store's lock, and only the first worker that sees a change logs it.
 *
 * The state lives in struct redis_store. Call these functions on the thread of the worker that saw the change.
 */
#pragma once

#include "store/redis/worker/group.h"

/*
 * Records a server's state, and logs it if it has changed. The three functions differ only in how the caller
 * identifies the server. `node` is an index into redis.urls. `position` is the server's shard number in
 * sharding mode, and otherwise 0.
 */
void health_report_address(struct redis_store *store, unsigned node, unsigned position,
                           const struct redis_conn *conn, enum quorum_node_state state, const char *reason);
void health_report_server(struct redis_server *server, enum quorum_node_state state, const char *reason);
void health_report_member(struct redis_group *group, unsigned node, enum quorum_node_state state,
                          const char *reason);

/* While `is_incomplete` is set, the cluster of `server` is not reported as ready. */
void health_set_incomplete(struct redis_server *server, bool is_incomplete);

/* Logs a hold-off on a node that is ready. Groups that report the same `start_ms` share one message. */
void health_report_holdoff(struct redis_group *group, int64_t start_ms, int64_t wait_ms, const char *reason);

/*
 * Records that a server rejects a command, or that it accepts the command again if `failure` is NULL.
 * `message` is the server's error text, and may be empty.
 */
void health_report_rejection(struct redis_store *store, unsigned node, unsigned position,
                             const struct redis_conn *conn, const char *command_name,
                             const struct redis_error *failure, const char *message);
void health_report_server_rejection(struct redis_server *server, const char *command_name,
                                    const struct redis_error *failure, const char *message);

/* Records whether the server failed its latest write test (write_probe.c). */
void health_set_rejects_writes(struct redis_server *server, bool rejects_writes);

/* Recomputes whether the worker has a quorum, and notifies the store's user if the overall status changes. */
void health_update_worker(struct redis_worker *worker);

/* Schedules the on_status callback of the store's user. */
void health_post_status(struct redis_store *store);

/* Sets redis_store.is_empty, and notifies the store's user of a change. Runs on worker 0. */
void health_set_empty(struct redis_store *store, bool is_empty);

/* Returns true if the worker's reads find nothing, without being sent to Redis. */
static inline bool health_appears_empty(const struct redis_worker *worker)
{
    return !worker->was_up && worker->store->is_empty;
}

/* Describes the nodes that are not ready, or returns NULL if all are. The text is valid for this loop iteration. */
const char *health_explain(struct redis_worker *worker);

/* Like health_explain(), for one group. The text is valid until the next call or the end of the loop iteration. */
const char *health_explain_group(const struct redis_group *group);

/* The way out of a wait for a missing node, for the store's status and `electctl doctor`. */
#define HEALTH_MISSING_NODE_ADVICE                                                                           \
    "restore it, or if it is gone for good, start an empty server at its address, which loses any lease or " \
    "checkpoint that only it had (runbook \"Replace a lost Redis server\")"

/* Returns the estimated time until the recovering nodes rejoin, or 0 if it is unknown. Any thread may call it. */
uint64_t health_recovery_left_s(const struct redis_store *store);

/* Returns the status of the whole store. Any thread may call it. */
void health_status(struct redis_store *store, struct store_status *out);

/*
 * The handler for redis_store.status_message. It runs on worker 0 and calls the store's on_status callback.
 */
void health_on_status_message(struct loop *loop, struct loop_message *message);
