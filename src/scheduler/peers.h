/*
 * Sends and receives the messages that agents on one store exchange to coordinate preemption and handover.
 * core/peer_message.h defines the messages, and DESIGN.md describes them. Private to src/scheduler.
 *
 * A preemption across two agents has these steps:
 *
 *  1. The candidate's agent sends PEER_STEP_DOWN.
 *  2. The leader's agent notifies the leader that it must stop. If the candidate's priority is not good
 *     enough, the agent replies with PEER_LEADER_PRIORITY instead, and the leader stays.
 *  3. When the leader has stopped, its agent sends PEER_TAKE_OVER.
 *  4. The candidate's agent takes the lease in the store, with a new fencing token.
 *
 * Call these functions on the thread of the given worker or waiter, without holding the scheduler's lock. A
 * message and its strings belong to the caller, and are needed only during the call.
 */
#pragma once

#include "scheduler/queue.h"

/*
 * Builds a message with the candidacy's election, candidate and priority. `token` is the fencing token of the
 * lease that the message refers to.
 */

struct peer_message peers_message_of(const struct waiter_candidacy *candidacy, enum peer_message_type type,
                                     uint64_t token);
void peers_send(const struct scheduler_worker *worker, const struct peer_message *message);
/* Sends a PEER_LEADER_PRIORITY that wakes no agent, and that lets waiters become quiet. */
void peers_send_routine(const struct scheduler_worker *worker, struct peer_message message);
void peers_receive(const struct scheduler_worker *worker, const struct peer_message *message);

/*
 * Notifies the other agents that the waiter's candidate is waiting, or that the leader should step down for
 * that candidate. Call this after the waiter has read `lease` from the store.
 *
 * lease->leader can itself be a candidate that still waits at this agent. In that case, this function also
 * checks whether a handover gave the lease to that candidate.
 */
void peers_announce(struct waiter *waiter, const struct election_lease *lease);
/*
 * Notifies the other agents that the waiter has left its queue. For a candidate, the message is
 * PEER_WITHDRAWN. For a handover request, it is PEER_HANDOVER_DONE.
 */
void peers_retract(const struct waiter *waiter, bool elected);
/*
 * Records the handover with drain in a PEER_STEP_DOWN message. `leader` is the lease's holder if this agent is
 * telling it to stop, and otherwise empty. Unlike the other functions, this one requires the scheduler's lock.
 */
struct departure *peers_note_departure(struct scheduler *scheduler, const struct peer_message *handover,
                                       struct str leader, struct mono now);
/*
 * Sends PEER_TAKE_OVER to notify the target of a handover that it now has the lease. Also records the
 * handover, so that this agent can send the message again if the target missed it.
 */
void peers_send_handover(const struct scheduler_worker *worker, const struct peer_message *message);
