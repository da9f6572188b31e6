#include "electctl/jobs_change.h"

#include "electctl/jobs.h"
#include "electctl/jobs_session.h"

#define START_NOTE_MS 3000
#define START_MAX_MS  30000
#define POLL_MIN_MS   25
#define POLL_MAX_MS   500

/* The change of one job, within a command that may change several. */
struct job_step {
    const char *name;
    bool waits; /* for a lease that is held */
    /* If not NULL, a job whose lease is held is appended to this array, which is not an error. */
    json_t *busy;
    struct wall paused_until; /* The end of the pause that this command has set, or 0. */
};

/* Prints "NAME TEXT". In JSON, prints the job's kind and name, and `members`, which it releases. */
static void print_result(const struct jobs_session *job, const char *text, json_t *members)
{
    if (job->invocation.global->output == OUTPUT_JSON) {
        json_t *out = json_pack("{s:o,s:s}", "kind", output_json_string(str_of(job->session.kind)),
                                "election", job->name);
        (void)json_object_update(out, members);
        output_json_new(out);
    } else {
        struct buf line = BUF_EMPTY;
        output_escape(&line, job->name);
        buf_add_str(&line, STR(" "));
        output_escape(&line, text);
        buf_add_str(&line, STR("\n"));
        (void)command_print(&line, OUTCOME_SUCCESS);
    }
    (void)fflush(stdout); /* With --all, the next job can take a long time. */
    json_decref(members);
}

/* --- changing the record --- */

static enum err check_change(struct jobs_session *job, enum job_change change)
{
    char until[WALL_TEXT_BYTES];
    switch (change) {
    case JOB_CHANGE_OLD_RUNNER:
        return jobs_session_fail(job, EA_CANCELLED,
                                 "it was recorded by a release before 0.4.0; upgrade the service's library, "
                                 "or upgrade electctl on the job's hosts and let it run once");
    case JOB_CHANGE_IS_COMMAND:
        return jobs_session_fail(job, EA_CANCELLED, "it is a command of electctl run; start it on its host");
    case JOB_CHANGE_IS_PAUSED:
        wall_format(job->record.paused_until, until);
        return jobs_session_fail(job, EA_CANCELLED, "it is paused until %s; use electctl jobs resume", until);
    default:
        return EA_OK;
    }
}

/* Whether another command has ended the pause before `own_end`. */
static bool is_shortened(const struct job_record *record, struct wall own_end, struct wall now)
{
    /* A success removes the time from the record, which stores milliseconds. */
    struct wall end = record->paused_until.us != 0 ? record->paused_until : now;
    return end.us / 1000 < own_end.us / 1000;
}

/* A renewal of the command's own pause must not undo what another operator has done since. */
static enum err apply(struct jobs_session *job, const struct jobs_order *order, const struct job_step *step,
                      enum job_change *change)
{
    struct wall now = clock_wall(&clock_system);
    *change = JOB_CHANGE_NOT_NEEDED;
    if (step->paused_until.us != 0) {
        if (is_shortened(&job->record, step->paused_until, now)) {
            return jobs_session_fail(
                job, EA_CANCELLED,
                "its pause was ended or shortened while this command waited for other jobs");
        }
        if (job->record.paused_until.us > now.us + order->pause_us) {
            return EA_OK;
        }
        jobs_session_note(job, "renewing its pause, which %s while the command waited for other jobs",
                          job_is_paused(&job->record, now) ? "has partly elapsed" : "has ended");
    }
    *change = job_apply(&job->record, order->action, order->pause_us, now);
    return check_change(job, *change);
}

/* Tries the change without the lease first, so that a mistyped name or a rejected action creates nothing. */
static enum err change_record(struct jobs_session *job, const struct jobs_order *order,
                              const struct job_step *step, enum job_change *change)
{
    enum err err = jobs_session_read(job);
    if (err == EA_OK) {
        err = apply(job, order, step, change);
    }
    if (err != EA_OK || *change != JOB_CHANGE_WRITE) {
        return err;
    }
    err = jobs_session_acquire(job, step->waits);
    if (err != EA_OK) {
        return err;
    }
    struct wall previous_end = job->record.paused_until;
    err = apply(job, order, step, change);
    if (*change == JOB_CHANGE_WRITE) {
        err = jobs_session_write(job);
    }
    jobs_session_release(job);
    /* Another operator may be relying on the longer pause. */
    if (err == EA_OK && order->action == JOB_ACTION_PAUSE && job->record.paused_until.us < previous_end.us) {
        char until[WALL_TEXT_BYTES];
        wall_format(previous_end, until);
        jobs_session_note(job, "this shortens a pause that would have lasted until %s", until);
    }
    return err;
}

