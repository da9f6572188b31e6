/*
 * The Kubernetes store: the record engine (store/record/DESIGN.md) on Lease objects. struct kubernetes owns
 * all state. Everything runs on worker 0 unless stated otherwise.
 *
 *   kubernetes.c     settings, opening and closing
 *   backend.c        reads, writes and the watch
 *   lease_record.c   conversion between Leases and records
 *   name.c           Lease names
 *   scan.c           the list of all Leases that an export waits for
 *   status.c         permissions, reachability and the store's status
 *   messages.c       messages between agents
 *   candidates.c     messages that list an agent's waiting candidates
 *   standby_state.c  the standby state of agents, and the store ID
 */
#pragma once

#include "base/mem.h"
#include "base/queue.h"
#include "kube/lease.h"
#include "store/record/backend.h"

struct kubernetes;

/* A dry run that verifies that Leases can be created in the namespace. See status.c. */
struct permission_check {
    struct kube_lease_call call;
    struct loop_timer retry_timer;
    struct mono next_recheck_at; /* Limits the rate of checks while they pass and other requests fail. */
    bool passed;
    bool was_denied; /* True if the check has failed in a way that needs an operator, and not passed since. */
    bool is_recheck; /* True if the check passed earlier and is being repeated because a request failed. */
    char failure[sizeof((struct error *)0)->text]; /* The last reported error, or empty. */
};

/*
 * The state of a periodic read that detects an unreachable API server while the watch delivers no events. See
 * status.c.
 */
struct reachability_probe {
    struct kube_lease_call call;
    struct loop_timer timer;
    /* True once store_subscribe() has been called, which enables the probe. Set from any thread. */
    _Atomic bool wanted;
    /* When the last watch event or successful probe arrived, on the system clock. */
    struct mono last_contact;
    struct error error; /* Why the API server is unreachable. EA_OK while it is reachable. */
};

/* The Lease that carries messages between agents. See messages.c. */
struct message_channel {
    struct kube_lease lease; /* The last known copy. Its version is empty if the Lease does not exist. */
    QUEUE(struct queued_message) queue; /* Outgoing messages, which are written one at a time. */
    unsigned n;
    unsigned tries; /* The number of requests made for the message at the head of the queue. */
    bool busy;
    bool needs_read; /* True after a write conflict, when the Lease must be read before the next write. */
    struct kube_lease_call call;
};

/* The Lease that stores the agents' standby state. See standby_state.c. */
struct standby_lease {
    struct kube_lease lease; /* The last known copy. Its version is empty if the Lease does not exist. */
    struct standby_state_request *request; /* The request in progress, or NULL. */
    struct mono deadline;
    bool listed;     /* True if this Lease has been seen since the watch last began to list all Leases. */
    bool needs_read; /* True if the copy may be stale and must be read before the next write. */
    bool busy;
    /*
     * True while `call` creates the Lease without any state. The Lease must exist even then, because the
     * store ID is derived from its UID.
     */
    bool creating;
    struct mono next_create_at; /* The earliest time for another attempt to create the Lease. */
    struct kube_lease_call call;
};

/* The list that compares the cache with the API server. See scan.c. */
struct lease_scan {
    struct kube_list list;
    struct buf path; /* Empty unless the list is in progress. */
    struct mono began;
    struct error error; /* Why the last list failed. EA_OK after a success. */
};

struct kubernetes {
    struct cas_store cas;
    struct kube *kube;
    char *ns;

    struct permission_check check;
    struct reachability_probe probe;
    struct lease_scan scan;
    struct message_channel messages;
    struct standby_lease standby_state;
    /* The message being assembled for the other agents, which lists this agent's waiting candidates. */
    struct buf candidates;
    struct loop_timer candidates_timer;
    uint64_t sender; /* A random ID by which the agent recognizes its own candidate messages. */
    struct kube_lease_watch *watch;
    enum store_state watch_state; /* The state of the watch, which is one input to the store's status. */
    unsigned rejected_updates;    /* Consecutive updates of any election's Lease that were rejected. */
    bool is_over_quota; /* True if a ResourceQuota has rejected a new Lease, and none was created since. */
    bool rolled_back;   /* True if an etcd restore was detected and the Leases have not been listed since. */
};

static inline struct kubernetes *kubernetes_of(struct cas_store *store)
{
    return CONTAINER_OF(store, struct kubernetes, cas);
}

/* --- backend.c --- */

extern const struct cas_backend kubernetes_cas_backend;

/* Starts the watch on the namespace's Leases, which keeps the cache in store->cas current. */
void lease_feed_open(struct kubernetes *store);

/* --- scan.c --- */

/* Implements cas_backend.poll. */
const char *lease_scan_poll(struct cas_store *cas);
void lease_scan_cancel(struct kubernetes *store);

/* --- messages.c --- */

#define MESSAGES_LEASE "election-agent--words" /* No election can map to this name. See name.h. */

void messages_close(struct kubernetes *store);

/* Queues a copy of a message for the other agents. Delivery is best effort. Any thread can call this. */
void messages_publish(struct kubernetes *store, unsigned worker, struct str text);

/*
 * Writes an annotation to the Lease `name`, which is MESSAGES_LEASE or STANDBY_STATE_LEASE. `known` is the
 * last known copy of that Lease. If it has no version, the Lease is created instead of updated.
 */
void write_annotation(struct kubernetes *store, struct kube_lease_call *call, const struct kube_lease *known,
                      const char *name, const char *annotation, struct str value);

/*
 * Caches a new version of MESSAGES_LEASE, and delivers the message in it. Set skip_message if the message may
 * have been sent long ago. The Lease is then only cached.
 */
void messages_on_lease(struct kubernetes *store, const struct kube_lease *lease, bool skip_message);

/* --- candidates.c --- */

void candidates_share(struct cas_store *cas, const struct cas_candidate *candidate);
/*
 * Handles a message that lists another agent's waiting candidates. Returns false if `text` is another type of
 * message.
 */
bool candidates_receive(struct kubernetes *store, struct str text);
void candidates_close(struct kubernetes *store);

/* --- standby_state.c --- */

#define STANDBY_STATE_LEASE "election-agent--status" /* No election can map to this name. See name.h. */

/* Implements store_ops.standby_state. */
void standby_state_submit(struct kubernetes *store, struct standby_state_request *request);
void standby_state_close(struct kubernetes *store);
/* These functions handle watch events for STANDBY_STATE_LEASE. */
void standby_state_on_lease(struct kubernetes *store, const struct kube_lease *lease);
void standby_state_on_deleted(struct kubernetes *store, const struct kube_lease *lease);
/* Called when a full list of Leases begins and when it ends. */
void standby_state_on_list(struct kubernetes *store, bool begins);

/* --- status.c --- */

/*
 * Starts the reachability probe and the check for permission to create Leases. The check is retried until it
 * passes.
 */
void status_open(struct kubernetes *store);
/* Repeats the permission check after a failed call. */
void status_recheck(struct kubernetes *store);
/* Logs when the result of a call shows that the Lease quota has become full, or no longer is. */
void status_log_quota(struct kubernetes *store, const struct kube_lease_call *call);
void status_close(struct kubernetes *store);
/* Updates the store's status from the state of the watch, the permission check and the reachability probe. */
void status_report(struct kubernetes *store);
