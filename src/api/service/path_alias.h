/*
 * Detects one election that is used under two names. A proxy that decodes %2F turns election `team/job`
 * of kind `default` into election `job` of kind `team`, so candidates on each side would elect their own
 * leader.
 *
 * After granting a new lease over HTTP, the agent reads the other name. Both sides write before they
 * read, so at least one sees the other and releases its lease before responding.
 */
#pragma once

#include "api/service/election.h"

/* Of a granted request. True: it goes on with done(state), or the call is failed. False: there is nothing to look at. */
bool path_alias_check(struct election_call *state, void (*done)(struct election_call *state));
