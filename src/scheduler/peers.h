/*
 * Messages between agents that share a store (core/peer_message.h). Private to src/scheduler.
 *
 *     the candidate's agent             the leader's agent
 *     ── MOVE: it is waiting ─────────► drains the leader, or replies WHO with the leader's priority
 *     ◄─ TAKE: the leader has stopped ──
 *     takes the lease in the store, under a new fencing token
 *
 * The first waiter of a queue that has no reason to send MOVE sends WAIT, so that all agents know who is next. GONE retracts
 * both. A handover repeats MOVE until it sends DONE; without drain it only sends TAKE. A waiter that missed the TAKE sees a
 * leader with its own name, and sends MOVE to ask whether the lease is meant for it.
 */
#pragma once

#include "scheduler/queue.h"

/* Call these on the given lane, without the lock. */

struct peer_message peers_message_of(const struct waiter_candidacy *candidacy, enum peer_message_type type,
                                     uint64_t token);
void peers_send(const struct scheduler_worker *worker, const struct peer_message *message);
void peers_receive(const struct scheduler_worker *worker, const struct peer_message *message);

/* The waiter has seen that lease. */
void peers_announce(struct waiter *waiter, const struct election_lease *lease);
/* The waiter has left its queue. */
void peers_retract(const struct waiter *waiter, bool elected);
/* Sends a PEER_TAKE_OVER for a completed handover, and remembers it for a target that asks later. */
void peers_send_handover(const struct scheduler_worker *worker, const struct peer_message *message);
