/* Special values of the protocol, most of which stand for "none". Agents and clients of all releases share them. */
#pragma once

#include "base/hlc.h"

/* The `token` of a resignation that only withdraws a campaign. */
#define TOKEN_NO_LEASE (HLC_LIMIT - 1)
/*
 * Released clients send this one. It is not safe with older agents, because a Kubernetes Lease from a manifest gives
 * it to its first leader.
 */
#define TOKEN_NO_LEASE_RELEASED 1

/*
 * The `successor` with which a private agent asks a leader to stop and resign, because the command of `exec` has
 * exited. No candidate has this name.
 */
#define SUCCESSOR_EXITING "election-agent/exiting"

/* The start of the error message with which an overloaded agent rejects a request that it has not executed. */
#define OVERLOAD_PREFIX "overloaded: "
