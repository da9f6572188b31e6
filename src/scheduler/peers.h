/*
 * Sends and receives the peer messages (core/peer_message.h) with which agents on one store coordinate
 * preemption and handover. DESIGN.md describes each message. Private to src/scheduler.
 *
 *     the candidate's agent                the leader's agent
 *     ── PEER_STEP_DOWN ─────────────────► asks the leader to stop, or replies PEER_LEADER_PRIORITY
 *     ◄─ PEER_TAKE_OVER ────────────────── the leader has stopped
 *     takes the lease in the store, under a new fencing token
 *
 * Call these functions on the thread of the given worker or waiter, without holding the scheduler's lock. A
 * message and its strings belong to the caller, and are needed only during the call.
 */
#pragma once

#include "scheduler/queue.h"

/* Returns a message about this candidacy. `token` is the fencing token of the lease that it refers to. */

struct peer_message peers_message_of(const struct waiter_candidacy *candidacy, enum peer_message_type type,
                                     uint64_t token);
void peers_send(const struct scheduler_worker *worker, const struct peer_message *message);
void peers_receive(const struct scheduler_worker *worker, const struct peer_message *message);

/*
 * Call after the waiter has read the current lease. Notifies other agents that the candidate is waiting, or
 * asks the leader to step down for it. If the lease is in the name of a candidate that waits at this agent,
 * also checks whether a handover created it for that candidate.
 */
void peers_announce(struct waiter *waiter, const struct election_lease *lease);
/*
 * Call after the waiter has left its queue. Notifies other agents that the candidate no longer waits, or that
 * the handover has ended.
 */
void peers_retract(const struct waiter *waiter, bool elected);
/*
 * Sends the PEER_TAKE_OVER of a completed handover, and records it so that it can be repeated for a target
 * that missed it.
 */
void peers_send_handover(const struct scheduler_worker *worker, const struct peer_message *message);
