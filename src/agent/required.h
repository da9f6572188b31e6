/*
 * Reads the elections in metric.required_elections in the background, for election_agent_has_leader. An
 * election without candidates sends no requests, so only the store can show that it has no leader.
 * Also counts their failed leases, for election_agent_recent_failed_leases.
 *
 * The agent owns this state. The reads run on worker 0.
 */
#pragma once

#include "base/error.h"
#include "metrics/metrics.h"
#include "net/loop.h"
#include "store/store.h"

struct required_elections;

/* Copies the names, which are ELECTION or KIND/ELECTION. Fails with EA_CONFIG if one is invalid. */
enum err required_elections_new(struct required_elections **out, char *const *names, size_t n,
                                struct error *error);

/* Starts the reads, unless they have started. `loop` is that of worker 0. Any thread can call this. */
void required_elections_start(struct required_elections *required, struct store *store, struct loop *loop);

/* Counts the lease that `event` ends, if it failed and the reads have started. Any thread can call this. */
void required_elections_event(struct required_elections *required, const struct election_event *event,
                              struct mono now);

/* Calls row() for each election that has been read. Any thread can call this. */
void required_elections_each(struct required_elections *required, struct mono now,
                             void (*row)(void *arg, const struct metrics_required *state), void *arg);

/* Call required_elections_stop() before closing the store, and required_elections_free() afterward. */
void required_elections_stop(struct required_elections *required);
void required_elections_free(struct required_elections *required); /* Accepts NULL. */
