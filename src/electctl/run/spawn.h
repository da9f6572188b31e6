/*
 * Starts a program in a process group of its own, which dies with the thread that started it.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* As shells have them, for a command that can't be started. */
enum { SPAWN_NOT_EXECUTABLE = 126, SPAWN_NOT_FOUND = 127 };

struct spawn {
    char *const *argv; /* the program is looked up in PATH */
    char *const *env;
    const sigset_t *mask;              /* of signals, in the program */
    int nice;                          /* of the program: a parent in a hurry leaves it 0 */
    bool quiet;                        /* reads nothing, and its standard output is nowhere */
    _Atomic int32_t *group;            /* SPAWN_STARTING, then told before the program begins; may be NULL */
    const _Atomic int64_t *kill_at_us; /* clock_mono(): it does not begin later; may be NULL */
};

/* A group, while nobody knows yet which. */
#define SPAWN_STARTING (-1)

/* Its process id, or -errno: nothing runs. -ETIME: its time had ended. */
pid_t spawn_start(const struct spawn *spawn);

/* Adds an idle process to a group. It dies of SIGINT, which reveals a Ctrl-C that the command handles itself. Returns 0 on
 * failure. The caller must have all signals blocked. */
pid_t spawn_interrupt_probe(pid_t group);

/* 0, or the exit code that it would have now. */
int spawn_check(const char *program);

/* A copy of `env` without the variables in `without` (names, ending with NULL), and with those in `with` ("NAME=value").
 * One block: mem_free(). */
char **spawn_env(char *const *env, const char *const *without, char *const *with);
