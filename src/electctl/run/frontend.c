/*
 * The frontend, which is the process that the user started (see run.h). It forwards signals, manages the
 * terminal, and kills the command at the deadline if the supervisor does not.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "base/notify.h"
#include "electctl/run/process_tree.h"
#include "electctl/run/run.h"
#include "electctl/run/spawn.h"

struct frontend {
    struct run_state *run;
    pid_t supervisor; /* 0 after the supervisor has exited */
    struct process_start supervisor_start;
    int code; /* exit status, valid after the supervisor has exited */
    int socket_fd;
    int signal_fd;
    bool has_notified_ready; /* READY=1 has been sent to systemd */
    int timer_fd;            /* expires when the command must be killed */
    int terminal;            /* the controlling terminal, or -1 */
    bool has_lent_terminal;  /* true while the command has the terminal's foreground */
    /* true if the supervisor has died and the frontend has sent the stop signal in its place */
    bool has_sent_stop;
    struct mono kill_at; /* when to send SIGKILL, if has_sent_stop is set */
};

/* --- terminal and job control --- */

static bool in_foreground(const struct frontend *f)
{
    return f->terminal >= 0 && tcgetpgrp(f->terminal) == getpgrp();
}

static void lend_terminal(struct frontend *f)
{
    pid_t group = atomic_load(&f->run->shared->group);
    f->has_lent_terminal = in_foreground(f) && group > 0 && tcsetpgrp(f->terminal, group) == 0;
}

static bool is_pipe(int fd)
{
    struct stat file;
    return fstat(fd, &file) == 0 && (S_ISFIFO(file.st_mode) || S_ISSOCK(file.st_mode));
}

/*
 * Gives the terminal's foreground to an interactive command as soon as the command starts.
 *
 * Waiting until the command is suspended by SIGTTIN would not always work. Under a wrapper such as runuser or
 * timeout, only the wrapper's child is suspended, and electctl is not notified.
 *
 * A command in a pipeline stays in the background, because another program in the pipeline may need the
 * terminal.
 */
static void on_started(struct frontend *f)
{
    if (isatty(STDIN_FILENO) == 1 && !is_pipe(STDOUT_FILENO) && !is_pipe(STDERR_FILENO) && in_foreground(f)) {
        lend_terminal(f);
        run_send(f->socket_fd, RUN_CONTINUE, 0, NULL);
    }
}

static void take_terminal(struct frontend *f)
{
    if (f->has_lent_terminal) {
        (void)tcsetpgrp(f->terminal, getpgrp()); /* works from the background because SIGTTOU is blocked */
        f->has_lent_terminal = false;
    }
}

/*
 * Suspends this process group with `signal`, as Ctrl-Z would. Returns true after the group has been resumed.
 * Returns false if the kernel ignored the signal. The kernel ignores it in an orphaned process group, which
 * has no shell that could resume it.
 */
static bool stop_job(int signal)
{
    sigset_t only;
    sigset_t before;
    sigset_t pending;
    (void)sigemptyset(&only);
    (void)sigaddset(&only, signal);
    (void)kill(0, signal); /* signals the whole process group, including the rest of a pipeline */
    (void)sigprocmask(SIG_UNBLOCK, &only, &before);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return sigpending(&pending) == 0 && sigismember(&pending, SIGCONT) == 1;
}

/*
 * Handles the suspension of the command. There are two cases:
 *
 *   - The command tried to use the terminal (SIGTTIN or SIGTTOU), and the frontend is in the foreground.
 *     The frontend gives the terminal to the command and resumes it.
 *   - The user pressed Ctrl-Z, or the frontend is in the background. The frontend suspends itself too, so
 *     that the shell reports the job as stopped and `fg` resumes both.
 */
