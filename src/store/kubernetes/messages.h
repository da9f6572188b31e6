/*
 * Messages between agents (store_ops.peers). Each message overwrites an annotation on a reserved Lease, and
 * the other agents receive it through their watch. An election's Lease cannot carry messages, because other
 * candidates would take the change for a renewal.
 */
#pragma once

#include "base/queue.h"
#include "kube/lease.h"

#define MESSAGES_LEASE "election-agent--words" /* No election can map to this name. See name.h. */

struct kubernetes;
struct queued_message;

struct message_channel {
    struct kube_lease lease; /* The last known copy. Its version is empty if the Lease does not exist. */
    QUEUE(struct queued_message) queue; /* Outgoing messages, which are written one at a time. */
    unsigned n;
    unsigned tries; /* Requests made for the first message. */
    bool busy;
    bool needs_read; /* A write conflicted, so the next call reads the Lease. */
    struct kube_lease_call call;
};

void messages_close(struct kubernetes *store);

/* Queues a copy of the message. Delivery is best effort. Any thread can call this. */
void messages_publish(struct kubernetes *store, unsigned worker, struct str text);

/*
 * Sets an annotation on a reserved Lease. Updates `known` if it has a version, and creates the Lease
 * otherwise.
 */
void write_annotation(struct kubernetes *store, struct kube_lease_call *call, const struct kube_lease *known,
                      const char *name, const char *annotation, struct str value);

/*
 * Records a new version of MESSAGES_LEASE and delivers its message. skip_message suppresses the delivery of a
 * message that may be old.
 */
void messages_on_lease(struct kubernetes *store, const struct kube_lease *lease, bool skip_message);
