/*
 * Everything that the store keeps in Redis besides leases: candidates, history, election options, leader metadata,
 * checkpoints, the standby state and the store ID.
 *
 * Call these functions on the thread of the given worker or group. A request remains the caller's memory, and must
 * stay valid until its `done` callback, which may run before the function returns.
 */
#pragma once

#include "store/redis/metadata/options_cache.h"
#include "store/redis/worker/group.h"

/* --- Candidates (candidates.c) --- */

/*
 * redis_candidates_add() queues a candidate that lost a campaign, so that Redis will list it.
 * redis_candidates_flush() sends the queued candidates to each node in one script call.
 */
void redis_candidates_add(struct redis_group *group, const struct quorum_names *names, int32_t priority);
void redis_candidates_flush(struct redis_group *group);

/* Implements store_heartbeat(). */
void redis_candidates_heartbeat(struct redis_group *group, const struct election_heartbeat *heartbeat);

/*
 * Call this after each renewal. It occasionally extends the expiry of the key that holds the election's
 * history and options.
 */
void redis_meta_refresh_ttl(struct redis_server *server, const struct quorum_command *command);

/* --- Election options (options.c) --- */

/* Sends the request's options to the nodes, unless this worker has done so recently. */
void redis_options_send(struct redis_group *group, const struct election_request *request);

/*
 * These two functions cache the options that a node returned. The first takes parsed options, and the second
 * takes the text from a script's reply.
 */
void redis_options_remember(struct redis_worker *worker, uint64_t hash, const struct stored_options *stored);
void redis_options_on_reply(struct redis_worker *worker, const struct quorum_names *names,
                            const struct resp_value *text);

/* Returns the cached options of an election. They are all 0 if none are cached. */
struct election_options redis_options_cached(const struct redis_worker *worker, struct str kind,
                                             struct str election);

/* --- Leader metadata (leader.c) --- */

/*
 * The maximum age of the cached metadata and options that a response may use. Both can change during a lease.
 */
#define LEADER_FRESH_MS 1000

/*
 * Call these two functions when writing a lease command with metadata to the server's connection. Call
 * leader_metadata_announce() directly before the command, to publish the metadata. Call
 * leader_metadata_store() directly after the command, to store the metadata.
 */
void leader_metadata_announce(struct redis_server *server, const struct quorum_command *command);
void leader_metadata_store(struct redis_server *server, const struct quorum_command *command);

/*
 * Handles a received pub/sub message. If leader_metadata_announce() published the message, caches its
 * metadata and returns true. Otherwise returns false.
 */
bool leader_metadata_receive(struct redis_worker *worker, struct str message);

/* Returns the cached metadata of a lease, or an empty string. It is valid until the worker handles its next reply. */
struct str leader_metadata_cached(struct redis_worker *worker, const struct election_event *event);

/*
 * Adds the leader's metadata and the election's options to a result that has a leader, then calls `done`. If
 * reading them fails, the request keeps its result.
 */
void leader_metadata_fill(struct redis_worker *worker, struct election_request *request, int64_t max_age_ms,
                          void (*done)(struct election_request *request));

void leader_metadata_fini(struct redis_worker *worker);

/* --- History (info.c) --- */

/* Returns the deadline for reading the lease of an OP_INFO request from the quorum. */
struct mono redis_info_lease_deadline(const struct redis_group *group,
                                      const struct election_request *request);

/*
 * Adds history and candidates to an OP_INFO request whose lease has already been read, then calls
 * request->done.
 */
void redis_info_add_history(struct redis_group *group, struct election_request *request);

/*
 * Returns the end of the lock delay that the last expired lease in `info` started. Returns 0 if no delay is
 * in effect. The leases of `candidate` are ignored, because a candidate is exempt from its own lock delay.
 */
struct mono redis_lock_delay_end(const struct redis_worker *worker, const struct election_info *info,
                                 int32_t lock_delay_ms, struct str candidate);

/* --- Checkpoints and option changes (register.c) --- */

/* Executes OP_SET_OPTIONS, OP_SET_CHECKPOINT or OP_GET_CHECKPOINT. */
void redis_register_submit(struct redis_group *group, struct election_request *request);

/* --- Standby state and store ID (standby_state.c, store_id.c) --- */

/* Implements store_sync_standby_state(). */
void redis_standby_state(struct store *store, struct standby_state_request *request);

/* Reports the standby states in the reply to HGETALL of the node key. */
void redis_standby_states_parse(const struct resp_value *fields, standby_state_row *row, void *user);

/* The caller frees the result with mem_free(), after the store's connections have closed. */
struct redis_store_id *redis_store_id_new(struct redis_store *store);

/*
 * These functions start and stop the periodic synchronization of the store ID with the nodes. Call
 * redis_store_id_start() only after worker 0 is open.
 */
void redis_store_id_start(struct redis_store *store);
void redis_store_id_stop(struct redis_store *store);

/* Adds the ID to `status`, or the reason why a read-only store has none. Any thread may call this. */
void redis_store_id_get(struct redis_store *store, struct store_status *status);