static void on_stopped(struct frontend *f, int signal)
{
    bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
    bool had_terminal = f->has_lent_terminal;
    if (!wants_terminal && signal != SIGTSTP) {
        return; /* another process sent SIGSTOP, and is responsible for sending SIGCONT */
    }
    /*
     * The command is already in the foreground, so it must have tried to use the terminal just before
     * lend_terminal(). It only needs to be resumed.
     */
    if (wants_terminal && had_terminal && tcgetpgrp(f->terminal) == atomic_load(&f->run->shared->group)) {
        run_send(f->socket_fd, RUN_CONTINUE, 0, NULL);
        return;
    }
    if (!wants_terminal || !in_foreground(f)) {
        take_terminal(f);
        if (!stop_job(signal) && wants_terminal && !in_foreground(f)) {
            run_log(f->run, RUN_ALWAYS,
                    "the command needs a terminal, but none is available; start it with </dev/null");
            run_send(f->socket_fd, RUN_NO_TERMINAL, 0, NULL);
            return;
        }
    }
    if (wants_terminal || had_terminal) {
        lend_terminal(f);
    }
    run_send(f->socket_fd, RUN_CONTINUE, 0, NULL);
}

/* --- child processes --- */

static void on_child(struct frontend *f)
{
    siginfo_t info = {.si_pid = 0};
    while (waitid(P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG) == 0 && info.si_pid != 0) {
        bool ended = info.si_code == CLD_EXITED || info.si_code == CLD_KILLED || info.si_code == CLD_DUMPED;
        if (info.si_pid == f->supervisor && ended) {
            f->supervisor = 0;
            f->code = info.si_code == CLD_EXITED ? info.si_status : RUN_EXIT_SUPERVISOR_DIED;
            if (info.si_code != CLD_EXITED) {
                run_log(f->run, RUN_ALWAYS, "supervisor killed by signal %d; stopping the command",
                        info.si_status);
            }
        } else if (info.si_pid == f->supervisor) {
            /*
             * The supervisor was suspended. Resume it, so that it can renew the lease and enforce the
             * deadline.
             */
            (void)kill(f->supervisor, SIGCONT);
        }
        /* Any other child is an adopted orphan, and waitid() has already reaped it. */
        info.si_pid = 0;
    }
}

/* --- signals, and messages from the supervisor --- */

static void on_signal(struct frontend *f, int signal)
{
    switch (signal) {
    case SIGCHLD:
        on_child(f);
        break;
    case SIGTSTP:
        if (atomic_load(&f->run->shared->group) == 0) {
            (void)stop_job(SIGTSTP);
            break;
        }
        /* Forward Ctrl-Z to the command. on_stopped() suspends this process once the command is suspended. */
        run_send(f->socket_fd, RUN_SIGNAL, signal, NULL);
        break;
    case SIGTTIN:
    case SIGTTOU:
    case SIGPIPE:
        break;
    default:
        run_send(f->socket_fd, RUN_SIGNAL, signal, NULL);
        break;
    }
}

static void on_signals(struct frontend *f)
{
    struct signalfd_siginfo info;
    while (read(f->signal_fd, &info, sizeof info) == sizeof info) {
        on_signal(f, (int)info.ssi_signo);
    }
}

static void on_message(struct frontend *f, const struct run_message *message)
{
    char state[sizeof message->text + 16];
    switch (message->type) {
    case RUN_STATUS:
        (void)snprintf(state, sizeof state, "READY=1\nSTATUS=%s", message->text);
        (void)notify_send(state, f->has_notified_ready ? 0 : NOTIFY_TIMEOUT_MS);
        f->has_notified_ready = true;
        break;
    case RUN_ARM_TIMER:
        run_set_timer(f->timer_fd, (struct mono){atomic_load(&f->run->shared->kill_at_us)});
        run_send(f->socket_fd, RUN_TIMER_ARMED, message->value, NULL);
        break;
    case RUN_STARTED:
        on_started(f);
        break;
    case RUN_STOPPED:
        on_stopped(f, message->value);
        break;
    case RUN_ENDED:
        take_terminal(f);
        break;
    default:
        break;
    }
}

/* --- enforcing the deadline if the supervisor fails --- */

/* The command's processes are below the supervisor. If that dies, this process adopts them. */
static unsigned signal_command(const struct frontend *f, int signal)
{
    struct process_tree tree = {
        .group = atomic_load(&f->run->shared->group), .root = f->supervisor, .since = f->supervisor_start};
    return process_tree_signal(tree, signal);
}

/*
 * Handles the kill timer. Kills the command if it is still running at its deadline. The supervisor does
 * the same at the same time, unless it hangs or is suspended.
 */
