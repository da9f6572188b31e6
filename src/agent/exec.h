/*
 * `election-agent exec`, which starts a private agent and then replaces this process with a command. Call
 * these functions while the process has only one thread.
 */
#pragma once

#include "agent/agent.h"

/*
 * Applies the defaults of a private agent, and warns about settings that have no effect on it. Returns
 * EA_CONFIG if no store is named.
 */
enum err exec_configure(struct config *config, const struct config_io *io, struct error *error);

/*
 * Returns only on failure, with `error` set. The result is the exit code: 127 if the command does not exist,
 * 126 if it cannot be executed, or that of an agent that cannot start. The caller still owns options->config.
 */
int exec_command(struct agent_options options, char **command, struct error *error);
