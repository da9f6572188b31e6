/*
 * The command of `electctl pause`, and the signals of this process. The state is global.
 *
 * The command stays in the caller's process group, so it shares the terminal and receives its signals directly.
 * Unlike the command of `run`, it survives electctl.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"

/* Catches the signals that would end this process, except those that the parent process has ignored. */
void pause_child_catch_signals(void);

/* Returns the signal that has arrived while no command was running, or 0, and forgets it. */
int pause_child_take_signal(void);
bool pause_child_has_signal(void);

/*
 * Starts the command, and forwards signals to it from then on. `variable` is NAME=VALUE for its environment. Returns
 * false and sets errno on failure.
 */
bool pause_child_start(char *const *argv, char *variable);

/* Returns true once the command has exited, and sets *status as waitpid() does. */
bool pause_child_has_exited(int *status);

/* Whether the command was stopped instead of finishing. `code` is its exit status, as a shell reports it. */
bool pause_child_was_canceled(int code);

/* Call after the command has exited. Returns a new object that maps the PIDs of its live descendants to their names. */
json_t *pause_child_list_processes(void);

/* Replaces `out` with a list of those processes as a C string. Returns false if there are none. */
bool pause_child_describe_processes(struct buf *out);
