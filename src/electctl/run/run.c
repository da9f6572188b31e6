/* Parses the options of `electctl run` and starts its processes. */
#include "electctl/run/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/mem.h"
#include "base/random.h"
#include "electctl/command.h"
#include "electctl/run/process_tree.h"
#include "electctl/run/spawn.h"

#define COMMAND_LINE_MAX    ((size_t)1 << 20)
#define LINE_BYTES          1024
#define SAY_MS              100
#define TERM_MAX_US         CONFIG_HOUR_US
#define TERM_MIN_US         (300 * CONFIG_MS_US)
#define PRIORITY_MAX        1000000
#define HEALTH_FAILURES_MAX 1000

static const struct config_word layout_words[] = {
    {"flat", ELECTION_REDIS_FLAT, false}, {"kind", ELECTION_REDIS_KIND, false}, {NULL, 0, false}};

const struct option options_run[] = {
    OPTION(TEXT, struct run_options, redis, 0, "redis", "URL,...", NULL,
           "elects on these Redis servers, an odd number, without an agent", .variable = "ELECTCTL_REDIS"),
    OPTION(TEXT, struct run_options, agent, 0, "agent", "HOST:PORT,...", NULL,
           "elects at these agents; another is asked when one fails (default: --host)"),
    OPTION(BOOL, struct run_options, once, 0, "once", NULL, NULL,
           "the command is to succeed once: whoever waits meanwhile, or comes within a term, ends with 0"),
    OPTION(BOOL, struct run_options, restart, 0, "restart", NULL, NULL,
           "when the command or the leadership has ended, stands for election again"),
    OPTION(DURATION, struct run_options, term_us, 't', "term", "TIME", "15s",
           "so long after a crash another one leads", .low = TERM_MIN_US, .high = TERM_MAX_US),
    OPTION(DURATION, struct run_options, kill_after_us, 0, "kill-after", "TIME", NULL,
           "from TERM to KILL when the leadership is lost (default: a third of the term, at most 5s)",
           .low = CONFIG_MS_US, .high = TERM_MAX_US),
    OPTION(TEXT, struct run_options, candidate, 0, "candidate", "NAME", NULL,
           "who stands; never the same twice at a time (default: the host's name and something random)",
           .high = RUN_CANDIDATE_BYTES),
    OPTION(COUNT, struct run_options, priority, 0, "priority", "NUMBER", NULL,
           "the lowest leads while it lives; for all candidates or none", .low = 1, .high = PRIORITY_MAX),
    OPTION(TEXT, struct run_options, health_cmd, 0, "health-cmd", "COMMAND", NULL,
           "for sh; the leadership is given up when it has failed --health-failures times in a row"),
    OPTION(DURATION, struct run_options, health_interval_us, 0, "health-interval", "TIME", "10s",
           "between two health commands, and the time that one has", .low = 10 * CONFIG_MS_US,
           .high = CONFIG_HOUR_US),
    OPTION(COUNT, struct run_options, health_failures, 0, "health-failures", "NUMBER", "3",
           "see --health-cmd", .low = 1, .high = HEALTH_FAILURES_MAX),
    OPTION(TEXT, struct run_options, redis_prefix, 0, "redis-prefix", "TEXT", "ela",
           "what all keys begin with, as at the agents"),
    OPTION(ENUM(layout), struct run_options, redis_layout, 0, "redis-layout", "LAYOUT", "flat",
           "redis.key_layout of the agents", .words = layout_words),
    OPTION(BOOL, struct run_options, verbose, 'v', "verbose", NULL, NULL,
           "says who leads, as it does on a terminal, and what is wrong with the store"),
    OPTION_END(struct run_options)};

/* --- what both processes use --- */

void run_say(const struct run *run, enum run_voice voice, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list arguments;
    bool on_terminal = voice == RUN_ON_TERMINAL && isatty(STDERR_FILENO) == 1;
    if (voice != RUN_ALWAYS && !run->options->verbose && !on_terminal) {
        return;
    }
    int head = snprintf(line, sizeof line, "electctl: ");
    va_start(arguments, format);
    int n = vsnprintf(line + head, sizeof line - (size_t)head - 1, format, arguments);
    va_end(arguments);
    size_t length = strnlen(line, sizeof line - 2);
    line[length] = '\n';
    if (n >= 0) {
        (void)fd_offer(STDERR_FILENO, line, length + 1, SAY_MS);
    }
}

void run_set_timer(int fd, struct mono at)
{
    struct itimerspec spec = {.it_value = {0, 0}};
    if (at.us != MONO_NEVER.us) {
        spec.it_value = (struct timespec){.tv_sec = at.us / 1000000, .tv_nsec = at.us % 1000000 * 1000 + 1};
    }
    (void)timerfd_settime(fd, TFD_TIMER_ABSTIME, &spec, NULL);
}

void run_send(int fd, enum run_note_what what, int value, const char *text)
{
    struct run_note note = {.what = what, .value = value};
    (void)snprintf(note.text, sizeof note.text, "%s", text != NULL ? text : "");
    (void)send(fd, &note, sizeof note,
               MSG_DONTWAIT | MSG_NOSIGNAL); /* a full socket belongs to one that is stopped */
}

bool run_receive(int fd, struct run_note *out, bool *gone)
{
    ssize_t got = recv(fd, out, sizeof *out, MSG_DONTWAIT);
    *gone = got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);
    return got == sizeof *out;
}

/* --- the command line --- */

