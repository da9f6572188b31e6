#include "electctl/pause/child.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "electctl/output.h"
#include "electctl/run/announcement.h"
#include "electctl/run/process_tree.h"
#include "electctl/run/spawn.h"

#define TIMEOUT_CODE  124 /* of timeout(1) */
#define SIGNAL_CODE   128
#define DESCRIBED_MAX 10

static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE};
static struct sigaction original[ARRAY_LENGTH(numbers)];
static bool leads_session;
static atomic_int child;
static atomic_int pending;
static atomic_bool has_stop_signal;
static struct process_start started;

static void on_signal(int number, siginfo_t *info, void *context)
{
    int saved = errno;
    pid_t pid = atomic_load(&child);
    /* A terminal signals the whole process group, but it sends a hangup only to the session leader. */
    bool has_reached_child = info->si_code == SI_KERNEL && !(number == SIGHUP && leads_session);
    if (number == SIGHUP || number == SIGINT || number == SIGQUIT || number == SIGTERM) {
        atomic_store(&has_stop_signal, true);
    }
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

bool pause_child_has_signal(void)
{
    return atomic_load(&pending) != 0;
}

[[noreturn]] static void execute(char *const *argv, char *const *env, const sigset_t *mask)
{
    static const char message[] = "electctl: cannot execute the command; check its interpreter\n";
    for (size_t i = 0; i < ARRAY_LENGTH(numbers); i++) {
        (void)sigaction(numbers[i], &original[i], NULL);
    }
    (void)sigprocmask(SIG_SETMASK, mask, NULL);
    (void)execvpe(argv[0], argv, env);
    int status = errno == ENOENT ? SPAWN_NOT_FOUND : SPAWN_NOT_EXECUTABLE;
    (void)!write(STDERR_FILENO, message, sizeof message - 1);
    _exit(status);
}

bool pause_child_start(char *const *argv, char *variable)
{
    char **env =
        spawn_env(environ, (const char *[]){ANNOUNCEMENT_VARIABLE, NULL}, (char *[]){variable, NULL});
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* so that the command's orphans can be found */
    pid_t pid = fork();
    if (pid == 0) {
        execute(argv, env, &before);
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    if (pid > 0) {
        started = process_start_of(pid);
        atomic_store(&child, pid);
        (void)kill(pid, pause_child_take_signal()); /* One may have arrived since the caller checked. */
    }
    int saved = errno;
    mem_free(env);
    errno = saved;
    return pid > 0;
}

bool pause_child_has_exited(int *status)
{
    /* This process also has to reap orphans. */
    for (pid_t pid; (pid = waitpid(-1, status, WNOHANG)) > 0;) {
        if (pid == atomic_load(&child)) {
            atomic_store(&child, 0);
            return true;
        }
    }
    return false;
}

bool pause_child_was_canceled(int code)
{
    return atomic_load(&has_stop_signal) || code == TIMEOUT_CODE ||
           (code > SIGNAL_CODE && code <= SIGNAL_CODE + SIGSYS);
}

static void add_process(void *arg, pid_t pid, const char *name)
{
    char key[16];
    (void)snprintf(key, sizeof key, "%d", (int)pid);
    (void)json_object_set_new(arg, key, output_json_string(str_of(name)));
}

json_t *pause_child_list_processes(void)
{
    json_t *processes = json_object();
    while (waitpid(-1, NULL, WNOHANG) > 0) { /* Another process may be waiting for an orphan to disappear. */
    }
    if (started.pid != 0) {
        process_tree_list((struct process_tree){.since = started, .shares_group = true}, add_process,
                          processes);
    }
    return processes;
}

bool pause_child_describe_processes(struct buf *out)
{
    json_t *processes = pause_child_list_processes();
    size_t n = 0;
    buf_clear(out);
    for (void *at = json_object_iter(processes); at != NULL && n < DESCRIBED_MAX;
         at = json_object_iter_next(processes, at)) {
        buf_format(out, "%s%s (PID %s)", n++ > 0 ? ", " : "", json_string_value(json_object_iter_value(at)),
                   json_object_iter_key(at));
    }
    if (n < json_object_size(processes)) {
        buf_format(out, " and %zu more", json_object_size(processes) - n);
    }
    buf_add(out, "", 1);
    json_decref(processes);
    return n > 0;
}
