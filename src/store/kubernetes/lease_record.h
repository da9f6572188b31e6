/*
 * Converts between a Lease and struct cas_record, the form in which store/record handles an election. Pure
 * logic, usable on any thread. The caller owns the results.
 *
 * The fencing token is stored as leaseTransitions. Data for which the Lease spec has no field is stored in
 * annotations. Other programs leave annotations unchanged when they acquire a Lease. An annotation about one
 * leader therefore includes that leader's fencing token, and is ignored once the token has changed.
 */
#pragma once

#include "kube/lease.h"
#include "store/kubernetes/name.h"

/* The annotation with the last leader change and its fencing token, such as "elected 217003041". */
#define LEASE_LAST_ANNOTATION "election-agent/last"
/* fail_back_delay, min_tenure and lock_delay in milliseconds, such as "2000 5000 0". */
#define LEASE_OPTIONS_ANNOTATION "election-agent/options"
/* The annotation with the leader's fencing token and metadata, such as "217003041 TEXT". */
#define LEASE_METADATA_ANNOTATION   "election-agent/metadata"
#define LEASE_CHECKPOINT_ANNOTATION "election-agent/checkpoint"
/* The annotation with the fencing token and the position of its checkpoint writes (core/write_order.h). */
#define LEASE_POSITION_ANNOTATION "election-agent/position"
#define LEASE_TOKEN_MAX           INT32_MAX /* The token is stored in leaseTransitions, an int32. */

extern const struct cas_format lease_format;

/* Release `out` with cas_record_fini(). */
void lease_to_record(const struct kube_lease *lease, struct cas_record *out);

/* Release `out` with kube_lease_fini(). */
void lease_from_record(const struct cas_record *record, const struct election_id *id, const char *ns,
                       struct kube_lease *out);