static void on_timer(struct frontend *f)
{
    struct mono now = clock_mono(&clock_system);
    struct mono kill_at = {atomic_load(&f->run->shared->kill_at_us)};
    pid_t group = atomic_load(&f->run->shared->group);
    if (mono_before(now, kill_at)) {
        run_set_timer(f->timer_fd, kill_at); /* a renewal has moved the deadline */
    } else if (group == 0) {
        /* No command is running. The next RUN_ARM_TIMER sets the timer again. */
        run_set_timer(f->timer_fd, MONO_NEVER);
    } else if (group == SPAWN_STARTING) {
        run_set_timer(f->timer_fd, deadlines_next_check(kill_at, now));
    } else {
        (void)signal_command(f, SIGKILL);
        run_set_timer(f->timer_fd, deadlines_next_check(kill_at, now));
    }
}

/* Stops the command after the supervisor has died. Returns true once all of its processes have exited. */
static bool stop_orphaned_command(struct frontend *f)
{
    struct mono now = clock_mono(&clock_system);
    pid_t group = atomic_load(&f->run->shared->group);
    if (group == 0) {
        return true;
    }
    if (!f->has_sent_stop) {
        f->has_sent_stop = true;
        f->kill_at = mono_min(mono_add_ms(now, f->run->deadlines.kill_after_ms),
                              (struct mono){atomic_load(&f->run->shared->kill_at_us)});
        (void)signal_command(f, f->run->options->stop_signal);
        (void)signal_command(f, SIGCONT);
    }
    bool late = !mono_before(now, f->kill_at);
    if (signal_command(f, late ? SIGKILL : 0) == 0) {
        atomic_store(&f->run->shared->group, 0);
        return true;
    }
    run_set_timer(f->timer_fd, deadlines_next_check(f->kill_at, now));
    return false;
}

/* --- main loop --- */

/*
 * Opens a signalfd for all signals except those that were ignored at startup, as under nohup. Those stay
 * ignored.
 */
static int open_signals(void)
{
    sigset_t handled;
    struct sigaction action;
    (void)sigfillset(&handled);
    for (int signal = 1; signal < NSIG; signal++) {
        if (signal != SIGCHLD && sigaction(signal, NULL, &action) == 0 && action.sa_handler == SIG_IGN) {
            (void)sigdelset(&handled, signal);
        }
    }
    (void)sigprocmask(SIG_SETMASK, &handled, NULL);
    return signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK);
}

static void poll_events(struct frontend *f, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = f->signal_fd, .events = POLLIN},
                           {.fd = f->socket_fd, .events = POLLIN},
                           {.fd = f->timer_fd, .events = POLLIN}};
    struct run_message message;
    bool is_closed = false;
    if (poll(fds, 3, timeout_ms) < 0) {
        return;
    }
    on_signals(f);
    while (f->socket_fd >= 0 && run_receive(f->socket_fd, &message, &is_closed)) {
        on_message(f, &message);
    }
    if (is_closed) { /* the supervisor is exiting; SIGCHLD will follow */
        (void)close(f->socket_fd);
        f->socket_fd = -1;
    }
    if (fds[2].revents != 0) {
        on_timer(f);
    }
}

int frontend_run(struct run_state *run, pid_t supervisor, int socket_fd)
{
    struct frontend f = {.run = run,
                         .supervisor = supervisor,
                         .supervisor_start = process_start_of(supervisor),
                         .socket_fd = socket_fd,
                         .signal_fd = open_signals(),
                         .timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK),
                         .terminal = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY)};
    int64_t watchdog_us = notify_watchdog_us();
    int timeout_ms = watchdog_us > 0 && watchdog_us / 2000 < INT32_MAX ? (int)(watchdog_us / 2000) + 1 : -1;
    while (f.supervisor != 0 || !stop_orphaned_command(&f)) {
        poll_events(&f, timeout_ms);
        if (timeout_ms > 0) {
            (void)notify_send("WATCHDOG=1", 0);
        }
    }
    take_terminal(&f);
    (void)notify_send("STOPPING=1", NOTIFY_TIMEOUT_MS);
    return f.code;
}
