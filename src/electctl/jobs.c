/*
 * electctl jobs: lists the jobs of `run --schedule` and `run --once-per`. `jobs forget` removes a job from
 * the list.
 */
#include "electctl/jobs.h"

#include <stdio.h>

#include "core/names.h"
#include "electctl/session.h"

#define FORGET_NAME    "electctl/forget"
#define FORGET_TERM_MS 10000
#define SECONDS_BYTES  19 /* length of an RFC 3339 time without its fraction and zone */

/* Returns an integer field. The API encodes 64-bit integers as strings, so both forms are accepted. */
static int64_t number_of(const json_t *object, const char *name)
{
    int64_t number = 0;
    return str_to_i64(str_of(object_text(object, name)), &number)
               ? number
               : json_integer_value(json_object_get(object, name));
}

/* --- formatting one job --- */

void jobs_add_record(json_t *info, const struct job_record *record)
{
    const struct job_success *success = &record->success;
    const struct job_attempt *attempt = &record->attempt;
    struct wall now = clock_wall(&clock_system);
    bool has_leader = object_text(info, "leader")[0] != '\0';
    if (success->invoked.us != 0) {
        (void)json_object_set_new(info, "last_success",
                                  json_pack("{s:o,s:o,s:s,s:s}", "invoked_at",
                                            output_json_time(success->invoked), "finished_at",
                                            output_json_time(success->finished), "host", success->host,
                                            "candidate", success->candidate));
    }
    if (record->forgotten) {
        return;
    }
    json_t *job = json_pack("{s:s,s:s,s:o}", "state", job_state_name(job_state(record, has_leader, now)),
                            "schedule", record->schedule, "due_at", output_json_time(record->due));
    if (attempt->result != JOB_RESULT_NONE) {
        (void)json_object_set_new(
            job, "last_attempt",
            json_pack("{s:o,s:s,s:i,s:s,s:I,s:I}", "at", output_json_time(attempt->started), "result",
                      job_result_name(job_attempt_result(record, has_leader, now)), "status", attempt->status,
                      "host", attempt->host, "duration", (json_int_t)attempt->duration_ms, "attempts",
                      (json_int_t)attempt->number));
    }
    (void)json_object_set_new(info, "job", job);
}

const char *jobs_describe_attempt(const json_t *attempt, char out[JOBS_RESULT_BYTES])
{
    const char *result = object_text(attempt, "result");
    struct buf text = BUF_EMPTY;
    char span[OUTPUT_DURATION_BYTES];
    buf_format(&text, "%s", result);
    if (strcmp(result, "failed") == 0) {
        buf_format(&text, " with status %lld", (long long)number_of(attempt, "status"));
    }
    if (number_of(attempt, "duration") > 0) {
        buf_format(&text, " after %s", output_duration_ms(number_of(attempt, "duration"), span));
    }
    if (number_of(attempt, "attempts") > 1) {
        buf_format(&text, " (attempt %lld)", (long long)number_of(attempt, "attempts"));
    }
    (void)snprintf(out, JOBS_RESULT_BYTES, "%.*s", STR_ARG(buf_str(&text)));
    buf_fini(&text);
    return out;
}

/* --- listing jobs --- */

static bool needs_attention(const json_t *job)
{
    const char *state = object_text(job, "state");
    return strcmp(state, job_state_name(JOB_FAILED)) == 0 || strcmp(state, job_state_name(JOB_OVERDUE)) == 0;
}

static void add_cell(struct output_table *table, const char *text)
{
    output_table_add(table, STYLE_PLAIN, text[0] != '\0' ? text : "-");
}

static void add_time(struct output_table *table, const char *at)
{
    output_table_format(table, STYLE_PLAIN, "%.*s%s", SECONDS_BYTES, at, at[0] != '\0' ? "Z" : "-");
}

static void print_jobs(const json_t *jobs)
{
    static const char *const heads[] = {"KIND",         "JOB",    "STATE", "SCHEDULE",
                                        "LAST SUCCESS", "DUE BY", "HOST",  "LAST ATTEMPT"};
    struct output_table table = {.columns = sizeof heads / sizeof *heads};
    char text[JOBS_RESULT_BYTES];
    size_t i;
    json_t *job;
    output_table_add_header(&table, heads);
    json_array_foreach(jobs, i, job)
    {
        const json_t *attempt = json_object_get(job, "last_attempt");
        const json_t *success = json_object_get(job, "last_success");
        add_cell(&table, object_text(job, "kind"));
        add_cell(&table, object_text(job, "election"));
        output_table_add(&table, needs_attention(job) ? STYLE_BAD : STYLE_GOOD, object_text(job, "state"));
        add_cell(&table, object_text(job, "schedule"));
        add_time(&table, object_text(success, "at"));
        add_time(&table, object_text(job, "due_at"));
        add_cell(&table, object_text(object_text(attempt, "result")[0] != '\0' ? attempt : success, "host"));
        add_cell(&table, jobs_describe_attempt(attempt, text));
    }
    output_table_print(&table, stdout);
}

/*
 * True if nothing has ever used the store under this key prefix. The URL or the prefix is then probably wrong,
 * and an empty list must not pass a monitoring check.
 */
static bool is_store_unused(struct ctl_session *session)
{
    char id[STORE_ID_BYTES];
    return session->direct != NULL && session->response.result == EA_OK &&
           json_array_size(json_object_get(session->response.json, "jobs")) == 0 &&
           direct_store_id(session->direct, id) && id[0] == '\0';
}

