/* Checks the default agent's port, which often belongs to the application. Stateless. Each request can block for 10 s. */
#pragma once

#include "electctl/command.h"

enum probe_depth {
    PROBE_STATUS,
    /* Also tries the list of elections, because the first release and some proxies do not serve /status. */
    PROBE_STATUS_AND_ELECTIONS,
};

/* Whether an agent, and not another program, responds at global->host. An agent's rejection counts as a response. */
bool probe_finds_agent(const struct global_options *global, enum probe_depth depth);
