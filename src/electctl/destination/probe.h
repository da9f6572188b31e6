/* Checks the default agent's port, which often belongs to the application. Stateless, and blocks for up to 10 seconds. */
#pragma once

#include "electctl/command.h"

/* Whether an agent, and not another program, responds at global->host. An agent's rejection counts as a response. */
bool probe_finds_agent(const struct global_options *global);
