/*
 * `electctl run` runs a command only while this host is the leader.
 *
 *   shell, systemd, cron or container runtime
 *      └── frontend    the original process: signals, terminal, systemd, exit status
 *            └── supervisor    holds the lease; "leader-keeper" in ps
 *                  └── command    in its own process group
 *
 * The frontend and the supervisor each enforce the lease deadline, so the command stops even if one of them
 * is killed or suspended. They share the deadline in memory (struct shared_state) and exchange messages over
 * a socket. If both are killed, the kernel kills the command, and a helper process ("leader-witness" in ps)
 * kills the rest of its process group.
 *
 * command_run() owns struct run_state. Each process has its own copy and uses it on its main thread.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/clock.h"
#include "core/names.h"
#include "electctl/run/deadlines.h"
#include "electctl/run/input.h"
#include "electctl/run/plan.h"
#include "election.h"

#define RUN_CANDIDATE_BYTES 240 /* maximum length of --candidate; leaves space for the RUN_DONE suffix */

/* Exit statuses of `run` itself, from sysexits.h and timeout(1). */
enum run_exit {
    RUN_EXIT_UNAVAILABLE = 69,
    RUN_EXIT_SUPERVISOR_DIED = 70,
    RUN_EXIT_HELD = 73,
    RUN_EXIT_ABORTED = 75,
    RUN_EXIT_ATTEMPTS = 76,
    RUN_EXIT_CONFIG = 78,
    RUN_EXIT_TIMEOUT = 124,
};

struct run_options {
    char *agent;
    char *metadata;
    char *candidate;
    int64_t term_us;
    int64_t kill_after_us; /* 0 if not specified */
    uint32_t priority;     /* 0 if not specified */
    int64_t fail_back_delay_us;
    int64_t min_tenure_us;
    int64_t once_per_us; /* 0 if not specified */
    char *schedule;
    uint32_t attempts; /* 0 if there is no limit */
    int64_t grace_us;
    int64_t wait_us;
    int64_t timeout_us; /* 0 if there is no limit */
    int stop_signal;
    bool once;
    bool restart;
    char *health_cmd;
    int64_t health_interval_us;
    uint32_t health_failures;
    bool verbose;
};

/*
 * Memory that all processes of `electctl run` share, so that each of them can kill the command on time. The
 * supervisor writes it.
 */
struct shared_state {
    _Atomic int64_t kill_at_us; /* when the command must be killed, by clock_mono() */
    /* The command's process group. 0 if no command is running, and SPAWN_STARTING while it is starting. */
    _Atomic int32_t group;
    _Atomic bool interrupted;           /* true if SIGINT ended the run */
    _Atomic bool interrupted_by_ctrl_c; /* true if Ctrl-C sent SIGINT to the command but not to electctl */
};

struct run_state {
    const struct run_options *options;
    const char *election;
    const struct invocation *invocation;
    struct election_config config; /* selects the agents or the store */
    bool is_job;                   /* true with --schedule or --once-per */
    struct job_plan plan;          /* the job's periods; valid only if is_job */
    /*
     * The time at which a job gives up waiting for the lease: its invocation time plus plan.length_ms.
     * MONO_NEVER if is_job is false.
     */
    struct mono period_end;
    struct mono wait_end; /* when --wait expires; MONO_NEVER without it */
    char candidate[RUN_CANDIDATE_BYTES + 1];
    char **command;
    /*
     * The result of spawn_check() at startup. If it is not 0, a job campaigns only to record its failure.
     */
    int spawn_error;
    struct deadlines deadlines;
    struct run_input input;
    struct shared_state *shared;
    sigset_t mask; /* signal mask at startup, restored in the command */
    int nice;      /* nice value at startup, restored in the command */
};

/* --- messages between the frontend and the supervisor --- */

enum run_message_type {
    /* From the supervisor to the frontend: */
    RUN_STATUS,    /* `text` is a status line for systemd */
    RUN_ARM_TIMER, /* set the timer that kills the command, then send RUN_TIMER_ARMED */
    RUN_STARTED,   /* the command is running */
    RUN_STOPPED,   /* the command was suspended by the signal `value` */
    RUN_ENDED,     /* all of the command's processes have exited */
    /* From the frontend to the supervisor: */
    RUN_TIMER_ARMED,
    RUN_SIGNAL,     /* the frontend received the signal `value` */
    RUN_CONTINUE,   /* resume the suspended command */
    RUN_NO_TERMINAL /* the suspended command needs a terminal but cannot get one */
};

struct run_message {
    enum run_message_type type;
    int value;
    char text[ELECTION_NAME_BYTES + 64];
};

void run_send(int fd, enum run_message_type type, int value, const char *text);
/*
 * Receives a message without blocking, and returns false if there is none. Sets *is_closed if the other
 * process has closed the socket.
 */
bool run_receive(int fd, struct run_message *out, bool *is_closed);

/* --- main functions of the two processes; each returns electctl's exit status --- */

int frontend_run(struct run_state *run, pid_t supervisor, int socket_fd);
int supervisor_run(struct run_state *run, int socket_fd);

/* --- helpers in run.c --- */

/*
 * The conditions under which run_log() prints a message. cron mails any output to the user, so routine
 * messages appear only on a terminal or with --verbose.
 */
enum run_log_level {
    RUN_ALWAYS,
    RUN_ON_TERMINAL, /* if standard error is a terminal, or with --verbose */
    RUN_VERBOSE
};

/* Writes a line to standard error, with control characters escaped. Drops it if the write would block for long. */
void run_log(const struct run_state *run, enum run_log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Sets a CLOCK_BOOTTIME timerfd to expire at `at`. MONO_NEVER disarms it. */
void run_set_timer(int fd, struct mono at);
