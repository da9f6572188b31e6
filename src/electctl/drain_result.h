/* Determines from an election's history whether a drained leader has stopped. Stateless. */
#pragma once

#include <jansson.h>
#include <stdint.h>

/*
 * Returns the holder of a lease that expired, or NULL if there is none. Only the fencing tokens from `first` up to,
 * but not including, `successor` count. `info` is a response of GetElection, into which the result points.
 * A pause does no work, so its leases do not count.
 */
const char *drain_expired_leader(const json_t *info, uint64_t first, uint64_t successor);
