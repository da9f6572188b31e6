/* Values that stand for "none" in the protocol. Agents and clients of all releases share them. */
#pragma once

/* The `token` of a resignation that only withdraws a campaign. */
#define TOKEN_NO_LEASE 1

/*
 * The `successor` with which a private agent asks a leader to stop and resign, because the command of `exec` has
 * exited. No candidate has this name.
 */
#define SUCCESSOR_EXITING "election-agent/exiting"
