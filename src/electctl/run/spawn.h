/*
 * Starts a program in its own process group. The kernel kills the program if the calling thread exits, so
 * call these functions on the main thread. Arguments are only borrowed.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

/* The exit statuses that shells use for a command that cannot be started. */
enum { SPAWN_NOT_EXECUTABLE = 126, SPAWN_NOT_FOUND = 127 };

struct spawn {
    char *const *argv; /* the program is looked up in PATH */
    char *const *env;
    const sigset_t *mask;
    /*
     * The program's nice value. It is set explicitly, because the child of a real-time process does not
     * inherit it.
     */
    int nice;
    int input;  /* the descriptor that becomes standard input */
    bool quiet; /* redirect standard input and output to /dev/null */
    /*
     * Optional output. spawn_start() stores SPAWN_STARTING here before the fork. The child stores its process
     * group here before the exec.
     */
    _Atomic int32_t *group;
    /*
     * Optional deadline, on the clock_mono() clock. The child checks it after the fork, and does not execute
     * the program if it has passed.
     */
    const _Atomic int64_t *kill_at_us;
};

/* The value of *spawn.group while the child is starting and has not stored its process group yet. */
#define SPAWN_STARTING (-1)

/*
 * Returns the process ID, or a negative errno if the program did not start. -ETIME means that *kill_at_us had
 * passed.
 */
pid_t spawn_start(const struct spawn *spawn);

/*
 * Starts an idle process in the process group `group`, to detect Ctrl-C. The command may catch SIGINT, but
 * this process always dies of it, which the caller can observe. Returns the process ID, or 0 on failure. The
 * caller must have all signals blocked.
 */
pid_t spawn_interrupt_probe(pid_t group);

/* Returns 0 if `program` can be executed, otherwise SPAWN_NOT_FOUND or SPAWN_NOT_EXECUTABLE. */
int spawn_check(const char *program);

/*
 * Returns a modified copy of the array `env`. The variables named in `without` are removed, and the
 * "NAME=value" entries in `with` are added. Both lists end with NULL. The strings are not copied. Free the
 * result with mem_free().
 */
char **spawn_env(char *const *env, const char *const *without, char *const *with);
