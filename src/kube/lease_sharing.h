/*
 * Makes a Lease safe to share with client-go. The caller owns the Lease. Pure logic, for any thread.
 *
 * The stored leaseDurationSeconds includes a safety margin of one second. client-go compares renewTime in
 * whole seconds, so it can miss a renewal and consider the Lease expired up to a second early. Each write
 * records in an annotation that the margin was added, so that a read can subtract it again.
 *
 * With ReleaseOnCancel, a client-go process that has lost its lease can clear the spec of its successor's. It
 * preserves annotations, so our writes keep a copy of the spec there. A read restores the spec from that copy.
 * The successor then keeps its lease, and its next renewal repairs the stored Lease.
 */
#pragma once

#include "kube/lease.h"

/*
 * Records the holder in an annotation. Call it after filling in the spec, and only for a lease that an agent
 * or a sidecar has granted. client-go must remain able to release its own.
 */
void kube_lease_protect_holder(struct kube_lease *lease);

/* kube_lease_decode() calls this function on its result. */
void kube_lease_adjust_after_read(struct kube_lease *lease);
/* kube_lease_encode() calls this function on a copy of its argument. */
void kube_lease_adjust_before_write(struct kube_lease *lease);