static void print_change(const struct jobs_session *job, enum job_action action, enum job_change change)
{
    char until[WALL_TEXT_BYTES];
    char text[2 * WALL_TEXT_BYTES];
    if (action == JOB_ACTION_PAUSE) {
        wall_format(job->record.paused_until, until);
        (void)snprintf(text, sizeof text, "is paused until %s", until);
        print_result(job, text, json_pack("{s:s}", "paused_until", until));
    } else if (action == JOB_ACTION_RESUME) {
        print_result(job, change == JOB_CHANGE_WRITE ? "is resumed" : "is not paused", json_object());
    } else {
        print_result(job, "is no longer listed, until it runs again", json_object());
    }
}

/* --- following a requested run --- */

/* Reads the record. *is_idle is true if a replica could take the lease, and none holds it. */
static enum err read_progress(struct jobs_session *job, bool *is_idle)
{
    const struct ctl_response *response = &job->session.response;
    enum err err = session_submit(&job->session, (struct election_request){.op = OP_INFO});
    *is_idle = response_text(response, "leader")[0] == '\0' && response_number(response, "blocked_for") == 0;
    return err == EA_OK || err == EA_NOT_FOUND ? jobs_session_read(job) : err;
}

/* Returns EA_OK to keep waiting for the start of the run. */
static enum err check_start(struct jobs_session *job, int64_t idle_ms, bool has_expired)
{
    if (job->record.requested.us == 0) {
        return jobs_session_fail(
            job, EA_CANCELLED,
            "the request was removed; electctl jobs forget and releases before 0.4.0 do that");
    }
    if (job_is_paused(&job->record, clock_wall(&clock_system))) {
        return jobs_session_fail(job, EA_CANCELLED,
                                 "it was paused before the run started; the request remains pending");
    }
    if (has_expired || (job->deadline.us == MONO_NEVER.us && idle_ms >= START_MAX_MS)) {
        return jobs_session_fail(
            job, EA_CANCELLED,
            "no replica has started it; the request remains pending, so check that the service is running "
            "and has not reached max_runs");
    }
    if (idle_ms >= START_NOTE_MS) {
        jobs_session_note(job, "waiting for a replica to start the run");
    }
    return EA_OK;
}

/* Returns EA_OK when *attempt has ended, or is still running at the deadline. */
static enum err await_result(struct jobs_session *job, struct job_attempt *attempt)
{
    const struct job_record request = job->record;
    struct mono idle_since = MONO_NEVER;
    enum err err = EA_OK;
    for (int64_t ms = POLL_MIN_MS; jobs_session_tolerates(job, err);
         ms += ms < POLL_MAX_MS ? POLL_MIN_MS : 0) {
        bool is_idle;
        struct wall started = job->record.attempt.started;
        jobs_session_sleep(job, ms);
        err = read_progress(job, &is_idle);
        struct mono now = clock_mono(&clock_system);
        /* An attempt can start between the reads of the leader and the record. */
        is_idle = is_idle && err == EA_OK && started.us == job->record.attempt.started.us;
        idle_since = is_idle ? mono_min(idle_since, now) : MONO_NEVER;
        if (err != EA_OK) {
            continue;
        }
        int64_t idle_ms = is_idle ? mono_sub(now, idle_since) / 1000 : 0;
        bool has_expired = !mono_before(now, job->deadline);
        *attempt = job_requested_attempt(&request, &job->record);
        if (attempt->result == JOB_RESULT_NONE) {
            err = check_start(job, idle_ms, has_expired);
        } else if (attempt->result != JOB_RESULT_RUNNING) {
            return EA_OK;
        } else if (idle_ms >= JOBS_RECLAIM_MS) {
            attempt->result = JOB_RESULT_LOST;
            return EA_OK;
        } else if (has_expired) {
            jobs_session_note(job, "--wait has expired; the run continues");
            return EA_OK;
        } else {
            jobs_session_note(job, "running on \"%s\"", attempt->host);
        }
    }
    if (err_retryable(err)) {
        jobs_session_note(job, "the run was requested, but its result is unknown; see electctl jobs show");
    }
    return err;
}

