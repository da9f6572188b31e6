/*
 * Words between agents (store.h, say) on Kubernetes: an annotation of one Lease that is no election, and that all agents
 * watch with the others. A Lease of an election would not do: whoever sees it change takes that for a renewal. Lane 0.
 */
#pragma once

#include "kube/lease.h"

#define MESSAGES_LEASE "election-agent--words" /* no election has this name: see name.c */

struct kubernetes;
struct queued_message;

struct message_channel {
    struct kube_lease lease;      /* as it was seen last; version empty: there is none */
    struct queued_message *first; /* to be written, one at a time */
    struct queued_message **end;
    unsigned n;
    unsigned tries; /* of the first */
    bool busy;
    bool needs_read; /* busy: it was changed by others, and is read anew */
    struct kube_lease_call call;
};

void messages_open(struct kubernetes *store);
void messages_close(struct kubernetes *store);

/* store_ops.say, on any lane. */
void messages_publish(struct kubernetes *store, unsigned worker, struct str text);

/* Writes an annotation of a Lease that is no election: into what is known of it, or anew where that has no version. */
void write_annotation(struct kubernetes *store, struct kube_lease_call *call, const struct kube_lease *known,
                      const char *name, const char *annotation, struct str value);

/* The Lease was seen so; `skip_message`: it was there before we were. */
void messages_on_lease(struct kubernetes *store, const struct kube_lease *lease, bool skip_message);
