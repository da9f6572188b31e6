/*
 * Passes the results of campaigns, handovers and resignations to the metrics and to the log of leader
 * changes. It keeps no state, and runs on the request's worker thread.
 */
#pragma once

#include "api/call/call.h"
#include "core/request.h"

/* Call when the store has completed a request of this call. Renewals and reads are ignored. */
void report_result(const struct api_call *call, const struct election_request *request);

/* Implements scheduler_options.on_attempt: a waiting candidate has campaigned, or has read the leader. */
void report_attempt(void *user, const struct election_request *request, struct mono now);
