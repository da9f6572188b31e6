/*
 * Resolves options and environment variables to the agents or the store that a command uses. Options override
 * variables. Stateless; the resulting configuration points into the invocation.
 */
#pragma once

#include "electctl/command.h"
#include "election.h"

/* Initializes `config` from the store and TLS options. config->store is NULL if no store is configured. */
enum err target_store(struct election_config *config, const struct invocation *invocation,
                      struct error *error) EA_MUST_CHECK;

/*
 * Initializes `config` to use either a store or agents. On success, exactly one of config->store and
 * config->agent is set. `agent` is the value of --agent, or NULL. Prints any warnings about the store's URL.
 */
enum err target_select(struct election_config *config, const struct invocation *invocation, const char *agent,
                       struct error *error) EA_MUST_CHECK;

/*
 * Copies `message`, which comes from libelection or a store, to `out`. Each setting name in the message is
 * replaced with the equivalent electctl option.
 */
void target_translate(const struct invocation *invocation, char *out, size_t bytes, const char *message);

/* Like command_fail(), but first translates the message with target_translate(). */
int target_fail(const struct invocation *invocation, const struct error *error);

/*
 * Makes `watch` and the `elect` commands use the store variable, if no host was given and the default agent
 * does not respond. Reports that on standard error. Call it once, before the other functions.
 */
void target_fall_back(struct invocation *invocation, bool (*has_agent)(const struct global_options *global));

#define TARGET_NO_HOST "none"

/* True if the user has specified agents, as opposed to the default or TARGET_NO_HOST. */
bool target_has_host(const struct invocation *invocation);
/* True if the user has specified a key prefix. */
bool target_has_prefix(const struct invocation *invocation);

/* For commands other than `run`: true if target_select() selects the store, or reports a conflict with it. */
bool target_is_store(const struct invocation *invocation);
