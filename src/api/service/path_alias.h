/*
 * One election under two names. nginx with a URI in `proxy_pass`, and clients that do not escape a slash, make
 * /election/team/job of /election/team%2Fjob: election `job` of kind `team` instead of `team/job` of kind `default`.
 * Half of the candidates would elect a leader of their own.
 *
 * So when a tenure begins that was asked for by path, the other name is looked at once. Both sides take first and look
 * then: of two at the same time at least one sees the other, and gives back what it took before anybody heard of it.
 * Internal to the service Election.
 */
#ifndef EA_API_SERVICE_PATH_ALIAS_H
#define EA_API_SERVICE_PATH_ALIAS_H

#include "api/service/election.h"

/* Of a granted request. True: it goes on with done(state), or the call is failed. False: there is nothing to look at. */
bool election_twin_look(struct election_call *state, void (*done)(struct election_call *state));

#endif
