/* Special values of the protocol, most of which stand for "none". Agents and clients share them. */
#pragma once

#include "base/hlc.h"

/* The `token` of a resignation that only withdraws a campaign. */
#define TOKEN_NO_LEASE (HLC_LIMIT - 1)

/*
 * The `successor` with which a private agent asks a leader to stop and resign, because the command of `exec` has
 * exited. No candidate has this name.
 */
#define SUCCESSOR_EXITING "election-agent/exiting"
