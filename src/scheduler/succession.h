/*
 * The leader's side of the scheduler. Finds the challenger, which is the candidate that should replace a
 * leader by priority or by handover, and passes the lease to it once the leader has stopped.
 *
 * The caller owns the waiters and requests. Call each function on the worker thread of its first argument.
 */
#pragma once

#include "scheduler/waiter.h"

struct succession_challenger {
    struct seniority seniority;
    bool is_handover; /* True if the challenger is a handover's target, so priorities do not apply. */
    /*
     * True if the challenger is known to be still waiting. If not, call succession_poll() before asking the
     * leader to step down.
     */
    bool is_confirmed;
    int32_t drain_ms;
};

/* --- Leaders with a Hold stream --- */

/* Registers an IDLE waiter as the holder of a lease. It receives notices until succession_end(). */
void succession_lead(struct waiter *waiter, uint64_t token);
void succession_end(struct waiter *waiter);
/* Notifies the older streams of this lease, at any agent, that the client has moved to this stream. */
void succession_resume(struct waiter *waiter, uint64_t token);
/* Returns whether the client has sent a renewal or campaign of its own to this agent during this lease. */
bool succession_client_renewed(struct waiter *waiter);

bool succession_find_challenger(struct waiter *waiter, struct succession_challenger *out);
/* Asks other agents to confirm that their candidates still want to replace this leader. */
void succession_poll(struct waiter *waiter);
/*
 * Records that the leader was asked to stop by `deadline`. scheduler_allow() then keeps renewals that the
 * client sends outside its Hold stream from moving the lease deadline past that time.
 */
void succession_drain(struct waiter *waiter, struct mono deadline);
/*
 * Call when the agent shuts down. Any candidate that waits at another agent may then replace this leader,
 * regardless of priority.
 */
void succession_shutdown(struct waiter *waiter);
/*
 * Offers the waiter's lease to the candidate that should replace it, and returns false if there is none. If
 * `version` is nonzero, the offer fails once a renewal has changed the lease's version. The waiter gets
 * WAITER_LEASE_CHANGED once the lease is taken. Set `is_retry` for the second offer: a handover then takes
 * the lease in the name of its target, which may not be waiting at any agent.
 */
bool succession_pass(struct waiter *waiter, bool is_retry, struct lease_version version);

/* --- Leaders that renew by request --- */

/*
 * Call after a successful renewal. Returns the waiting candidate that is due to preempt a leader with
 * request->priority, or an empty string. The name is allocated in request->arena.
 */
struct str succession_find_successor(struct scheduler_worker *worker, const struct election_request *request,
                                     const struct election_options *options);
/* Call after a successful handover. Lets the target claim the lease, at whichever agent it waits. */
void succession_handed_over(struct scheduler_worker *worker, const struct election_request *request);
