/*
 * The processes that a command consists of: all that descend from it and have not left its session, whatever process group they
 * are in (`timeout`, a shell with job control) and whether their parents still live. What begins a session of its own
 * (`setsid`, a daemon) is on its own.
 *
 * They are found by descent: a subreaper (PR_SET_CHILD_SUBREAPER) inherits all orphans below it.
 */
#ifndef EA_ELECTCTL_FAMILY_H
#define EA_ELECTCTL_FAMILY_H

#include <stdbool.h>
#include <sys/types.h>

/* Sends a signal to every process below this one, and to the group; 0 only counts. Not to `spare` (0: nobody), but to
 * those below it. SIGKILL to each process, others to each process group. Returns how many there are that are no
 * zombies. */
unsigned process_tree_signal(pid_t group, pid_t spare, int signal);

/* Lets a process (0: this thread) have the processor before others, where that is allowed: who has to end something in time, and
 * whoever was killed, which takes a processor, too. What it starts is as urgent as before. False: nothing has changed. */
bool process_tree_boost(pid_t process);

/* This thread takes its turn with others again. It must before exit(): a handler that spins for a helper of ordinary priority, as
 * LeakSanitizer's does, would keep the processor from that helper, and from everybody else. */
void process_tree_end_boost(void);

#endif