/* Prints the result of the requested run, and closes the session. */
static enum outcome follow_run(struct jobs_session *job)
{
    struct job_attempt attempt = {.result = JOB_RESULT_NONE};
    enum err err = await_result(job, &attempt);
    if (err == EA_OK) {
        char result[JOBS_RESULT_BYTES];
        char text[ELECTION_TEXT_BYTES];
        json_t *view = job_view_attempt(&attempt);
        (void)snprintf(text, sizeof text, "on %s: %s", attempt.host, jobs_describe_attempt(view, result));
        print_result(job, text, json_pack("{s:o}", "attempt", view));
    }
    enum outcome outcome = jobs_session_close(job, err);
    return err == EA_OK && attempt.result != JOB_RESULT_SUCCEEDED ? OUTCOME_NEGATIVE : outcome;
}

/* --- the commands --- */

static enum outcome change_job(const struct jobs_order *order, struct job_step *step)
{
    struct jobs_session job;
    enum job_change change = JOB_CHANGE_NOT_NEEDED;
    jobs_session_open(&job, order->invocation, step->name, DIRECT_CHANGE, order->deadline);
    enum err err = change_record(&job, order, step, &change);
    if (err == EA_HELD && step->busy != NULL) {
        (void)json_array_append_new(step->busy, json_string(step->name));
        err = EA_OK;
    } else if (err == EA_OK && order->action == JOB_ACTION_RUN) {
        return follow_run(&job);
    } else if (err == EA_OK) {
        print_change(&job, order->action, change);
        step->paused_until = job.record.paused_until;
    }
    return jobs_session_close(&job, err);
}

enum outcome jobs_change(const struct jobs_order *order, const char *name)
{
    return change_job(order, &(struct job_step){.name = name, .waits = order->action != JOB_ACTION_FORGET});
}

static enum outcome list_names(const struct invocation *invocation, json_t *names)
{
    struct ctl_session session;
    size_t i;
    json_t *row;
    enum err err = session_open_jobs(&session, invocation);
    json_array_foreach(json_object_get(session.response.json, "jobs"), i, row)
    {
        if (strcmp(object_text(row, "kind"), session.kind) == 0) {
            (void)json_array_append_new(names, json_string(object_text(row, "election")));
        }
    }
    enum outcome outcome = output_failure(&session.response, invocation->global->output);
    if (err == EA_OK && json_array_size(names) == 0) {
        struct error error;
        (void)error_set(&error, EA_NOT_FOUND, "cannot %s jobs: kind \"%s\" has none; check --kind",
                        invocation->args[0], session.kind);
        outcome = output_error(error.code, str_of(error.text), invocation->global->output);
    }
    return (enum outcome)session_close(&session, outcome);
}

/*
 * The first pauses elapse while the command waits for other jobs, so this renews each that has lost more than a
 * tenth of its duration. A job that is running again is an error, because waiting for it could repeat forever.
 */
static enum outcome renew_pauses(const struct jobs_order *order, json_t *ends, enum outcome worst)
{
    int64_t earliest_us = clock_wall(&clock_system).us + order->pause_us - order->pause_us / 10;
    const char *name;
    json_t *end_us;
    json_object_foreach(ends, name, end_us)
    {
        struct job_step step = {.name = name, .paused_until = {json_integer_value(end_us)}};
        if (step.paused_until.us < earliest_us) {
            step.waits = clock_wall(&clock_system).us < step.paused_until.us;
            enum outcome outcome = change_job(order, &step);
            worst = outcome > worst ? outcome : worst;
        }
    }
    return worst;
}

enum outcome jobs_change_all(const struct jobs_order *order)
{
    json_t *ends = json_object();
    json_t *names = json_array();
    enum outcome worst = list_names(order->invocation, names);
    size_t n_listed = json_array_size(names);
    /* Running jobs move to the end of the list, so that no idle job starts while the command waits for them. */
    for (size_t i = 0; i < json_array_size(names); i++) {
        struct job_step step = {.name = json_string_value(json_array_get(names, i)),
                                .waits = i >= n_listed,
                                .busy = i < n_listed ? names : NULL};
        enum outcome outcome = change_job(order, &step);
        if (step.paused_until.us != 0) {
            (void)json_object_set_new(ends, step.name, json_integer(step.paused_until.us));
        }
        worst = outcome > worst ? outcome : worst;
    }
    if (order->action == JOB_ACTION_PAUSE) {
        worst = renew_pauses(order, ends, worst);
    }
    json_decref(ends);
    json_decref(names);
    return worst;
}
