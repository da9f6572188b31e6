#pragma once

#include "api/service/election.h"

/*
 * Call after a successful grant. Returns false if no check is needed. Otherwise reads the election's other
 * name, and later either calls done(state) or resigns the lease and fails the call.
 */
bool path_alias_check(struct election_call *state, void (*done)(struct election_call *state));
