/*
 * The body of election-agent's main(): loads the configuration and runs the agent or a command such as
 * --probe. It is called once, on the main thread, and frees what it allocates.
 */
#pragma once

#include "agent/agent.h"

/*
 * Returns the exit code: 0 after a normal shutdown, 65 for a damaged database, 74 for an I/O error, 75 if a
 * port or the database is in use, and 78 for an invalid configuration.
 */
int agent_program(int argc, char **argv, const struct agent_test_hooks *hooks);
