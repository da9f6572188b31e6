/*
 * Finds and signals all descendants of this process, including those in other process groups or sessions (`su -c`,
 * `setsid`). The caller is a subreaper (PR_SET_CHILD_SUBREAPER), so orphans remain its descendants.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

enum process_scope { PROCESS_ALL, PROCESS_SAME_SESSION, PROCESS_OTHER_SESSIONS };

struct process_tree {
    pid_t group;       /* the command's; 0: unknown */
    pid_t excluded[2]; /* not part of the tree, although their descendants are */
    enum process_scope scope;
};

/* Sends SIGKILL to each process, or another signal to each process group; 0 only counts. Returns the number alive. */
unsigned process_tree_signal(struct process_tree tree, int signal);

/* Lets a process (0: this thread) have the processor before others, where that is allowed: who has to end something in time, and
 * whoever was killed, which takes a processor, too. What it starts is as urgent as before. False: nothing has changed. */
bool process_tree_boost(pid_t process);

/* This thread takes its turn with others again. It must before exit(): a handler that spins for a helper of ordinary priority, as
 * LeakSanitizer's does, would keep the processor from that helper, and from everybody else. */
void process_tree_end_boost(void);

/* Whether the process is running the program `name`, or was when it exited and has not been reaped. */
bool process_has_name(pid_t pid, const char *name);
