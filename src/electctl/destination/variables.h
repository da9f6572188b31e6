/*
 * Warns about environment variables that were apparently meant for electctl but have no effect. Without a
 * destination, electctl uses the agent on localhost. If each host runs its own agent, every host then runs the job.
 * Stateless; called on the main thread.
 */
#pragma once

#include "electctl/command.h"

/* Prints one warning per variable to standard error. Values are never printed, because they can be secret. */
void variables_warn(const struct invocation *invocation, char *const *env);
