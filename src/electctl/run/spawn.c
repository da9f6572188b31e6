#include "electctl/run/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"

#define PATH_BYTES 4096

static bool is_program(const char *path)
{
    struct stat file;
    return stat(path, &file) == 0 && S_ISREG(file.st_mode) && access(path, X_OK) == 0;
}

int spawn_check(const char *program)
{
    const char *path = getenv("PATH");
    struct str rest = str_of(path != NULL ? path : "/bin:/usr/bin"); /* the default of execvp() */
    struct str directory;
    if (strchr(program, '/') != NULL) {
        return is_program(program) ? 0 : access(program, F_OK) == 0 ? SPAWN_NOT_EXECUTABLE : SPAWN_NOT_FOUND;
    }
    while (str_split(&rest, ':', &directory)) {
        char file[PATH_BYTES];
        int n =
            snprintf(file, sizeof file, "%.*s%s%s", STR_ARG(directory), directory.n > 0 ? "/" : "", program);
        if (n > 0 && n < PATH_BYTES && is_program(file)) {
            return 0;
        }
    }
    return SPAWN_NOT_FOUND;
}

char **spawn_env(char *const *env, const char *const *without, char *const *with)
{
    size_t n = 0;
    size_t more = 0;
    while (env[n] != NULL) {
        n++;
    }
    while (with[more] != NULL) {
        more++;
    }
    char **out = mem_alloc((n + more + 1) * sizeof(char *));
    size_t at = 0;
    for (size_t i = 0; i < n; i++) {
        bool is_kept = true;
        for (size_t j = 0; without[j] != NULL && is_kept; j++) {
            size_t length = strlen(without[j]);
            is_kept = strncmp(env[i], without[j], length) != 0 || env[i][length] != '=';
        }
        if (is_kept) {
            out[at++] = env[i];
        }
    }
    memcpy(out + at, with, (more + 1) * sizeof(char *));
    return out;
}

static void redirect_to_null(void)
{
    int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (fd >= 0) {
        (void)dup2(fd, STDIN_FILENO);
        (void)dup2(fd, STDOUT_FILENO);
    }
}

/*
 * Runs between fork and exec. The parent has threads, so only async-signal-safe functions are allowed here.
 */
[[noreturn]] static void exec_child(const struct spawn *spawn, pid_t parent, int error_pipe)
{
    (void)setpgid(0, 0);
    if (spawn->group != NULL) {
        atomic_store(spawn->group, getpid());
    }
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(SPAWN_NOT_EXECUTABLE); /* the parent died before PR_SET_PDEATHSIG took effect */
    }
    (void)setpriority(PRIO_PROCESS, 0, spawn->nice);
    (void)dup2(spawn->input, STDIN_FILENO);
    if (spawn->quiet) {
        redirect_to_null();
    }
    (void)sigprocmask(SIG_SETMASK, spawn->mask, NULL);
    int reason = ETIME;
    if (spawn->kill_at_us == NULL || clock_mono(&clock_system).us < atomic_load(spawn->kill_at_us)) {
        (void)execvpe(spawn->argv[0], spawn->argv, spawn->env);
        reason = errno;
    }
    (void)!write(error_pipe, &reason, sizeof reason);
    _exit(SPAWN_NOT_EXECUTABLE);
}

pid_t spawn_start(const struct spawn *spawn)
{
    int error_pipe[2];
    int reason = 0;
    pid_t parent = getpid();
    if (pipe2(error_pipe, O_CLOEXEC) != 0) {
        return -errno;
    }
    if (spawn->group != NULL) {
        atomic_store(spawn->group, SPAWN_STARTING);
    }
    pid_t pid = fork();
    if (pid == 0) {
        exec_child(spawn, parent, error_pipe[1]);
    }
    reason = pid < 0 ? errno : 0;
    (void)close(error_pipe[1]);
    if (pid > 0 && read(error_pipe[0], &reason, sizeof reason) == sizeof reason) {
        (void)waitpid(pid, NULL, 0);
    }
    (void)close(error_pipe[0]);
    if (reason != 0 && spawn->group != NULL) {
        atomic_store(spawn->group, 0);
    }
    return reason != 0 ? -reason : pid;
}

pid_t spawn_interrupt_probe(pid_t group)
{
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        sigset_t blocked;
        (void)close_range(0, ~0U, 0);
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)sigfillset(&blocked);
        (void)sigdelset(&blocked, SIGINT);
        while (getppid() == parent) {
            (void)sigsuspend(&blocked);
        }
        _exit(0);
    }
    if (pid > 0) {
        (void)setpgid(pid, group);
    }
    return pid > 0 ? pid : 0;
}
