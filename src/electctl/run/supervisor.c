/*
 * The process that holds the lease and supervises the command. Only its main thread starts and stops processes.
 *
 *   WAITING ──elected──► ASKING ──frontend is armed──► RUNNING ──exit or abort──► ENDING ──all dead──► RESTING
 *      ▲                   │                                                                              │
 *      └───────────────────┴───────────────────────────── --restart ──────────────────────────────────────┘
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/job.h"
#include "electctl/run/health.h"
#include "electctl/run/leadership.h"
#include "electctl/run/process_tree.h"
#include "electctl/run/run.h"
#include "electctl/run/spawn.h"
#include "electctl/run/wait.h"

#define ASK_MS          1000 /* a front that is stopped does not answer: then another should lead */
#define LEFT_MS         1000 /* so long what a command has left running may end by itself */
#define START_PACE_MS   1000 /* with --restart: at most one start in that time */
#define BACKOFF_MIN_MS  INT64_C(30000)
#define BACKOFF_MAX_MS  INT64_C(3600000)
#define STABLE_MS       600000 /* a run of this length resets the backoff */
#define READMIT_MS      30000
#define READMIT_POLL_MS 10

static const char lease_lost[] = "lease lost";

enum stage { WAITING, ASKING, RUNNING, ENDING, RESTING };

struct supervisor {
    struct run *run;
    struct leadership leadership;
    char leader[ELECTION_NAME_BYTES]; /* who was said to lead */
    int link;                         /* to the front; -1: it has died */
    int signals;
    int timer;

    enum stage stage;
    struct wait wait;
    struct attempt attempt;
    int asked; /* number of the question to the front */
    struct mono asked_at;
    bool allowed;
    struct mono started_at;
    struct mono end;      /* when the command must be dead, by what is proven */
    struct mono ended_at; /* ENDING: since then */
    struct mono kill_at;  /* and this is when it is killed; MONO_NEVER: it was not yet asked to end */
    pid_t command;        /* 0: it has ended */
    int code;             /* then: its exit code */
    const char *reason;   /* the leadership ended before the command; NULL: it did not */
    int leaving;          /* the signal that asked for the end of everything; 0: none did */
    int abort_code;       /* exit status that goes with `reason` */
    bool failed;          /* the command, not the lease, caused the last run to end badly */
    bool forked;          /* the command was setsid(1), which exits at once and leaves the job to its child */
    bool detached;        /* RUNNING: the command has exited, but its processes in other sessions have not */
    int64_t backoff_ms;
    pid_t probe; /* see spawn_interrupt_probe(); 0: none */
    struct health health;
    char variables[3][ELECTION_NAME_BYTES + 32]; /* referenced by `env` */
    char **env;                                  /* of the command */
};

/* Takes note of renewals. False: the leadership is over. */
static bool prove(struct supervisor *k, struct mono now)
{
    struct election_context *context = leadership_context(&k->leadership);
    int64_t left_ms = context != NULL ? election_context_left_ms(context) : 0;
    if (left_ms == 0) {
        return false;
    }
    k->end = deadlines_end(&k->run->times, now, left_ms);
    atomic_store(&k->run->bond->end_us, k->end.us);
    return mono_before(now, deadlines_ask(&k->run->times, k->end));
}

/* --- the command --- */

static void tell(struct supervisor *k, const char *format, const char *what)
{
    char text[sizeof((struct run_note *)NULL)->text];
    (void)snprintf(text, sizeof text, format, what);
    run_send(k->link, RUN_STATUS, 0, text);
    run_log(k->run, RUN_ON_TERMINAL, "%s", text);
}

static unsigned signal_command(const struct supervisor *k, int signal)
{
    bool spares_daemons =
        !k->forked && k->command == 0 && k->code == 0 && k->reason == NULL && k->leaving == 0;
    struct process_tree tree = {.group = atomic_load(&k->run->bond->group),
                                .scope = spares_daemons ? PROCESS_SAME_SESSION : PROCESS_ALL};
    return process_tree_signal(tree, signal);
}

static bool has_detached_work(const struct supervisor *k)
{
    return k->code == 0 && k->leaving == 0 && k->forked &&
           process_tree_signal((struct process_tree){.scope = PROCESS_OTHER_SESSIONS}, 0) > 0;
}

static void ask_to_end(struct supervisor *k, struct mono now)
{
    k->kill_at = mono_add_ms(now, k->run->times.kill_after_ms);
    (void)signal_command(k, k->run->options->stop_signal);
    (void)signal_command(k, SIGCONT); /* a suspended process cannot handle the signal */
}

