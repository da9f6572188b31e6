/*
 * `electctl run` runs a command only while this host is the leader.
 *
 *   shell, systemd, cron or container runtime
 *      └── frontend    the original process: signals, terminal, systemd, exit status
 *            └── supervisor    holds the lease; "leader-keeper" in ps
 *                  └── command    in its own process group
 *
 * The frontend and the supervisor each enforce the lease deadline, so the command stops even if one of them
 * is killed or suspended. They share the deadline in memory (struct shared_state) and exchange notes over a socket.
 * If both are killed, the kernel kills the command, and a third process, the witness, kills its group.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/clock.h"
#include "electctl/run/deadlines.h"
#include "electctl/run/plan.h"
#include "election.h"

#define RUN_CANDIDATE_BYTES 240 /* of what people choose: more is added to it */

/* Behind the name of a leader: its command has done the work of --once, and nobody is to begin it again. */
#define RUN_DONE "/done"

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

/* As the command line has them. */
struct run_options {
    char *agent;
    char *metadata;
    char *candidate;
    int64_t term_us;
    int64_t kill_after_us; /* 0: not given */
    uint32_t priority;     /* 0: none */
    int64_t fail_back_delay_us;
    int64_t min_tenure_us;
    int64_t once_per_us; /* 0: not given */
    char *schedule;
    uint32_t attempts; /* 0: no limit */
    int64_t grace_us;
    int64_t wait_us;
    int64_t timeout_us; /* 0: none */
    int stop_signal;
    bool once;
    bool restart;
    char *health_cmd;
    int64_t health_interval_us;
    uint32_t health_failures;
    bool verbose;
};

/* Both processes read it. Of the bond, `group` is the keeper's; 0: nothing runs; else see spawn.h. */
struct shared_state {
    _Atomic int64_t kill_at_us; /* clock_mono(): when everything must be dead */
    _Atomic int32_t group;
    _Atomic bool interrupted; /* SIGINT ended the run */
    _Atomic bool keyboard;    /* it came from the terminal and reached only the command's group */
};

struct run_state {
    const struct run_options *options;
    const char *election;
    const struct invocation *invocation;
    struct election_config config; /* selects the agents or the store */
    bool is_job;                   /* --schedule or --once-per */
    struct job_plan plan;          /* of a job */
    struct mono period_end;        /* one period after the invocation; MONO_NEVER unless it is a job */
    struct mono wait_end;          /* MONO_NEVER without --wait */
    pid_t witness;
    char candidate[RUN_CANDIDATE_BYTES + 1];
    char **command;
    struct deadlines deadlines;
    struct shared_state *shared;
    sigset_t mask; /* of signals, as this process was started with */
    int nice;      /* the same */
};

/* --- notes between the two --- */

enum run_message_type {
    /* to the front */
    RUN_STATUS,    /* text: for the service manager, and whoever looks on */
    RUN_ARM_TIMER, /* may the command start? `value` is said again in the answer */
    RUN_STARTED,   /* the command is running */
    RUN_STOPPED,   /* the command was stopped by the signal `value` */
    RUN_ENDED,     /* the command is no more */
    /* to the keeper */
    RUN_TIMER_ARMED,
    RUN_SIGNAL,     /* somebody sent it to the front */
    RUN_CONTINUE,   /* the stopped command may go on */
    RUN_NO_TERMINAL /* the stopped command will never have what it waits for */
};

struct run_message {
    enum run_message_type type;
    int value;
    char text[ELECTION_NAME_BYTES + 64];
};

void run_send(int fd, enum run_message_type type, int value, const char *text);
/* False: there is none now; *gone: nor will there be. */
bool run_receive(int fd, struct run_message *out, bool *is_closed);

/* --- the processes: their exit code is electctl's --- */

int frontend_run(struct run_state *run, pid_t supervisor, int socket_fd);
int supervisor_run(struct run_state *run, int socket_fd);

/* --- run.c --- */

/* Who hears a line: cron sends everything by mail, so that what goes as it should is said only to those who look on. */
enum run_log_level {
    RUN_ALWAYS,
    RUN_ON_TERMINAL, /* or with --verbose */
    RUN_VERBOSE
};

/* A line on standard error. It waits for no reader. */
void run_log(const struct run_state *run, enum run_log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* A timer of CLOCK_BOOTTIME, readable from `at` on; MONO_NEVER: never. */
void run_set_timer(int fd, struct mono at);
