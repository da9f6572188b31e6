/* Lets electctl use the agent's variables in a shell on a replica, whose private agent it cannot reach. Stateless. */
#pragma once

#include "electctl/command.h"

/* Whether EA_STORE is a URL. Only an agent can serve a store that has a name instead, such as "embedded". */
bool replica_shell_has_store(char *const *env);

/*
 * Fills in the store options from EA_STORE and the related variables. Options and ELECTCTL_ variables keep their
 * values. Fails with EA_CONFIG.
 */
enum err replica_shell_apply(struct invocation *invocation, char *const *env, struct error *error);

/* Fails with EA_CONFIG if the store options select the agent's store, but lack the agent's key prefix. */
enum err replica_shell_check_prefix(const struct invocation *invocation, char *const *env,
                                    struct error *error);
