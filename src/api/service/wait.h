/*
 * Campaigns that wait on the server until their candidate is elected, and handovers that wait for the present leader.
 * Internal to the service Election.
 */
#ifndef EA_API_SERVICE_WAIT_H
#define EA_API_SERVICE_WAIT_H

#include "api/service/election.h"

/* Stands for the election for state->wait_ms at most, or hands it over when its leader has had state->drain_ms to stop. The request is then decided as by the store: `decided` is its
 * request->done. */
void election_wait(struct election_call *state, void (*decided)(struct election_request *request));

/* The agent drains: who waits on the lane goes elsewhere. */
void election_wait_drain(struct api_lane *lane);

#endif