/* `reason` unless the command has ended by itself: then what it left may still be writing its last lines. */
static void begin_end(struct supervisor *k, struct mono now, const char *reason)
{
    k->stage = ENDING;
    k->reason = reason;
    k->ended_at = now;
    k->kill_at = MONO_NEVER;
    health_stop(&k->health);
    if (reason != NULL) {
        run_log(k->run, RUN_ALWAYS, "%s; stopping the command", reason);
        ask_to_end(k, now);
    }
}

static void start_command(struct supervisor *k, struct mono now, uint64_t token)
{
    static const char *const ours[] = {"ELECTION_TOKEN",
                                       "ELECTION_NAME",
                                       "ELECTION_CANDIDATE",
                                       "NOTIFY_SOCKET",
                                       "WATCHDOG_USEC",
                                       "WATCHDOG_PID",
                                       NULL};
    char *token_text = k->variables[0];
    char *name = k->variables[1];
    char *candidate = k->variables[2];
    (void)snprintf(token_text, sizeof k->variables[0], "ELECTION_TOKEN=%llu", (unsigned long long)token);
    (void)snprintf(name, sizeof k->variables[0], "ELECTION_NAME=%s", k->run->election);
    (void)snprintf(candidate, sizeof k->variables[0], "ELECTION_CANDIDATE=%s", k->run->candidate);
    mem_free(k->env);
    k->env = spawn_env(environ, ours, (char *[]){token_text, name, candidate, NULL});
    struct spawn spawn = {.argv = k->run->command,
                          .env = k->env,
                          .mask = &k->run->mask,
                          .nice = k->run->nice,
                          .group = &k->run->bond->group,
                          .end_us = &k->run->bond->end_us};
    pid_t pid = spawn_start(&spawn);
    if (pid == -ETIME) { /* a busy machine took all of it to make a process */
        leadership_release(&k->leadership, false);
        k->stage = WAITING;
        return;
    }
    k->started_at = now;
    k->reason = NULL;
    k->abort_code = RUN_EXIT_ABORTED;
    k->failed = false;
    k->forked = false;
    k->detached = false;
    wait_started(&k->wait);
    k->command = pid > 0 ? pid : 0;
    k->stage = RUNNING;
    if (pid > 0) {
        k->probe = isatty(STDIN_FILENO) == 1 ? spawn_interrupt_probe(pid) : 0;
        run_send(k->link, RUN_STARTED, 0, NULL);
        tell(k, "leading with token %s", token_text + strlen("ELECTION_TOKEN="));
        health_start(&k->health, k->env, now);
    } else {
        k->code = pid == -ENOENT ? SPAWN_NOT_FOUND : SPAWN_NOT_EXECUTABLE;
        run_log(k->run, RUN_ALWAYS, "%s: %s", k->run->command[0], strerror(-pid));
    }
}

/* --- what others say --- */

static void on_signal(struct supervisor *k, int signal)
{
    bool ends = signal == SIGTERM || signal == SIGINT || signal == SIGQUIT;
    pid_t group = atomic_load(&k->run->bond->group);
    if (k->command == 0) {
        k->leaving = ends || signal == SIGHUP ? signal : k->leaving;
    } else if (ends || signal == SIGTSTP || signal == SIGCONT) {
        k->leaving = ends ? signal : k->leaving;
        (void)kill(-group,
                   signal == SIGTERM ? k->run->options->stop_signal : signal); /* as a terminal does */
    } else {
        /* What a program means by it only it knows: its children may die of it. */
        (void)kill(k->command, signal);
    }
}

static void on_notes(struct supervisor *k)
{
    struct run_note note;
    bool gone = false;
    while (k->link >= 0 && run_receive(k->link, &note, &gone)) {
        switch (note.what) {
        case RUN_GO:
            k->allowed = note.value == k->asked;
            break;
        case RUN_SIGNAL:
            on_signal(k, note.value);
            break;
        case RUN_CONTINUE:
            (void)signal_command(k, SIGCONT);
            break;
        case RUN_GIVE_UP:
            if (k->stage == RUNNING) {
                k->leaving = SIGTTIN;
                begin_end(k, clock_mono(&clock_system), "no terminal");
            }
            break;
        default:
            break;
        }
    }
    if (gone) {
        (void)close(k->link);
        k->link = -1;
    }
}

/* SIGINT that electctl did not send came from the keyboard. */
static void on_probe_exit(struct supervisor *k, int signal)
{
    bool sent = k->leaving != 0 || (k->reason != NULL && k->run->options->stop_signal == SIGINT);
    k->probe = 0;
    if (signal == SIGINT && !sent) {
        k->leaving = SIGINT;
        atomic_store(&k->run->bond->keyboard, true);
    }
}

