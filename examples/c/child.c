/*
 * Runs a child process while this node is the leader. Usage: child NAME STORE_URL COMMAND [ARGUMENT...]
 *
 *     cc child.c -o child $(pkg-config --cflags --libs election)
 */
#include <election.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static pid_t start_child(char **command)
{
    pid_t parent = getpid();
    pid_t child = fork();
    if (child == 0) {
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL); /* otherwise SIGTERM stays blocked */
        prctl(PR_SET_PDEATHSIG, SIGKILL);      /* do not outlive a parent that crashes */
        if (getppid() == parent) {
            execvp(command[0], command);
        }
        _exit(127);
    }
    return child;
}

static void stop_child(pid_t child)
{
    kill(child, SIGTERM);
    for (int ms = 0; ms < 1000; ms += 50) { /* less than lease_ttl_ms - max_drift_ms */
        if (waitpid(child, NULL, WNOHANG) != 0) {
            return;
        }
        poll(NULL, 0, 50);
    }
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
}

static void report_exit(const char *name, int status)
{
    if (WIFSIGNALED(status)) {
        (void)fprintf(stderr, "%s was terminated by signal %d\n", name, WTERMSIG(status));
    } else {
        const char *hint = WEXITSTATUS(status) == 127 ? "; check that it exists and is executable" : "";
        (void)fprintf(stderr, "%s exited with status %d%s\n", name, WEXITSTATUS(status), hint);
    }
}

static int lead(void *user, struct election_context *context)
{
    char **command = (char **)user;
    int status = 0;
    pid_t child = start_child(command);
    if (child < 0) {
        perror("fork");
        return 1;
    }
    while (waitpid(child, &status, WNOHANG) == 0) {
        if (election_context_wait(context, 100) != ELECTION_TIMEOUT) {
            stop_child(child);
            return 0;
        }
    }
    report_exit(command[0], status);
    return 1; /* the child is not running, so let another node lead */
}

int main(int argc, char **argv)
{
    char message[ELECTION_ERROR_BYTES];
    struct election_config config;
    struct election *election;
    sigset_t signals;

    if (argc < 4) {
        (void)fprintf(stderr, "usage: %s NAME STORE_URL COMMAND [ARGUMENT...]\n", argv[0]);
        return 2;
    }
    (void)signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the child's exit status */
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL); /* for sigwait() below */

    election_config_init(&config);
    config.project = "child";
    config.node_id = argv[1];
    config.store = argv[2];
    config.user = (void *)&argv[3];
    config.on_start = lead;
    config.logger = election_log_stderr;
    config.log_level = ELECTION_WARNING;
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        (void)fprintf(stderr, "%s\n", message);
        return 1;
    }
    sigwait(&signals, &(int){0});
    return election_free(election) != ELECTION_OK;
}
