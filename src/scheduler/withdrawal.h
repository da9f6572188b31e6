/*
 * Withdrawal of campaigns that have an ID. Closing the connection is not enough to cancel a campaign, because
 * a proxy may keep its own connection open, and because the campaign may already have won. See DESIGN.md.
 *
 * The scheduler owns all state. Call these functions on the given worker's thread, without holding the
 * scheduler's lock. Their arguments are needed only during the call.
 */
#pragma once

#include "core/peer_message.h"
#include "scheduler/scheduler.h"

/* Withdraws the campaigns of request->candidate that have this ID, at every agent. */
void withdrawal_begin(struct scheduler_worker *worker, const struct election_request *request, uint64_t id);
/* Handles a PEER_CAMPAIGN_WITHDRAWN message. */
void withdrawal_receive(struct scheduler_worker *worker, const struct peer_message *message);

/* Returns whether a campaign that has just arrived was overtaken by its withdrawal. */
bool withdrawal_is_known(struct scheduler_worker *worker, const struct election_request *request,
                         uint64_t id);
/*
 * Call when a campaign has won request->lease, so that a later withdrawal can resign that lease. If the
 * campaign is already withdrawn, resigns the lease now and returns false.
 */
bool withdrawal_note_grant(struct scheduler_worker *worker, const struct election_request *request,
                           uint64_t id);
