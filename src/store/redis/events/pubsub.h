/*
 * Uses Redis pub/sub for leader changes and for messages between agents. Worker 0 subscribes on a separate
 * connection to each server. In a Redis Cluster any one primary is enough, because the cluster forwards all
 * messages.
 *
 * While subscribing or publishing fails on too many servers, observers read their elections periodically.
 *
 * The store owns the redis_pubsub, which runs on worker 0. Any worker may call pubsub_track_leader() and
 * pubsub_publish().
 */
#pragma once

#include "store/redis/worker/group.h"

#define PUBSUB_WITHOUT "observers poll, and priorities and drains do not work between processes"
#define PUBSUB_FIX     "allow SUBSCRIBE, PUBLISH and the channel PREFIX/events for this user"

struct redis_pubsub *pubsub_new(struct redis_store *store);

/* Closing takes several loop iterations. Call pubsub_free() only once pubsub_is_closed() returns true. */
void pubsub_close(struct redis_pubsub *pubsub);
bool pubsub_is_closed(const struct redis_pubsub *pubsub);
void pubsub_free(struct redis_pubsub *pubsub);

/*
 * Opens or moves each cluster's subscription, so that it is at a server that owns a slot. A server that has left
 * its cluster accepts subscriptions but receives no messages. Does nothing on workers other than 0.
 */
void pubsub_follow_cluster(struct redis_worker *worker);

/* Starts polling if pub/sub keeps failing. Does nothing on workers other than 0. */
void pubsub_check(struct redis_worker *worker);

/* Starts tracking the leader that a completed read returned, so that the expiry of its lease is reported. */
void pubsub_track_leader(struct redis_store *store, const struct election_request *request);

/* Publishes a message on every reachable node of the group. */
void pubsub_publish(struct redis_group *group, struct str text);
