/*
 * The Kubernetes store: the record engine (store/record/DESIGN.md) on Lease objects. Everything here runs on lane 0.
 *
 *   kubernetes.c    opening and closing
 *   backend.c       reads, writes and the watch
 *   lease_record.c  conversion between Leases and records
 *   name.c          Lease names
 *   status.c         permissions, reachability and the store's status
 *   messages.c         messages between agents
 *   candidates.c    messages that list an agent's waiting candidates
 *   standby_state.c          the state shared by agents of one name, and the store ID
 */
#pragma once

#include "base/mem.h"
#include "store/kubernetes/messages.h"
#include "store/record/backend.h"

/* Leases are never deleted, so no new election is accepted beyond this number. */
#define LEASES_MAX CAS_ELECTIONS_MAX

struct kubernetes;

/* See status.c. */
struct permission_check {
    struct kube_lease_call call;
    struct loop_timer retry_timer;
    bool passed;
    bool is_recheck;                               /* since it was passed */
    char failure[sizeof((struct error *)0)->text]; /* what only people can mend; empty: nothing yet */
};

/* See status.c. */
struct reachability_probe {
    struct kube_lease_call call;
    struct loop_timer timer;
    _Atomic bool wanted;      /* a stream depends on the watch */
    struct mono last_contact; /* the last sign that the API server is reachable, on the system clock */
    struct error error;       /* why it is unreachable; EA_OK: it is not */
};

/* See standby_state.c. */
struct standby_lease {
    struct kube_lease lease;               /* as it was seen last; version empty: there is none */
    struct standby_state_request *request; /* NULL: nobody asks */
    struct mono deadline;
    bool listed;     /* the list that arrives has it */
    bool needs_read; /* it is read anew before anything else */
    bool busy;
    bool creating;              /* the call creates the Lease for the sake of the store ID */
    struct mono next_create_at; /* the next attempt at that */
    struct kube_lease_call call;
};

struct kubernetes {
    struct cas_store cas;
    struct kube *kube;
    char *ns;

    struct permission_check check;
    struct reachability_probe probe;
    struct message_channel messages;
    struct standby_lease standby_state;
    struct buf candidates; /* the next message of candidates.c */
    struct loop_timer candidates_timer;
    uint64_t sender; /* random; identifies this agent's own messages of candidates.c */
    struct kube_lease_watch *watch;
    enum store_state watch_state; /* of the watch alone */
    bool rolled_back; /* a restore of etcd was logged, and the Leases have not been listed since */
};

static inline struct kubernetes *kubernetes_of(struct cas_store *store)
{
    return CONTAINER_OF(store, struct kubernetes, cas);
}

/* --- backend.c --- */

extern const struct cas_backend kubernetes_cas_backend;

/* Starts the watch that feeds the engine's cache. */
void lease_feed_open(struct kubernetes *store);

/* --- candidates.c --- */

void candidates_share(struct cas_store *cas, const struct cas_candidate *candidate);
/* Returns false if the text is another kind of message. */
bool candidates_receive(struct kubernetes *store, struct str text);
void candidates_close(struct kubernetes *store);

/* --- standby_state.c --- */

#define STANDBY_STATE_LEASE "election-agent--status" /* no election has this name: see name.c */

void standby_state_submit(struct kubernetes *store,
                          struct standby_state_request *request); /* store_ops.memo */
void standby_state_close(struct kubernetes *store);
/* The Lease was seen so, or was deleted. */
void standby_state_on_lease(struct kubernetes *store, const struct kube_lease *lease);
void standby_state_on_deleted(struct kubernetes *store, const struct kube_lease *lease);
void standby_state_on_list(struct kubernetes *store, bool begins); /* a list of all Leases; or it has ended */

/* --- status.c --- */

/* Asks at once, and again until it is passed; close ends that. */
void status_open(struct kubernetes *store);
/* A call failed. */
void status_recheck(struct kubernetes *store);
void status_close(struct kubernetes *store);
/* Derives the status from the watch, the check and the probe. */
void status_report(struct kubernetes *store);
