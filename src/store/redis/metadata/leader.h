/*
 * The leader's metadata. It is stored in the election's meta hash as "TOKEN LEADER\tTEXT", because older agents rewrite the lease keys
 * when they renew. Readers fetch it after the lease, together with the election's options, and cache both by lease.
 */
#pragma once

#include "store/redis/worker/state.h"

/* A renewal can change the metadata, and an administrator the options. Responses lag by at most this much. */
#define LEADER_FRESH_MS 1000

/* Call these directly before and after writing a command that has metadata to the server's connection. */
void leader_metadata_announce(struct redis_server *server, const struct quorum_command *command);
void leader_metadata_store(struct redis_server *server, const struct quorum_command *command);

/* Caches an announcement received over pub/sub. Returns false if `message` is something else. */
bool leader_metadata_receive(struct redis_worker *worker, struct str message);

/* Returns the cached metadata of a lease, or an empty string. Valid until the lane handles its next reply. */
struct str leader_metadata_cached(struct redis_worker *worker, const struct election_event *event);

/* Adds metadata and options to a completed request that names a leader, then calls `done`. The request does not fail if they
 * cannot be read. */
void leader_metadata_fill(struct redis_worker *worker, struct election_request *request, int64_t max_age_ms,
                          void (*done)(struct election_request *request));

void leader_metadata_fini(struct redis_worker *worker);
