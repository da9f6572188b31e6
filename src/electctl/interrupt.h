/*
 * Reports the state of a change when a signal ends the command. The message is global, and only the main thread
 * may set it.
 */
#pragma once

/*
 * From now on, SIGINT, SIGTERM and SIGHUP print "electctl: interrupted; STATE" on standard error before they end
 * the process. A signal that the parent process has ignored stays ignored. `state` is copied.
 */
void interrupt_set_state(const char *state);