static enum outcome list(struct ctl_session *session)
{
    const struct invocation *invocation = session->invocation;
    if (is_store_unused(session)) {
        return output_error(
            EA_NOT_FOUND,
            STR("cannot list jobs: the store has no jobs and no store ID; check its URL and --key-prefix"),
            invocation->global->output);
    }
    const char *kind = command_selected_kind(invocation);
    const json_t *all = json_object_get(session->response.json, "jobs");
    json_t *jobs = json_array();
    bool healthy = true;
    size_t i;
    json_t *job;
    enum outcome outcome = output_failure(&session->response, invocation->global->output);
    json_array_foreach(all, i, job)
    {
        if (kind == NULL || strcmp(object_text(job, "kind"), kind) == 0) {
            healthy = healthy && !needs_attention(job);
            (void)json_array_append(jobs, job);
        }
    }
    if (outcome == OUTCOME_SUCCESS && invocation->global->output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:O}", "jobs", jobs));
    } else if (outcome == OUTCOME_SUCCESS) {
        print_jobs(jobs);
    }
    json_decref(jobs);
    return outcome == OUTCOME_SUCCESS && !healthy ? OUTCOME_NEGATIVE : outcome;
}

/* --- jobs forget --- */

static enum outcome fail_forget(struct ctl_session *session, enum err err, const char *reason,
                                const char *name)
{
    struct buf text = BUF_EMPTY;
    buf_format(&text, "cannot forget job \"%s\": %s \"%s\"", session->invocation->args[0], reason, name);
    enum outcome outcome = output_error(err, buf_str(&text), session->invocation->global->output);
    buf_fini(&text);
    return outcome;
}

static enum outcome read_record(struct ctl_session *session, struct job_record *record)
{
    enum err err = session_submit(session, (struct election_request){.op = OP_GET_CHECKPOINT});
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return output_failure(&session->response, session->invocation->global->output);
    }
    return job_record_parse(str_of(response_text(&session->response, "value")), record)
               ? OUTCOME_SUCCESS
               : fail_forget(session, EA_NOT_FOUND, "no such job in kind", session->kind);
}

/*
 * Marks the job as forgotten, which removes it from the list of jobs. The record keeps the last success, so
 * that a host that starts the job later in the same period still skips it.
 */
static enum outcome mark_forgotten(struct ctl_session *session)
{
    struct job_record record = {.forgotten = false};
    char text[JOB_RECORD_BYTES];
    enum outcome outcome = read_record(session, &record);
    if (outcome != OUTCOME_SUCCESS) {
        return outcome;
    }
    record.forgotten = true;
    record.attempt = (struct job_attempt){.result = JOB_RESULT_NONE};
    job_record_format(&record, text);
    (void)session_submit(session, (struct election_request){.op = OP_SET_CHECKPOINT,
                                                            .candidate = STR(FORGET_NAME),
                                                            .checkpoint = str_of(text)});
    return output_failure(&session->response, session->invocation->global->output);
}

/*
 * Implements `jobs forget`. Only the leader can write a job's record, so this briefly takes the job's lease.
 * It reads the record first, to avoid taking the lease of an election that is not a job.
 */
static enum outcome forget(struct ctl_session *session)
{
    enum output output = session->invocation->global->output;
    struct job_record record;
    enum outcome outcome = read_record(session, &record);
    if (outcome != OUTCOME_SUCCESS) {
        return outcome;
    }
    if (session_submit(session, (struct election_request){.op = OP_CAMPAIGN,
                                                          .candidate = STR(FORGET_NAME),
                                                          .term_ms = FORGET_TERM_MS,
                                                          .priority = PRIORITY_MAX}) != EA_OK) {
        return session_fail_as(session, FORGET_NAME);
    }
    const char *leader = response_text(&session->response, "leader");
    if (strcmp(leader, FORGET_NAME) != 0) {
        return leader[0] != '\0'
                   ? fail_forget(session, EA_HELD, "it is running; stop it on", leader)
                   : fail_forget(session, EA_HELD, "its lease is not available yet; retry, or see",
                                 "electctl elect info");
    }
    outcome = mark_forgotten(session);
    /* Ignore a failed resignation, because the lease expires by itself. */
    (void)session_submit(session, (struct election_request){.op = OP_RESIGN, .candidate = STR(FORGET_NAME)});
    if (outcome == OUTCOME_SUCCESS && output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:o,s:s}", "kind", output_json_string(str_of(session->kind)), "election",
                                  session->invocation->args[0]));
    } else if (outcome == OUTCOME_SUCCESS) {
        struct buf line = BUF_EMPTY;
        output_escape(&line, session->invocation->args[0]);
        buf_format(&line, " is no longer listed, until it runs again\n");
        (void)command_print(&line, OUTCOME_SUCCESS);
    }
    return outcome;
}

int command_jobs(const struct invocation *invocation)
{
    struct error error;
    struct ctl_session session;
    if (invocation->n_args == 0) {
        (void)session_open_jobs(&session, invocation);
        return session_close(&session, list(&session));
    }
    if (invocation->n_args != 2 || strcmp(invocation->args[0], "forget") != 0) {
        (void)error_set(&error, EA_CONFIG, "usage: electctl jobs %s", invocation->command->arguments);
        return command_fail(&error);
    }
    /* Drop the word "forget", because a session takes the election's name from the first argument. */
    struct invocation named = *invocation;
    named.args++;
    named.n_args--;
    session_open_for(&session, &named, 0, DIRECT_CHANGE);
    return session_close(&session, forget(&session));
}
