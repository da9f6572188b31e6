/*
 * Conversion between a Lease and the engine's record. Pure logic.
 *
 * The fencing token is leaseTransitions. Everything else that the Lease spec lacks is an annotation. Other programs preserve
 * annotations when they take a Lease, so those that describe one leader include its token.
 */
#pragma once

#include "kube/lease.h"
#include "store/kubernetes/name.h"

#define LEASE_LAST_ANNOTATION       "election-agent/last"     /* "elected 217003041" */
#define LEASE_OPTIONS_ANNOTATION    "election-agent/options"  /* "2000 5000 0" */
#define LEASE_METADATA_ANNOTATION   "election-agent/metadata" /* "217003041 TEXT" */
#define LEASE_CHECKPOINT_ANNOTATION "election-agent/checkpoint"
#define LEASE_TOKEN_MAX             INT32_MAX /* leaseTransitions is an int32 */

extern const struct cas_format lease_format;

/* Release `out` with cas_record_fini(). */
void lease_to_record(const struct kube_lease *lease, struct cas_record *out);

/* Release `out` with kube_lease_fini(). */
void lease_from_record(const struct cas_record *record, const struct election_id *id, const char *ns,
                       struct kube_lease *out);
