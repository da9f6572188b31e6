/*
 * The background processes of `election-agent exec`. The supervisor holds the listening socket, and runs the
 * agent as its child. It starts the agent again if that dies, while clients wait in the socket's backlog.
 *
 * Both processes have a session of their own and block the signals that stop a service, so that the command
 * can still resign while it shuts down. The agent watches the command itself, and so needs no supervisor to stop.
 * It outlives the command while other processes finish their work (api/call/closing.h).
 *
 * The supervisor's process name is "agent-monitor". It is unrelated to the subcommand
 * `monitor`.
 */
#pragma once

#include "agent/agent.h"
#include "agent/exit_watch.h"

/*
 * Starts the supervisor, and waits until the agent has started, which does not require a reachable store. Returns
 * the error of agent_new() if it fails, and the supervisor then exits. The caller must have only one thread, and
 * keeps ownership of the options.
 */
enum err exec_supervisor_start(const struct agent_options *options, struct exit_watch command,
                               struct error *error);
