/*
 * Keeps a drained leader's lease alive with the leader's own term, on a store where one long renewal would lengthen
 * later hold-offs (scheduler/DESIGN.md, H1). A worker owns its renewals, and uses them on its own thread.
 */
#pragma once

#include "api/call/worker.h"

/*
 * Turns a renewal that a drain rejects into the one that extends the lease for that drain. Returns how long the lease
 * must last, or 0 if nothing is to be submitted. If the renewal succeeds, call drain_renewal_extended().
 */
int32_t drain_renewal_prepare(const struct api_worker *worker, struct election_request *renewal,
                              bool is_from_client, struct mono now);
void drain_renewal_extended(struct api_worker *worker, struct election_request *renewal, int32_t drain_ms);

/* At shutdown, extends each lease to the end of its drain in one step. */
void drain_renewal_finish_all(struct api_worker *worker);

/* Call after the store has closed. */
void drain_renewal_free_all(struct api_worker *worker);
