/* Lets electctl use the agent's variables in a shell on a replica, whose private agent it cannot reach. Stateless. */
#pragma once

#include "electctl/command.h"

/*
 * If the user has given no destination and the default agent is absent, fills in the store options from EA_STORE and
 * the related variables. Options and ELECTCTL_ variables keep their values. Fails with EA_CONFIG.
 */
enum err replica_shell_apply(struct invocation *invocation, char *const *env,
                             bool (*has_agent)(const struct global_options *global),
                             struct error *error) EA_MUST_CHECK;

/* Whether an agent, and not another program, responds at global->host. */
bool replica_shell_has_agent(const struct global_options *global);
