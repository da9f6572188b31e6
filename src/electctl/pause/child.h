/*
 * The command of `electctl pause`, and the signals of this process. The state is global.
 *
 * The command stays in the caller's process group, so it shares the terminal and receives its signals directly.
 * Unlike the command of `run`, it survives electctl.
 */
#pragma once

#include <stdbool.h>

/* Catches the signals that would end this process, except those that the parent process has ignored. */
void pause_child_catch_signals(void);

/* Returns the signal that has arrived while no command was running, or 0, and forgets it. */
int pause_child_take_signal(void);

/* Starts the command, and forwards signals to it from then on. Returns false and sets errno on failure. */
bool pause_child_start(char *const *argv);

/* Returns true once the command has exited, and sets *status as waitpid() does. */
bool pause_child_has_exited(int *status);