static enum err name_candidate(struct run *run, struct error *error)
{
    char host[RUN_CANDIDATE_BYTES + 1] = "";
    struct rng rng;
    if (str_ends(str_of(run->options->candidate), STR(RUN_DONE))) {
        return error_set(error, EA_CONFIG,
                         "--candidate: a name that ends with " RUN_DONE " says that --once is done");
    }
    if (run->options->candidate != NULL) {
        (void)snprintf(run->candidate, sizeof run->candidate, "%s", run->options->candidate);
        return EA_OK;
    }
    if (gethostname(host, sizeof host - 1) != 0) {
        return error_set_errno(error, EA_CONFIG, errno, "this machine has no name; say --candidate=NAME");
    }
    rng_seed_system(&rng);
    (void)snprintf(run->candidate, sizeof run->candidate, "%s.%08x", host[0] != '\0' ? host : "localhost",
                   (unsigned)(rng_next(&rng) & UINT32_MAX));
    return EA_OK;
}

static enum err check(struct run *run, const struct call *call, struct error *error)
{
    const struct run_options *options = run->options;
    if (options->redis != NULL && options->agent != NULL) {
        return error_set(error, EA_CONFIG, "--redis and --agent: one of them holds the election");
    }
    run->agent = options->redis != NULL ? NULL : options->agent != NULL ? options->agent : call->shared->host;
    enum err err = deadlines_plan(&run->times, options->term_us / 1000, options->kill_after_us / 1000, error);
    return err == EA_OK ? name_candidate(run, error) : err;
}

/* Copies: the keeper writes its own name over the command line. */
static char **copy_command(char *const *words, int n)
{
    char **copy = mem_zalloc(((size_t)n + 1) * sizeof(char *));
    for (int i = 0; i < n; i++) {
        copy[i] = mem_text(str_of(words[i]));
    }
    return copy;
}

static void free_command(char **command)
{
    for (char **word = command; *word != NULL; word++) {
        mem_free(*word);
    }
    mem_free(command);
}

/* --- the processes --- */

/* `pkill electctl`, also with -f and -9, ends the front alone: the keeper then ends the command in order. */
static void rename_process(const char *name)
{
    char *begin = program_invocation_name;
    size_t room = environ[0] != NULL && environ[0] > begin ? (size_t)(environ[0] - begin) : 0;
    (void)prctl(PR_SET_NAME, name);
    if (room > strlen(name) && room < COMMAND_LINE_MAX) {
        memset(begin, 0, room);
        (void)snprintf(begin, room, "%s", name);
    }
}

/* Waits until nobody can write to `alive` any more. If a command still runs then, both that guard it were killed. */
static _Noreturn void witness(const struct run *run, int alive)
{
    char none;
    (void)setsid();
    (void)close_range(0, (unsigned)alive - 1, 0);
    (void)close_range((unsigned)alive + 1, ~0U, 0);
    rename_process("leader-witness");
    while (read(alive, &none, 1) < 0 && errno == EINTR) {
    }
    pid_t group = atomic_load(&run->bond->group);
    if (group > 0) {
        (void)kill(-group, SIGKILL);
    }
    _exit(0);
}

/* Front and keeper hold the other end, and nobody else. Without a witness they guard each other all the same. */
static void start_witness(const struct run *run, const int alive[2])
{
    if (fork() == 0) {
        (void)close(alive[1]);
        witness(run, alive[0]);
    }
    (void)close(alive[0]);
}

static int become_keeper(struct run *run, int link)
{
    (void)setpgid(0, 0); /* the terminal's signals are the front's */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    rename_process("leader-keeper");
    return supervisor_run(run, link);
}

static int run_all(struct run *run)
{
    int link[2];
    int alive[2];
    sigset_t all;
    (void)signal(SIGCHLD, SIG_DFL); /* ignored, children would leave no exit code */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &run->mask);
    run->nice = getpriority(PRIO_PROCESS, 0);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, link) != 0 || pipe2(alive, O_CLOEXEC) != 0) {
        run_say(run, RUN_ALWAYS, "cannot make a socket: %s", strerror(errno));
        return err_exit(EA_IO);
    }
    start_witness(run, alive);
    pid_t keeper = fork();
    if (keeper < 0) {
        run_say(run, RUN_ALWAYS, "cannot make a process: %s", strerror(errno));
        return err_exit(EA_IO);
    }
    (void)close(link[keeper == 0 ? 0 : 1]);
    bool hurries = process_tree_boost(0);
    int code = keeper > 0 ? frontend_run(run, keeper, link[0]) : become_keeper(run, link[1]);
    if (hurries) {
        process_tree_end_boost();
    }
    return code;
}

int command_run(const struct call *call)
{
    struct error error = ERROR_NONE;
    struct run run = {.options = call->own, .shared = call->shared};
    if (check(&run, call, &error) != EA_OK) {
        return command_fail(&error);
    }
    int missing = spawn_check(call->words[1]);
    if (missing != 0) {
        run_say(&run, RUN_ALWAYS, "%s: %s", call->words[1],
                missing == SPAWN_NOT_FOUND ? "no such command" : "it is not executable");
        return missing;
    }
    run.bond = mmap(NULL, sizeof *run.bond, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (run.bond == MAP_FAILED) {
        run_say(&run, RUN_ALWAYS, "out of memory");
        return err_exit(EA_NOMEM);
    }
    char **command = copy_command(call->words, call->n_words);
    run.election = command[0];
    run.command = command + 1;
    int code = run_all(&run);
    free_command(command);
    (void)munmap(run.bond, sizeof *run.bond);
    return code;
}
