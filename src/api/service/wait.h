/*
 * Calls that wait in the scheduler: campaigns with `wait`, and handovers that involve a leader or a waiter.
 */
#pragma once

#include "api/service/election.h"

/*
 * Queues the call in the scheduler. A campaign waits for at most state->wait_ms. A handover gives the leader
 * state->drain_ms to stop. `on_decided` then receives the result as if it were the store's completion
 * callback.
 */
void wait_begin(struct election_call *state, void (*on_decided)(struct election_request *request));

/*
 * Fails this worker's waiting calls with EA_LEAVING during a shutdown, so that their clients move to another
 * agent.
 */
void wait_drain(struct api_worker *worker);