static void on_command_exit(struct supervisor *k, bool exited, int status)
{
    k->command = 0;
    k->code = exited ? status : 128 + status;
    if (k->probe != 0) {
        siginfo_t info = {.si_pid = 0};
        (void)kill(k->probe, SIGKILL); /* an earlier SIGINT remains the cause of death */
        (void)waitid(P_PID, (id_t)k->probe, &info, WEXITED);
        on_probe_exit(k, info.si_status);
    }
    if (!exited && k->reason == NULL && k->leaving == 0 && (status == SIGHUP || status == SIGINT)) {
        k->leaving = status; /* the terminal was closed, or the user pressed Ctrl-C */
    }
}

static void on_children(struct supervisor *k)
{
    siginfo_t info = {.si_pid = 0};
    while (waitid(P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG | WNOWAIT) == 0 && info.si_pid != 0) {
        /* A child's name and session can be read only until it is reaped. */
        pid_t pid = info.si_pid;
        bool is_job = k->forked && k->code == 0 && getsid(pid) == pid && pid != k->health.pid;
        k->forked = pid == k->command ? process_has_name(pid, "setsid") : k->forked;
        info.si_pid = 0;
        if (waitid(P_PID, (id_t)pid, &info, WEXITED | WSTOPPED | WNOHANG) != 0 || info.si_pid == 0) {
            continue; /* it was stopped, and has been continued since */
        }
        bool exited = info.si_code == CLD_EXITED;
        if (info.si_code == CLD_STOPPED) {
            if (info.si_pid == k->command) {
                run_send(k->link, RUN_STOPPED, info.si_status, NULL);
            }
        } else if (info.si_pid == k->command) {
            on_command_exit(k, exited, info.si_status);
        } else if (info.si_pid == k->probe) {
            on_probe_exit(k, info.si_status);
        } else if (is_job) {
            k->code = exited ? info.si_status : 128 + info.si_status;
            k->failed = k->failed || (k->code != 0 && k->reason == NULL);
        } else {
            health_ended(&k->health, info.si_pid, exited && info.si_status == 0);
        }
        info.si_pid = 0;
    }
}

/* --- the stages --- */

static void report_leader(struct supervisor *k)
{
    char leader[ELECTION_NAME_BYTES];
    leadership_leader(&k->leadership, leader);
    bool is_news = strcmp(leader, k->leader) != 0;
    memcpy(k->leader, leader, sizeof leader);
    if (is_news && !str_ends(str_of(leader), STR(RUN_DONE)) && leader[0] != '\0' &&
        strcmp(leader, k->run->candidate) != 0) {
        tell(k, "waiting, %s leads", leader);
    }
}

/* True: all is over, with this exit code. */
static bool wait_to_lead(struct supervisor *k, struct mono now, int *code)
{
    *code = k->leaving != 0 ? 128 + k->leaving : 0;
    if (k->leaving != 0 || k->link < 0) {
        return true;
    }
    int verdict = wait_check(&k->wait, now);
    if (verdict >= 0) {
        *code = verdict != 0 && k->code != 0 ? k->code
                                             : verdict; /* the failure of an earlier attempt matters more */
        return true;
    }
    now = clock_mono(&clock_system);
    if (verdict == WAIT_CONTINUE) {
        report_leader(k);
    } else if (!prove(k, now)) {
        leadership_release(&k->leadership, false); /* elected so late that nothing can begin */
    } else {
        k->stage = ASKING;
        k->allowed = false;
        k->asked_at = now;
        run_send(k->link, RUN_ASK, ++k->asked, NULL);
    }
    return false;
}

static void ask_front(struct supervisor *k, struct mono now)
{
    bool late = mono_sub(now, k->asked_at) >= ASK_MS * INT64_C(1000);
    if (!prove(k, now) || k->leaving != 0 || k->link < 0 || late) {
        leadership_release(&k->leadership, false);
        k->stage = WAITING;
    } else if (k->allowed) {
        start_command(k, now, election_context_token(leadership_context(&k->leadership)));
    }
}

static struct mono timeout_at(const struct supervisor *k)
{
    int64_t timeout_us = k->run->options->timeout_us;
    return timeout_us > 0 ? mono_add_us(k->started_at, timeout_us) : MONO_NEVER;
}

