/* electctl pause: stops background work, and holds its leases while a command runs (../DESIGN.md). */
#include <errno.h>
#include <inttypes.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/map.h"
#include "core/pause_name.h"
#include "electctl/pause/child.h"
#include "electctl/pause/report.h"
#include "electctl/pause/selection.h"
#include "electctl/run/spawn.h"

#define TICK_MS         50
#define LIST_MS         2000
#define LIST_RETRY_MS   30000
#define PROGRESS_MS     1000
#define DEFAULT_WAIT_MS 300000
/* A vacant election is not listed, so --all outwaits the longest routine vacancy, which follows a step-down. */
#define VACANCY_MS 3000
/* Long enough for a drain that is in progress with the default term. */
#define RELEASE_MS 7000
#define HOST_BYTES 65

/* The exit statuses match those of `run`. */
enum {
    STATUS_START_OVER = -1,
    STATUS_UNAVAILABLE = 69,
    STATUS_NOT_STOPPED = 73,
    STATUS_WORK_RAN = 75,
    STATUS_REJECTED = 78,
    STATUS_SIGNAL = 128
};

struct pause_options {
    bool all;
    int64_t for_us;
    int64_t term_us;
    int64_t drain_us;
    int64_t wait_us;
};

const struct option options_pause[] = {
    OPTION(BOOL, struct pause_options, all, 0, "all", NULL, NULL,
           "Pause all elections, shard groups and jobs, in every kind unless --kind is given"),
    OPTION(DURATION, struct pause_options, for_us, 0, "for", "TIME", NULL,
           "Without a command, resume after this time instead of at Ctrl-C", .low = CONFIG_MS_US,
           .high = 720 * CONFIG_HOUR_US),
    OPTION(DURATION, struct pause_options, term_us, 't', "term", "TIME", "15s",
           "Lease duration. A longer term outlasts longer outages. If electctl is killed, the work "
           "resumes after one term, even if the command is still running",
           .low = CONFIG_SECOND_US, .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct pause_options, drain_us, 0, "drain", "TIME", "1m",
           "Time for each leader to stop its work", .low = CONFIG_MS_US, .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct pause_options, wait_us, 'w', "wait", "TIME", NULL,
           "Maximum time until all work has stopped, including running jobs "
           "(default: 5m more than --drain, after any earlier pause has ended)",
           .low = CONFIG_MS_US, .high = 720 * CONFIG_HOUR_US),
    OPTION_END(struct pause_options)};

struct pause_state {
    const struct pause_options *options;
    char *const *command; /* NULL if there is none */
    struct pause_selection selection;
    struct pause_settings settings;
    char id[HOST_BYTES + 16];
    struct ctl_session session;
    struct pause_holder *holder;
    struct mono deadline; /* of --wait, or MONO_NEVER */
    bool is_in_effect;
    bool is_list_failing;
    int signal; /* the signal that has ended the wait or the command, or 0 */
    struct buf names;
};

static struct mono time_now(void)
{
    return clock_mono(&clock_system);
}

static bool is_rejection(enum err err)
{
    return err_exit(err) == OUTCOME_USAGE_ERROR || err == EA_CONFIG;
}

static const char *cause_of(const struct ctl_response *response)
{
    return response->err != EA_OK ? response->error.text : response_text(response, "message");
}

/* --- filters --- */

static bool is_any(const struct pause_lease *lease, struct mono now)
{
    return true;
}

static bool is_pending(const struct pause_lease *lease, struct mono now)
{
    return !pause_lease_is_held(lease, now);
}

static bool is_rejected(const struct pause_lease *lease, struct mono now)
{
    return is_rejection(lease->error.code);
}

static bool has_expired_leader(const struct pause_lease *lease, struct mono now)
{
    return lease->expired_leader[0] != '\0';
}

/* A job is never drained. */
static bool has_expired_drain(const struct pause_lease *lease, struct mono now)
{
    return has_expired_leader(lease, now) && !lease->is_job;
}

