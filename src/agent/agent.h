/*
 * The assembled agent: loops, store, API and listeners, from a configuration. The one place that knows every
 * room.
 *
 * Threads: new, run and free on the main thread, which is also the thread of the first loop.
 */
#pragma once

#include <stdbool.h>

#include "base/error.h"
#include "config/config.h"

struct agent;

/* Switches for programs of the tests. No setting reaches them. */
struct agent_test_hooks {
    void (*store)(void *own); /* changes what the store is told: see store_options.own */
};

struct agent_options {
    struct config *config; /* the agent's from now on, also when agent_new() fails */
    /* Reads the configuration again (SIGHUP). NULL, and words in `error`, if it is wrong. */
    struct config *(*reload)(void *user, struct error *error);
    void *user;
    struct agent_test_hooks hooks;
};

/* Call it before the first word in the log: from then on SIGTERM ends even an agent that is only starting with 0. */
void agent_before_start(void);

/*
 * Opens everything, listens, and does not run yet. EA_IO (ports), EA_BUSY (database held by another),
 * EA_CORRUPT (damaged database), EA_CONFIG.
 */
enum err agent_new(struct agent **out, const struct agent_options *options,
                   struct error *error) EA_MUST_CHECK;

/* What agent_new() would refuse as EA_CONFIG, without listening, connecting or writing. */
enum err agent_check(struct config *config, struct error *error) EA_MUST_CHECK;

/* Serves until SIGTERM or SIGINT, then drains. Returns when all loops have ended. */
void agent_run(struct agent *agent);

/* After agent_run(), or instead of it: ends what is open (the store decides nothing any more) and frees all, the
 * configuration too. */
void agent_free(struct agent *agent);
