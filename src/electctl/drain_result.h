/* Determines from an election's history whether a drained leader has stopped. Stateless. */
#pragma once

#include <jansson.h>
#include <stdint.h>

/* Whether the lease only records that `electctl run --once` has succeeded. No process renews it. */
bool drain_is_marker(const char *leader);

/*
 * Returns the holder of a lease that expired, or NULL if there is none. Only the fencing tokens from `first` up to,
 * but not including, `successor` count. `info` is a response of GetElection, into which the result points.
 * A pause and a marker do no work, so their leases do not count.
 */
const char *drain_expired_leader(const json_t *info, uint64_t first, uint64_t successor);