/* Two pauses that start together can each get some of the leases. The one with the higher ID starts over. */
static bool must_yield(const struct pause_lease *lease, struct mono now)
{
    struct str other = pause_id(str_of(lease->leader));
    return other.n > 0 && str_cmp(other, str_of(lease->settings->id)) < 0;
}

static bool is_unreported(const struct pause_lease *lease, struct mono now)
{
    return lease->has_gap;
}

static bool may_have_run(const struct pause_lease *lease, struct mono now)
{
    return lease->may_have_run;
}

static bool is_unreleased(const struct pause_lease *lease, struct mono now)
{
    return lease->step != PAUSE_DONE;
}

static bool find(struct pause_state *state, pause_filter *matches, bool explains)
{
    return pause_describe(state->holder, matches, explains, &state->names) > 0;
}

/* --- stopping the work; each function returns 0 or an exit status --- */

static int check_signal(struct pause_state *state)
{
    state->signal = pause_child_take_signal();
    return state->signal != 0 ? STATUS_SIGNAL + state->signal : 0;
}

/* Retries for a while, because the first listing of a large Redis database fails until it has been scanned. */
static int list_targets(struct pause_state *state, bool checks_names, json_t **out)
{
    const struct ctl_response *response = &state->session.response;
    struct mono deadline = mono_min(state->deadline, mono_add_ms(time_now(), LIST_RETRY_MS));
    for (bool is_first = true;
         (*out = pause_select(&state->session, &state->selection, checks_names)) == NULL; is_first = false) {
        if (!err_retryable(response->result) || session_loop(&state->session) == NULL ||
            !mono_before(time_now(), deadline)) {
            (void)output_failure(response, OUTPUT_TEXT);
            return is_rejection(response->result) || response->result == EA_NOT_FOUND ? STATUS_REJECTED
                                                                                      : STATUS_UNAVAILABLE;
        }
        if (is_first && isatty(STDERR_FILENO)) {
            pause_report("waiting for the list of elections: %s", cause_of(response));
        }
        session_wait(&state->session, PROGRESS_MS);
        int status = check_signal(state);
        if (status != 0) {
            return status;
        }
    }
    return 0;
}

/* Takes ownership of `targets`. */
static void add_targets(struct pause_state *state, json_t *targets)
{
    for (void *at = json_object_iter(targets); at != NULL; at = json_object_iter_next(targets, at)) {
        const json_t *target = json_object_iter_value(at);
        const struct election_name name = {str_of(object_text(target, "kind")),
                                           str_of(object_text(target, "election"))};
        struct pause_lease *lease =
            pause_holder_add(state->holder, name, json_is_true(json_object_get(target, "is_job")));
        lease->has_gap = lease->has_gap || (state->is_in_effect && !lease->is_relied_on);
        lease->is_relied_on = state->is_in_effect;
    }
    json_decref(targets);
}

static struct str host_of_other_pause(json_t *targets)
{
    struct str host = STR("");
    for (void *at = json_object_iter(targets); at != NULL && host.n == 0;
         at = json_object_iter_next(targets, at)) {
        host = pause_host(str_of(object_text(json_object_iter_value(at), "leader")));
    }
    return host;
}

/*
 * Adds the selected elections to `targets` until no other pause holds one. They accumulate, because an election is
 * not listed just after that pause has released it.
 */
static int wait_for_other_pauses(struct pause_state *state, json_t *targets)
{
    for (bool is_waiting = false;; is_waiting = true) {
        json_t *listed;
        int status = list_targets(state, false, &listed);
        if (status != 0) {
            return status;
        }
        struct str host = host_of_other_pause(listed);
        bool is_free = host.n == 0;
        if (!is_free && !is_waiting) {
            pause_report("waiting for the pause on \"%.*s\" to end", STR_ARG(host));
        }
        (void)json_object_update_new(targets, listed);
        status = check_signal(state);
        if (is_free || status != 0) {
            return status;
        }
        if (!mono_before(time_now(), state->deadline)) {
            pause_report("cannot pause: --wait has expired before the other pause has ended");
            return STATUS_NOT_STOPPED;
        }
        session_wait(&state->session, PROGRESS_MS);
    }
}

