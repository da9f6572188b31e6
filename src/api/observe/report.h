/*
 * Passes the results of campaigns, handovers and resignations to the metrics and to the log of leader
 * changes. It runs on the request's worker thread.
 */
#pragma once

#include "api/call/call.h"
#include "core/request.h"

/*
 * Reports the result of `request`, which the store has completed on behalf of `call`. Renewals and reads are
 * ignored.
 */
void report_result(const struct api_call *call, const struct election_request *request);

/*
 * The callback for scheduler_options.on_attempt. The scheduler calls it each time it has campaigned or read
 * the current leader for a waiting candidate.
 */
void report_attempt(void *user, const struct election_request *request, struct mono now);
