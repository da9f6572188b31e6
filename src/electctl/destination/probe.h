/* Checks the default agent's port, which often belongs to the application. Stateless. Each request can block for 10 s. */
#pragma once

#include "electctl/command.h"

enum probe_depth {
    PROBE_STATUS,
    /*
     * Then reads the election or kind that the command names, because some proxies do not
     * serve /status. That comes second, because it counts against rate limits and needs a role for its subject.
     */
    PROBE_STATUS_AND_SUBJECT,
};

/* Whether an agent, and not another program, responds at the host. An agent's rejection counts as a response. */
bool probe_finds_agent(const struct invocation *invocation, enum probe_depth depth);