static int check_progress(struct pause_state *state, struct mono deadline)
{
    if (find(state, is_rejected, true)) {
        pause_report("cannot pause %s", state->names.p);
        return STATUS_REJECTED;
    }
    bool suggests_drain = find(state, has_expired_drain, false);
    if (find(state, has_expired_leader, true)) {
        pause_report("cannot pause %s: the lease expired before the leader stopped, so its work may still be "
                     "running; check that process%s",
                     state->names.p, suggests_drain ? ", and use a longer --drain if it is alive" : "");
        return STATUS_NOT_STOPPED;
    }
    if (!mono_before(time_now(), deadline) && find(state, is_pending, true)) {
        pause_report("cannot pause %s: the work has not stopped within --wait", state->names.p);
        return STATUS_NOT_STOPPED;
    }
    return find(state, must_yield, false) ? STATUS_START_OVER : check_signal(state);
}

static int wait_until_stopped(struct pause_state *state)
{
    struct mono deadline = state->options->wait_us > 0
                               ? state->deadline
                               : mono_add_ms(time_now(), state->settings.drain_ms + DEFAULT_WAIT_MS);
    struct mono report_at = isatty(STDERR_FILENO) ? mono_add_ms(time_now(), PROGRESS_MS) : MONO_NEVER;
    struct mono earliest = mono_add_ms(time_now(), state->options->all ? VACANCY_MS : 0);
    uint64_t reported = 0;
    for (;;) {
        session_wait(&state->session, TICK_MS);
        bool is_complete = !find(state, is_pending, false) && !mono_before(time_now(), earliest);
        json_t *listed = NULL; /* An election may have been vacant at the last listing. */
        int status = is_complete ? list_targets(state, false, &listed) : 0;
        add_targets(state, listed);
        status = status != 0 ? status : check_progress(state, deadline);
        bool is_waiting = find(state, is_pending, true);
        if (status != 0 || (is_complete && !is_waiting)) {
            return status;
        }
        uint64_t hash = str_hash(buf_str(&state->names), 0);
        if (is_waiting && hash != reported && !mono_before(time_now(), report_at)) {
            pause_report("waiting for %s", state->names.p);
            reported = hash;
            report_at = mono_add_ms(time_now(), PROGRESS_MS);
        }
    }
}

/* --- while the work is paused --- */

static void add_new_work(struct pause_state *state)
{
    json_t *listed = pause_select(&state->session, &state->selection, false);
    if (listed == NULL && !state->is_list_failing) {
        pause_report("warning: cannot check for newly deployed work: %s", cause_of(&state->session.response));
    } else if (listed != NULL && state->is_list_failing) {
        pause_report("checking for newly deployed work again");
    }
    state->is_list_failing = listed == NULL;
    add_targets(state, listed);
}

/* Warns of new work and lost leases, once each. Returns whether a reported gap is still open. */
static bool report_gaps(struct pause_state *state, bool is_open)
{
    struct pause_lease *lease;
    for (size_t i = 0; (lease = pause_holder_at(state->holder, i)) != NULL; i++) {
        lease->has_gap = (lease->has_gap || is_pending(lease, time_now())) && !lease->is_gap_reported;
    }
    if (find(state, is_unreported, true)) {
        pause_report("warning: not paused, because the work is new or its lease was lost: %s; pausing it now",
                     state->names.p);
        is_open = true;
    }
    for (size_t i = 0; (lease = pause_holder_at(state->holder, i)) != NULL; i++) {
        lease->is_gap_reported = (lease->is_gap_reported || lease->has_gap) && is_pending(lease, time_now());
        lease->has_gap = false;
    }
    if (is_open && !find(state, is_pending, false)) {
        pause_report("the pause holds all leases again");
        return false;
    }
    return is_open;
}

