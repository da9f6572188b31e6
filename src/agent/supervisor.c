#include "agent/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/internal.h"
#include "api/call/closing.h"
#include "api/service/kept_runs.h"
#include "base/flight.h"
#include "base/log.h"
#include "base/mem.h"

/* An agent that ran for less than STABLE_MS is restarted after a delay, which doubles each time. */
#define STABLE_MS    1000
#define DELAY_MIN_MS 50
#define DELAY_MAX_MS 2000

/* How long after shutdown_timeout a hung agent is killed. */
#define KILL_MARGIN_S 5

/* How often the agent checks whether the closing phase is over. */
#define CLOSING_POLL_MS 20

struct exec_supervisor {
    struct agent_options options;
    struct private_port port;
    struct exit_watch command;
    struct closing_leases *leases;
    int report_fd; /* The pipe that takes the result of the first start. -1 afterward. */
};

/* --- the agent's process --- */

struct command_watcher {
    struct loop_message closed;
    struct agent *agent;
    struct closing *closing;
    const struct exit_watch *command;
    unsigned kill_after_s;
};

static void on_closed(struct loop *loop, struct loop_message *message)
{
    agent_shutdown(CONTAINER_OF(message, struct command_watcher, closed)->agent);
}

/* Runs on a thread of its own, so that the alarm also ends an agent whose workers hang. */
static void watch_command(void *arg)
{
    struct command_watcher *watcher = arg;
    struct agent *agent = watcher->agent;
    (void)exit_watch_wait(watcher->command, -1);
    closing_begin(watcher->closing, clock_mono(&clock_system));
    api_set_draining(agent->api);
    for (unsigned i = 0; i < agent->n_workers; i++) { /* The next command's agent needs the port. */
        worker_close_admin(&agent->workers[i]);
    }
    /* A busy process may have no connection, and would then seem to have exited. */
    while (api_keeps_runs(agent->api, clock_mono(&clock_system)) ||
           !closing_try_end(watcher->closing, clock_mono(&clock_system))) {
        (void)poll(NULL, 0, CLOSING_POLL_MS);
    }
    (void)alarm(watcher->kill_after_s);
    watcher->closed.deliver = on_closed;
    loop_post(agent->workers[0].loop, &watcher->closed);
}

static int run_agent(const struct exec_supervisor *supervisor)
{
    struct error error = ERROR_NONE;
    struct agent_options options = supervisor->options;
    options.closing = closing_new(supervisor->leases);
    if (exit_watch_wait(&supervisor->command, 0)) { /* The previous agent died during the closing phase. */
        closing_begin(options.closing, clock_mono(&clock_system));
        options.config->admin_port = CONFIG_NO_PORT;
    }
    struct command_watcher watcher = {
        .closing = options.closing,
        .command = &supervisor->command,
        .kill_after_s = (unsigned)(options.config->shutdown_timeout_us / CONFIG_SECOND_US) + KILL_MARGIN_S,
    };
    uv_thread_t thread;
    (void)prctl(PR_SET_NAME, "election-agent");
    flight_install();
    enum err err = agent_new(&watcher.agent, &options, &error);
    if (err == EA_OK && uv_thread_create(&thread, watch_command, &watcher) != 0) {
        agent_free(watcher.agent);
        err = error_set(&error, EA_IO, "cannot start a thread");
    }
    if (supervisor->report_fd >= 0) {
        error.code = err;
        (void)!write(supervisor->report_fd, &error, sizeof error);
        (void)close(supervisor->report_fd);
    } else if (err != EA_OK) {
        log_error("agent", "cannot start", LOG_TEXT("why", error.text));
    }
    if (err == EA_OK) {
        agent_run(watcher.agent);
        (void)uv_thread_join(&thread);
        agent_free(watcher.agent);
    }
    closing_free(options.closing);
    return err_exit(err);
}

/* --- the supervisor's process --- */

/* Runs an agent until it exits. Returns its wait status, or 0 if no process could be created. */
static int run_child(struct exec_supervisor *supervisor)
{
    int status = 0;
    pid_t child = fork();
    if (child == 0) {
        exit(run_agent(supervisor));
    }
    if (child < 0) {
        log_error("exec", "cannot create a process for the election agent",
                  LOG_TEXT("why", uv_strerror(-errno)));
    }
    if (supervisor->report_fd >= 0) {
        (void)close(supervisor->report_fd);
        supervisor->report_fd = -1;
    }
    if (child > 0) {
        (void)TEMP_FAILURE_RETRY(waitpid(child, &status, 0));
    }
    return status;
}

