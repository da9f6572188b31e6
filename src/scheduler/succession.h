/*
 * The leader's side of the scheduler: finds the candidate that should replace a leader, by priority or by handover, and passes
 * the lease to it once the leader has stopped. Call these functions on the lane of their first argument.
 */
#pragma once

#include "scheduler/waiter.h"

struct succession_challenger {
    struct seniority seniority;
    bool is_handover;  /* the target of a handover; priority does not apply */
    bool is_confirmed; /* known to be waiting now; otherwise call succession_poll() */
    int32_t drain_ms;
};

/* --- Leaders with a stream --- */

/* Registers an IDLE waiter as the holder of a lease. It receives notices until succession_end(). */
void succession_lead(struct waiter *waiter, uint64_t token);
void succession_end(struct waiter *waiter);
/* Notifies older streams of this lease, at any agent, that the client has moved here. */
void succession_resume(struct waiter *waiter, uint64_t token);
/* Whether the client has sent a renewal or campaign of its own to this agent during this lease. */
bool succession_client_renewed(struct waiter *waiter);

bool succession_find_challenger(struct waiter *waiter, struct succession_challenger *out);
/* Asks other agents to report their rivals again. */
void succession_poll(struct waiter *waiter);
/* The leader was asked to stop by that time: see scheduler_allow(). */
void succession_drain(struct waiter *waiter, struct mono deadline);
/* The agent is shutting down: any waiter at another agent becomes a rival. */
void succession_shutdown(struct waiter *waiter);
/* Offers the lease to the rival, provided that it still has `version` (if set). WAITER_LEASE_CHANGED follows on success. With
 * `is_retry`, a handover takes it on behalf of a target that is not waiting anywhere. False: there is no rival. */
bool succession_pass(struct waiter *waiter, bool is_retry, struct lease_version version);

/* --- Leaders without a stream --- */

/* After a successful renewal: the waiting candidate that now preempts a leader with request->priority, or empty. The name is
 * allocated in request->arena. */
struct str succession_find_successor(struct scheduler_worker *worker, const struct election_request *request,
                                     const struct election_options *options);
/* After a successful handover: lets the target claim the lease, wherever it waits. */
void succession_handed_over(struct scheduler_worker *worker, const struct election_request *request);