static void report_start(struct pause_state *state)
{
    (void)find(state, is_any, false);
    if (state->command == NULL) {
        struct buf line = BUF_EMPTY;
        output_escape(&line, state->names.p);
        (void)printf("paused %.*s; press Ctrl-C to resume\n", STR_ARG(buf_str(&line)));
        (void)fflush(stdout);
        buf_fini(&line);
    } else if (isatty(STDERR_FILENO)) {
        pause_report("paused %s", state->names.p);
    }
}

/* Returns the command's exit status, or 0 without a command. */
static int hold(struct pause_state *state)
{
    struct mono end =
        state->options->for_us > 0 ? mono_add_us(time_now(), state->options->for_us) : MONO_NEVER;
    struct mono list_at = mono_add_ms(time_now(), LIST_MS);
    struct pause_lease *lease;
    bool has_open_gap = false;
    int status = 0;
    report_start(state);
    if (state->command != NULL && !pause_child_start(state->command)) {
        pause_report("cannot create a process: %s", strerror(errno));
        return SPAWN_NOT_EXECUTABLE;
    }
    state->is_in_effect = true;
    for (size_t i = 0; (lease = pause_holder_at(state->holder, i)) != NULL; i++) {
        lease->is_relied_on = true;
        lease->has_gap = false;
    }
    while (state->command != NULL ? !pause_child_has_exited(&status)
                                  : pause_child_take_signal() == 0 && mono_before(time_now(), end)) {
        if (!mono_before(time_now(), list_at)) {
            add_new_work(state);
            has_open_gap = report_gaps(state, has_open_gap);
            list_at = mono_add_ms(time_now(), LIST_MS);
        }
        session_wait(&state->session, TICK_MS);
    }
    if (!state->is_list_failing) {
        add_new_work(state);
    }
    if (state->is_list_failing && state->options->all) { /* The exit status depends on this retry. */
        add_new_work(state);
    }
    for (size_t i = 0; (lease = pause_holder_at(state->holder, i)) != NULL; i++) {
        lease->may_have_run = lease->may_have_run || is_pending(lease, time_now());
    }
    state->signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    return state->signal != 0 ? STATUS_SIGNAL + state->signal : WEXITSTATUS(status);
}

static void release(struct pause_state *state)
{
    struct mono deadline = MONO_NEVER;
    size_t before = SIZE_MAX;
    pause_holder_release(state->holder);
    for (size_t left; (left = pause_describe(state->holder, is_unreleased, true, &state->names)) > 0;
         before = left) {
        deadline = left < before ? mono_add_ms(time_now(), RELEASE_MS) : deadline;
        if (!mono_before(time_now(), deadline)) {
            pause_report("warning: cannot release %s; the work can stay paused for one more term",
                         state->names.p);
            return;
        }
        session_wait(&state->session, TICK_MS);
    }
}

/* --- the command --- */

/* Each attempt has its own ID, so that a late resignation cannot end a lease of the next. */
static void choose_id(struct pause_state *state)
{
    char host[HOST_BYTES] = "";
    struct error error;
    bool has_host =
        gethostname(host, sizeof host - 1) == 0 && name_check("host", str_of(host), &error) == EA_OK;
    (void)snprintf(state->id, sizeof state->id, "%s.%08" PRIx32, has_host ? host : "unknown",
                   (uint32_t)rng_next(loop_rng(session_loop(&state->session))));
}