static void look_after(struct supervisor *k, struct mono now)
{
    bool leads = prove(k, now);
    /* Past the deadline, the frontend may have killed the processes before this one noticed the loss. */
    bool killed = !mono_before(now, k->end) && (k->detached || k->code == 128 + SIGKILL);
    if (k->command == 0 && !killed && !(k->detached && has_detached_work(k))) {
        k->failed = k->code != 0;
        begin_end(k, now, NULL);
    } else if (k->link < 0) {
        k->leaving = SIGKILL;
        begin_end(k, now, "electctl was killed");
    } else if (!leads) {
        struct job_status status;
        job_status(k->leadership.election, &status);
        begin_end(k, now, status.handing_over ? "handing over leadership" : lease_lost);
    } else if (!mono_before(now, timeout_at(k))) {
        k->failed = true;
        k->abort_code = RUN_EXIT_TIMEOUT;
        begin_end(k, now, "--timeout expired");
    } else if (!health_is_good(&k->health, now)) {
        k->failed = true;
        begin_end(k, now, "health check failed");
    }
}

static enum job_result job_result(const struct supervisor *k)
{
    if (k->reason == NULL && k->leaving == 0) {
        return k->code == 0 ? JOB_RESULT_SUCCEEDED : JOB_RESULT_FAILED;
    }
    return k->reason == lease_lost             ? JOB_RESULT_LOST
           : k->abort_code == RUN_EXIT_TIMEOUT ? JOB_RESULT_TIMEOUT
                                               : JOB_RESULT_ABORTED;
}

/* Settles and records the exit status of a run, and keeps a failing host from preempting a healthy one. */
static void conclude(struct supervisor *k, struct mono now)
{
    const struct run_options *options = k->run->options;
    if (k->reason != NULL) {
        k->code = k->abort_code;
    } else if (k->code == 0 && k->leaving != 0 && (k->run->is_job || k->detached)) {
        k->code = 128 + k->leaving; /* interrupted, so the job is not done */
    }
    if (k->run->is_job) {
        attempt_end(&k->attempt, job_result(k), k->code, mono_sub(now, k->started_at) / 1000);
    }
    if (!mono_before(now, mono_add_ms(k->started_at, STABLE_MS))) {
        k->backoff_ms = 0;
    }
    if (k->failed && k->leaving == 0 && options->restart && options->priority > 0) {
        int64_t doubled_ms = k->backoff_ms > 0 ? 2 * k->backoff_ms : BACKOFF_MIN_MS;
        k->backoff_ms = doubled_ms < BACKOFF_MAX_MS ? doubled_ms : BACKOFF_MAX_MS;
        job_demote(k->leadership.election, k->backoff_ms);
        run_log(k->run, RUN_ON_TERMINAL, "command failed; not preempting other hosts for %d s",
                (int)(k->backoff_ms / 1000));
    }
}

static void end_all(struct supervisor *k, struct mono now)
{
    bool leads = prove(k, now);
    bool late = !mono_before(now, mono_min(k->kill_at, k->end));
    if (k->command != 0 && !late) {
        return;
    }
    if (signal_command(k, late ? SIGKILL : 0) == 0 && k->command == 0) {
        on_children(k); /* a job under setsid may have exited during the scan, and its status counts */
        atomic_store(&k->run->bond->group, 0);
        run_send(k->link, RUN_ENDED, 0, NULL);
        k->stage = RESTING;
        conclude(k, now);
    } else if (k->kill_at.us == MONO_NEVER.us &&
               (!leads || mono_sub(now, k->ended_at) >= LEFT_MS * INT64_C(1000))) {
        if (has_detached_work(k)) {
            run_log(k->run, RUN_VERBOSE, "holding the lease until the job under setsid exits");
            k->detached = true;
            k->stage = RUNNING;
            health_start(&k->health, k->env, now);
        } else {
            run_log(k->run, RUN_ALWAYS, "stopping processes that the command left running");
            ask_to_end(k, now);
        }
    }
}

/* True: all is over, with this exit code. */
static bool rest(struct supervisor *k, struct mono now, int *code)
{
    const struct run_options *options = k->run->options;
    /* Who was asked to end, and did so in order, has not done its work. */
    bool done = (options->once || k->run->is_job) && k->code == 0 && k->reason == NULL && k->leaving == 0;
    bool leads = prove(k, now);
    *code = k->code;
    if (!options->restart || k->leaving != 0 || done) {
        char name[ELECTION_NAME_BYTES];
        (void)snprintf(name, sizeof name, "%s" RUN_DONE, k->run->candidate);
        if (done && options->once &&
            (!leads || election_hand_over(k->leadership.election, name) != ELECTION_OK)) {
            run_log(k->run, RUN_ALWAYS, "lease lost as the command finished; another host may run it again");
        }
        return true;
    }
    if (!leads || mono_sub(now, k->started_at) >= START_PACE_MS * INT64_C(1000)) {
        leadership_release(&k->leadership, false); /* whoever waits comes first */
        k->stage = WAITING;
    }
    return false;
}

