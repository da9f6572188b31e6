/* The process that the user started: forwards signals, manages the terminal and backs up the supervisor. */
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
    pid_t supervisor; /* 0: it has ended */
    int code;         /* then: its exit code */
    int socket_fd;
    int signal_fd;
    bool has_notified_ready; /* the service manager, that it is ready: before anybody leads */
    int timer_fd;            /* when the command must be dead */
    int terminal;            /* -1: none */
    bool has_lent_terminal;  /* the terminal's foreground is the command's */
    bool has_sent_stop;      /* the keeper has died, and the command was asked to end */
    struct mono kill_at;     /* then: when it is killed */
};

/* --- the terminal --- */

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

/* Wrappers such as runuser and timeout hide that their child needs the terminal, so an interactive command gets it up front.
 * In a pipeline, another member may need it. */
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
        (void)tcsetpgrp(f->terminal, getpgrp()); /* SIGTTOU is blocked */
        f->has_lent_terminal = false;
    }
}

/* Stops our job as the terminal's key would; returns when it goes on. False: nobody could let it go on (no shell with job
 * control is there), so the kernel does not stop it. */
static bool stop_job(int signal)
{
    sigset_t only;
    sigset_t before;
    sigset_t pending;
    (void)sigemptyset(&only);
    (void)sigaddset(&only, signal);
    (void)kill(0, signal); /* with us the rest of our pipeline */
    (void)sigprocmask(SIG_UNBLOCK, &only, &before);
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return sigpending(&pending) == 0 && sigismember(&pending, SIGCONT) == 1;
}

/*
 * The command was stopped: by Ctrl-Z, or because it wants the terminal, of which it is in the background. It gets the
 * foreground if that is ours to lend; else we stop as it did, so that the shell sees it and `fg` brings all back.
 */
static void on_stopped(struct frontend *f, int signal)
{
    bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
    bool had_terminal = f->has_lent_terminal;
    if (!wants_terminal && signal != SIGTSTP) {
        return; /* somebody stopped it on purpose, and lets it go on */
    }
    if (wants_terminal && had_terminal && tcgetpgrp(f->terminal) == atomic_load(&f->run->shared->group)) {
        run_send(f->socket_fd, RUN_CONTINUE, 0, NULL); /* it stopped just before it got the terminal */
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

/* --- children --- */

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
            (void)kill(f->supervisor, SIGCONT); /* its clock must not stand still */
        }
        info.si_pid = 0; /* others were orphans: as process 1 we inherit all */
    }
}

/* --- what others say --- */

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
        run_send(f->socket_fd, RUN_SIGNAL, signal, NULL); /* we stop when the command has */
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
        (void)notify_send(state, f->has_notified_ready ? 0 : NOTIFY_PATIENCE_MS);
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

/* --- the other guard of the command's time --- */

static unsigned signal_command(const struct frontend *f, int signal)
{
    struct process_tree tree = {.group = atomic_load(&f->run->shared->group),
                                .excluded = {f->supervisor, f->run->witness}};
    return process_tree_signal(tree, signal);
}

/* The keeper has not done it: it hangs, or somebody stopped it. */
static void on_timer(struct frontend *f)
{
    struct mono now = clock_mono(&clock_system);
    struct mono kill_at = {atomic_load(&f->run->shared->kill_at_us)};
    pid_t group = atomic_load(&f->run->shared->group);
    if (mono_before(now, kill_at)) {
        run_set_timer(f->timer_fd, kill_at); /* renewed meanwhile */
    } else if (group == 0) {
        run_set_timer(f->timer_fd, MONO_NEVER); /* armed again by the next RUN_ARM_TIMER */
    } else if (group == SPAWN_STARTING) {
        run_set_timer(f->timer_fd, deadlines_next_check(kill_at, now));
    } else {
        (void)signal_command(f, SIGKILL);
        run_set_timer(f->timer_fd, deadlines_next_check(kill_at, now));
    }
}

/* The keeper was killed while the command ran. True: all of it has ended. */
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

/* --- all together --- */

/* What this process was told to ignore (nohup, a shell's background) goes on being ignored. */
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
    if (is_closed) { /* it ends: SIGCHLD says so, too */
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
    (void)notify_send("STOPPING=1", NOTIFY_PATIENCE_MS);
    return f.code;
}
