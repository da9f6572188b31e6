/*
 * Converts between a Lease and the record engine's record. Pure logic, usable on any thread. The caller owns
 * the results.
 *
 * The fencing token is stored as leaseTransitions. Data for which the Lease spec has no field is stored in
 * annotations. Other programs preserve annotations when they acquire a Lease, so an annotation that describes
 * one leader includes that leader's fencing token.
 */
#pragma once

#include "kube/lease.h"
#include "store/kubernetes/name.h"

/* The last action and its token: "elected 217003041". */
#define LEASE_LAST_ANNOTATION    "election-agent/last"
#define LEASE_OPTIONS_ANNOTATION "election-agent/options" /* The election options: "2000 5000 0". */
/* The token and the metadata: "217003041 TEXT". */
#define LEASE_METADATA_ANNOTATION   "election-agent/metadata"
#define LEASE_CHECKPOINT_ANNOTATION "election-agent/checkpoint"
#define LEASE_TOKEN_MAX             INT32_MAX /* leaseTransitions is an int32. */

extern const struct cas_format lease_format;

/* Release `out` with cas_record_fini(). */
void lease_to_record(const struct kube_lease *lease, struct cas_record *out);

/* Release `out` with kube_lease_fini(). */
void lease_from_record(const struct cas_record *record, const struct election_id *id, const char *ns,
                       struct kube_lease *out);
