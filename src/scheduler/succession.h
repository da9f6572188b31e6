/*
 * The leader's side of the scheduler. A challenger is the candidate that should replace the leader, because
 * it has a better priority or is the target of a handover. This module finds the challenger. After the leader
 * has stopped its work, the module passes the lease to the challenger.
 *
 * The caller owns the waiters and requests. Call each function on the worker thread of its first argument.
 */
#pragma once

#include "scheduler/waiter.h"

#define SUCCESSION_POLL_MS 250

struct succession_challenger {
    struct seniority seniority;
    bool is_handover; /* True if a handover chose this challenger. False if its priority did. */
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
/*
 * Call when a client resumes the lease `token` on a new Hold stream. Sends WAITER_MOVED to the client's
 * earlier streams for that lease, at every agent.
 */
void succession_resume(struct waiter *waiter, uint64_t token);
/*
 * Returns true if the client has sent a renewal or campaign request outside its Hold stream. Only requests to
 * this agent during the current lease count.
 */
bool succession_client_renewed(struct waiter *waiter);
/* Call after succession_end() if another lease has replaced this one before its deadline. */
void succession_note_replaced(struct waiter *waiter);

bool succession_find_challenger(struct waiter *waiter, struct succession_challenger *out);
/* Asks other agents to confirm that their candidates still want to replace this leader. */
void succession_poll(struct waiter *waiter);
/*
 * Records that the leader was asked to stop by `deadline`. The client can still send renewal requests outside
 * its Hold stream. scheduler_allow() limits the lease deadline of those renewals to `deadline`.
 */
void succession_drain(struct waiter *waiter, struct mono deadline);
/*
 * Call when the agent shuts down. Any candidate that waits at another agent may then replace this leader,
 * regardless of priority.
 */
void succession_shutdown(struct waiter *waiter);
/*
 * Offers the waiter's lease to the challenger. Returns false if there is no challenger. The waiter gets
 * WAITER_LEASE_CHANGED when the challenger has taken the lease.
 *
 * A nonzero `version` limits the offer to that version of the lease, so a later renewal cancels the offer.
 *
 * Set `is_retry` if the first offer was not taken. The target of a handover might not be waiting at any
 * agent, so on a retry the handover itself takes the lease in the target's name.
 */
bool succession_pass(struct waiter *waiter, bool is_retry, struct lease_version version);

/* --- Leaders that renew by request --- */

/*
 * Call after a successful renewal. request->priority is the leader's priority. Returns the name of a waiting
 * candidate that should preempt the leader now, or an empty string if there is none. The name is allocated in
 * request->arena.
 */
struct str succession_find_successor(struct scheduler_worker *worker, const struct election_request *request,
                                     const struct election_options *options);
/*
 * Call once for each renewal that specifies a priority, before succession_find_successor(). Reports that
 * priority to the waiters if they need it. Returns true if it has become worse. Quiet waiters have then been polled, and need up to SUCCESSION_POLL_MS to reply.
 */
bool succession_report_priority(struct scheduler_worker *worker, const struct election_request *renewal);
/* Call after a successful handover. Lets the target claim the lease, at whichever agent it waits. */
void succession_handed_over(struct scheduler_worker *worker, const struct election_request *request);
