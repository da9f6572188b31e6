/*
 * Explains a request that the quorum could not decide, in its error message and in the log. Call it on the
 * group's worker thread.
 */
#pragma once

#include "store/redis/worker/group.h"

/*
 * Implements quorum_hooks.failed, with the group as `arg`. Appends each server's reply to request->reason, in
 * the request's arena.
 */
void failure_report(void *arg, struct election_request *request, const struct quorum_node_report *nodes);