static bool needs_agent(const struct exec_supervisor *supervisor)
{
    return !exit_watch_wait(&supervisor->command, 0) ||
           closing_leases_need_agent(supervisor->leases, clock_mono(&clock_system));
}

static void run_supervisor(struct exec_supervisor *supervisor)
{
    int delay_ms = 0;
    for (bool is_first = true; needs_agent(supervisor); is_first = false) {
        struct mono stable_at = mono_add_ms(clock_mono(&clock_system), STABLE_MS);
        int status = run_child(supervisor);
        if ((is_first && WIFEXITED(status)) || !needs_agent(supervisor)) {
            return;
        }
        if (WIFSIGNALED(status)) {
            log_warning("exec", "the election agent died; starting it again",
                        LOG_INT("signal", WTERMSIG(status)));
        }
        delay_ms = mono_before(clock_mono(&clock_system), stable_at) ? 2 * delay_ms + DELAY_MIN_MS : 0;
        delay_ms = delay_ms < DELAY_MAX_MS ? delay_ms : DELAY_MAX_MS;
        if (exit_watch_wait(&supervisor->command, delay_ms) && needs_agent(supervisor)) {
            (void)poll(NULL, 0, delay_ms);
        }
    }
}

/*
 * Closes everything but stderr and the supervisor's own descriptors. Otherwise a pipe, lock or socket that the
 * command closes would stay open.
 */
static void close_inherited(const struct exec_supervisor *supervisor)
{
    int fd = STDERR_FILENO + 1;
    for (; fd <= supervisor->port.fd || fd <= supervisor->command.fd || fd <= supervisor->report_fd; fd++) {
        if (fd != supervisor->port.fd && fd != supervisor->command.fd && fd != supervisor->report_fd) {
            (void)close(fd);
        }
    }
    closefrom(fd);
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null >= 0) {
        (void)dup2(null, STDIN_FILENO);
        (void)dup2(null, STDOUT_FILENO);
        (void)close(null);
    }
}

/* Forks once more, so that the command has no child that it did not start, unless it is PID 1. */
[[noreturn]] static void detach(struct exec_supervisor *supervisor)
{
    static const char *const systemd_variables[] = {"NOTIFY_SOCKET", "WATCHDOG_USEC"};
    (void)setsid();
    if (fork() == 0) {
        (void)prctl(PR_SET_NAME, "agent-monitor");
        (void)signal(SIGCHLD, SIG_DFL);
        (void)signal(SIGALRM, SIG_DFL);
        for (size_t i = 0; i < ARRAY_LENGTH(systemd_variables); i++) { /* They are meant for the command. */
            (void)unsetenv(systemd_variables[i]);
        }
        close_inherited(supervisor);
        supervisor->leases = closing_leases_new();
        supervisor->options.kept_runs = kept_runs_new();
        if (supervisor->leases != NULL && supervisor->options.kept_runs != NULL) {
            run_supervisor(supervisor);
        }
    }
    _exit(0);
}

/* --- the command's process --- */

static void block_signals(sigset_t *before)
{
    static const int needed[] = {SIGABRT, SIGALRM, SIGBUS, SIGCHLD, SIGFPE, SIGILL, SIGSEGV};
    sigset_t blocked;
    (void)sigfillset(&blocked);
    for (size_t i = 0; i < ARRAY_LENGTH(needed); i++) {
        (void)sigdelset(&blocked, needed[i]);
    }
    (void)pthread_sigmask(SIG_SETMASK, &blocked, before);
}

enum err exec_supervisor_start(const struct agent_options *options, struct exit_watch command,
                               struct error *error)
{
    int report[2];
    if (pipe2(report, O_CLOEXEC) != 0) {
        return error_set_errno(error, EA_IO, errno, "cannot create a pipe");
    }
    struct exec_supervisor supervisor = {
        .options = *options, .port = *options->private_port, .command = command, .report_fd = report[1]};
    supervisor.options.private_port = &supervisor.port;
    sigset_t before;
    block_signals(&before);
    pid_t child = fork();
    if (child == 0) {
        detach(&supervisor);
    }
    int errnum = errno;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)close(report[1]);
    if (child < 0) {
        (void)error_set_errno(error, EA_IO, errnum, "cannot create a process for the agent");
    } else {
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
        if (TEMP_FAILURE_RETRY(read(report[0], error, sizeof *error)) != sizeof *error) {
            (void)error_set(error, EA_IO,
                            "the agent exited during startup, or the process limit was reached");
        }
    }
    (void)close(report[0]);
    return error->code;
}
