/* Calls that wait in the scheduler: campaigns with `wait`, and handovers that involve a leader or a waiter. */
#pragma once

#include "api/service/election.h"

/* Stands for the election for state->wait_ms at most, or hands it over when its leader has had state->drain_ms to stop. The request is then decided as by the store: `on_decided` is its
 * request->done. */
void wait_begin(struct election_call *state, void (*on_decided)(struct election_request *request));

/* The agent drains: who waits on the lane goes elsewhere. */
void wait_drain(struct api_worker *worker);
