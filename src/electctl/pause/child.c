#include "electctl/pause/child.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "electctl/run/spawn.h"

static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE};
static struct sigaction original[ARRAY_LENGTH(numbers)];
static bool leads_session;
static atomic_int child;
static atomic_int pending;

static void on_signal(int number, siginfo_t *info, void *context)
{
    int saved = errno;
    pid_t pid = atomic_load(&child);
    /* A terminal signals the whole process group, but it sends a hangup only to the session leader. */
    bool has_reached_child = info->si_code == SI_KERNEL && !(number == SIGHUP && leads_session);
    if (number != SIGPIPE && pid == 0) {
        atomic_store(&pending, number);
    } else if (number != SIGPIPE && !has_reached_child && info->si_pid != pid) {
        (void)kill(pid, number);
    }
    errno = saved;
}

void pause_child_catch_signals(void)
{
    const struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART};
    leads_session = getsid(0) == getpid();
    (void)signal(SIGCHLD, SIG_DFL); /* If it were ignored, the exit status would be lost. */
    for (size_t i = 0; i < ARRAY_LENGTH(numbers); i++) {
        if (sigaction(numbers[i], NULL, &original[i]) == 0 && original[i].sa_handler != SIG_IGN) {
            (void)sigaction(numbers[i], &action, NULL);
        }
    }
}

int pause_child_take_signal(void)
{
    return atomic_exchange(&pending, 0);
}

static _Noreturn void execute(char *const *argv, const sigset_t *mask)
{
    static const char message[] = "electctl: cannot execute the command; check its interpreter\n";
    for (size_t i = 0; i < ARRAY_LENGTH(numbers); i++) {
        (void)sigaction(numbers[i], &original[i], NULL);
    }
    (void)sigprocmask(SIG_SETMASK, mask, NULL);
    (void)execvp(argv[0], argv);
    int status = errno == ENOENT ? SPAWN_NOT_FOUND : SPAWN_NOT_EXECUTABLE;
    (void)!write(STDERR_FILENO, message, sizeof message - 1);
    _exit(status);
}

bool pause_child_start(char *const *argv)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    pid_t pid = fork();
    if (pid == 0) {
        execute(argv, &before);
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    if (pid > 0) {
        atomic_store(&child, pid);
        (void)kill(pid, pause_child_take_signal()); /* One may have arrived since the caller checked. */
    }
    return pid > 0;
}

bool pause_child_has_exited(int *status)
{
    /* As PID 1, this process also has to reap orphans. */
    for (pid_t pid; (pid = waitpid(-1, status, WNOHANG)) > 0;) {
        if (pid == atomic_load(&child)) {
            atomic_store(&child, 0);
            return true;
        }
    }
    return false;
}