/* Until nothing changes any more. True: all is over, with this exit code. */
static bool advance(struct supervisor *k, int *code)
{
    enum stage before;
    do {
        struct mono now = clock_mono(&clock_system);
        before = k->stage;
        switch (k->stage) {
        case WAITING:
            if (wait_to_lead(k, now, code)) {
                return true;
            }
            break;
        case ASKING:
            ask_front(k, now);
            break;
        case RUNNING:
            look_after(k, now);
            break;
        case ENDING:
            end_all(k, now);
            break;
        case RESTING:
            if (rest(k, now, code)) {
                return true;
            }
            break;
        }
    } while (k->stage != before);
    return false;
}

static struct mono next_look(const struct supervisor *k, struct mono now)
{
    struct mono half = {now.us + (k->end.us - now.us) / 2}; /* until then it was renewed, mostly */
    struct mono ask = deadlines_ask(&k->run->times, k->end);
    switch (k->stage) {
    case WAITING:
        return k->wait.check_at;
    case ASKING:
        return mono_add_ms(k->asked_at, ASK_MS);
    case RUNNING:
        return mono_min(mono_min(half, ask), mono_min(health_wake(&k->health), timeout_at(k)));
    case ENDING:
        return deadlines_look(mono_min(k->kill_at, k->end), now);
    case RESTING:
        return mono_min(ask, mono_add_ms(k->started_at, START_PACE_MS));
    }
    return now;
}

static void wait_for_news(struct supervisor *k)
{
    struct election_context *context = leadership_context(&k->leadership);
    bool looks = context != NULL && k->stage != WAITING && k->stage != ENDING;
    struct pollfd fds[] = {{.fd = k->signals, .events = POLLIN},
                           {.fd = k->link, .events = POLLIN},
                           {.fd = k->leadership.news, .events = POLLIN},
                           {.fd = k->timer, .events = POLLIN},
                           {.fd = looks ? election_context_fd(context) : -1, .events = POLLIN}};
    struct signalfd_siginfo info;
    uint64_t ignored;
    run_set_timer(k->timer, next_look(k, clock_mono(&clock_system)));
    (void)poll(fds, 5, -1);
    while (read(k->signals, &info, sizeof info) == sizeof info) {
    }
    (void)!read(k->leadership.news, &ignored, sizeof ignored);
    if (fds[4].revents != 0 && !election_context_is_over(context)) {
        (void)poll(NULL, 0, 1); /* for a deadline that a renewal is just moving */
    }
    on_children(k);
    on_notes(k);
}

/* --- life --- */

/* Readmitting a restarted Redis node takes seconds. If only short jobs use the store, no other process would complete it. */
static void finish_readmission(struct supervisor *k)
{
    struct mono deadline = mono_add_ms(clock_mono(&clock_system), READMIT_MS);
    struct job_status status;
    job_status(k->leadership.election, &status);
    while (status.readmitting && !status.failing && k->leaving == 0 && k->link >= 0 &&
           mono_before(clock_mono(&clock_system), deadline)) {
        (void)poll(&(struct pollfd){.fd = k->link, .events = POLLIN}, 1, READMIT_POLL_MS);
        on_notes(k);
        job_status(k->leadership.election, &status);
    }
}

int supervisor_run(struct run *run, int link)
{
    sigset_t children;
    struct supervisor k = {.run = run,
                           .link = link,
                           .timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK),
                           .health = {.command = run->options->health_cmd,
                                      .interval_us = run->options->health_interval_us,
                                      .failures_max = run->options->health_failures,
                                      .mask = &run->mask,
                                      .nice = run->nice}};
    (void)sigemptyset(&children);
    (void)sigaddset(&children, SIGCHLD);
    k.signals = signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
    int code = leadership_begin(&k.leadership, run);
    if (code != 0) {
        return code;
    }
    k.attempt.leadership = &k.leadership;
    wait_init(&k.wait, &k.leadership, &k.attempt, clock_mono(&clock_system));
    run_send(link, RUN_STATUS, 0, "campaigning");
    while (!advance(&k, &code)) {
        wait_for_news(&k);
    }
    leadership_retire(&k.leadership);
    if (k.started_at.us != 0) {
        finish_readmission(&k);
    }
    leadership_end(&k.leadership);
    atomic_store(&run->bond->interrupted, k.leaving == SIGINT && code == 128 + SIGINT);
    mem_free(k.env);
    return code;
}
