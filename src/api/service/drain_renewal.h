/*
 * Keeps a drained leader's lease alive with the leader's own term, on a store where one long renewal would lengthen
 * later hold-offs (scheduler/DESIGN.md, H1). A worker owns its renewals, and uses them on its own thread.
 */
#pragma once

#include "api/call/worker.h"

/* Repeats the successful `renewal` until the lease has ended, or lasts until `end`. */
void drain_renewal_begin(struct api_worker *worker, const struct election_request *renewal, struct mono end);

/* At shutdown, extends each lease to the end of its drain in one step. */
void drain_renewal_finish_all(struct api_worker *worker);

/* Call after the store has closed. */
void drain_renewal_free_all(struct api_worker *worker);
