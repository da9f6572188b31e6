/*
 * Reads the elections in metric.required_elections in the background, for election_agent_has_leader. An
 * election without candidates sends no requests, so only the store can show that it has no leader.
 *
 * The agent owns this state. The reads run on worker 0, one at a time.
 */
#pragma once

#include "base/error.h"
#include "net/loop.h"
#include "store/store.h"

struct required_elections;

/* Copies the names, which are ELECTION or KIND/ELECTION. Fails with EA_CONFIG if one is invalid. */
enum err required_elections_new(struct required_elections **out, char *const *names, size_t n,
                                struct error *error) EA_MUST_CHECK;

/* Starts the reads, unless they have started. `loop` is that of worker 0. Any thread can call this. */
void required_elections_start(struct required_elections *required, struct store *store, struct loop *loop);

/* Calls row() for each election that has been read. Any thread can call this. */
void required_elections_each(const struct required_elections *required,
                             void (*row)(void *arg, struct str kind, struct str election, bool has_leader),
                             void *arg);

/* Call required_elections_stop() before closing the store, and required_elections_free() afterward. */
void required_elections_stop(struct required_elections *required);
void required_elections_free(struct required_elections *required); /* Accepts NULL. */