static int attempt_pause(struct pause_state *state, json_t *targets)
{
    int status = wait_for_other_pauses(state, targets);
    if (status != 0) {
        return status;
    }
    choose_id(state);
    state->holder = pause_holder_new(&state->session, &state->settings);
    add_targets(state, json_incref(targets));
    status = wait_until_stopped(state);
    if (status == 0) {
        status = hold(state);
    }
    release(state);
    bool had_gap = find(state, may_have_run, false);
    bool is_unchecked = state->is_list_failing && state->options->all;
    if (had_gap) {
        pause_report("work may have run during the pause: %s", state->names.p);
    }
    if (is_unchecked) {
        pause_report("new work may have run during the pause: the last check for newly deployed work failed");
    }
    if (had_gap || is_unchecked) {
        if (state->command != NULL) {
            pause_report("the command exited with status %d", status);
        }
        status = STATUS_WORK_RAN;
        state->signal = 0;
    }
    pause_holder_free(state->holder);
    return status;
}

static enum err check_arguments(const struct pause_state *state, struct error *error)
{
    const struct pause_selection *selection = &state->selection;
    if (state->options->all == (selection->n_names > 0)) {
        return error_set(error, EA_CONFIG,
                         "pause: specify either names or --all, and put \"--\" before a command");
    }
    if (state->command != NULL && state->command[0] == NULL) {
        return error_set(error, EA_CONFIG, "pause: missing command after \"--\"");
    }
    if (state->command != NULL && state->options->for_us > 0) {
        return error_set(error, EA_CONFIG,
                         "--for conflicts with a command, because the pause ends with the command");
    }
    enum err err =
        strcmp(selection->kind, "*") != 0 ? name_check_kind(str_of(selection->kind), error) : EA_OK;
    for (int i = 0; i < selection->n_names && err == EA_OK; i++) {
        err = name_check("name", str_of(selection->names[i]), error);
    }
    return err;
}

static int run_pause(struct pause_state *state, const struct invocation *invocation)
{
    /* A reader checks the names, so that a mistyped URL or prefix creates no store. */
    session_open_for(&state->session, invocation, 0, DIRECT_READ_ALL);
    json_t *targets;
    int status = list_targets(state, true, &targets);
    status = status != 0 ? status : STATUS_START_OVER;
    state->settings.is_direct = state->session.direct != NULL;
    if (targets != NULL && state->settings.is_direct) {
        (void)session_close(&state->session, OUTCOME_SUCCESS);
        session_open_for(&state->session, invocation, 0, DIRECT_CHANGE_ALL);
    }
    while (status == STATUS_START_OVER) {
        status = attempt_pause(state, targets);
    }
    json_decref(targets);
    buf_fini(&state->names);
    (void)session_close(&state->session, OUTCOME_NEGATIVE);
    return status;
}

int command_pause(const struct invocation *invocation)
{
    const struct pause_options *options = invocation->command_options;
    struct error error = ERROR_NONE;
    struct pause_state state = {
        .options = options,
        .command = invocation->after_dashes,
        .selection = {.kind = options->all && command_selected_kind(invocation) == NULL
                                  ? "*"
                                  : invocation->global->kind,
                      .names = invocation->args,
                      .n_names = invocation->after_dashes != NULL
                                     ? (int)(invocation->after_dashes - invocation->args)
                                     : invocation->n_args},
        .settings = {.id = state.id,
                     .term_ms = (int32_t)(options->term_us / 1000),
                     .drain_ms = (int32_t)(options->drain_us / 1000)},
        .deadline = options->wait_us > 0 ? mono_add_us(time_now(), options->wait_us) : MONO_NEVER,
    };
    if (check_arguments(&state, &error) != EA_OK) {
        return command_fail(&error);
    }
    int status = state.command != NULL ? spawn_check(state.command[0]) : 0;
    if (status != 0) {
        pause_report("%s: %s", state.command[0],
                     status == SPAWN_NOT_FOUND ? "command not found" : "not executable");
        return status;
    }
    pause_child_catch_signals();
    status = run_pause(&state, invocation);
    if (state.signal == SIGINT) { /* A shell script stops at Ctrl-C only if its child dies of that signal. */
        (void)signal(SIGINT, SIG_DFL);
        (void)raise(SIGINT);
    }
    return status;
}
