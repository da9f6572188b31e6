/* Lets electctl use the agent's variables in a shell on a replica, whose private agent it cannot reach. Stateless. */
#pragma once

#include "electctl/command.h"

/* Whether EA_STORE is a URL. Only an agent can serve a store that has a name instead, such as "embedded". */
bool replica_shell_has_store(char *const *env);

/*
 * Fills in the store options from EA_STORE and the related variables. Options and ELECTCTL_ variables keep their
 * values. Fails with EA_CONFIG.
 */
enum err replica_shell_apply(struct invocation *invocation, char *const *env,
                             struct error *error) EA_MUST_CHECK;

/* Returns the variables that the user must set to reach the agent's elections, as text for a message. */
const char *replica_shell_advice(const struct invocation *invocation, char *const *env);

/* Whether `name` is the variable with the agent's key prefix, and the command uses that store without it. */
bool replica_shell_ignores_prefix(const struct invocation *invocation, char *const *env, struct str name);
