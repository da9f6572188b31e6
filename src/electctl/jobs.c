/* electctl jobs: lists the jobs of `run --schedule` and `run --once-per`, and retires them. */
#include "electctl/jobs.h"

#include <stdio.h>

#include "core/names.h"
#include "electctl/session.h"

#define FORGET_NAME    "electctl/forget"
#define FORGET_TERM_MS 10000
#define SECONDS_BYTES  19 /* of an RFC 3339 time without its fraction and zone */

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* 64-bit integers are strings in the API. */
static int64_t number_of(const json_t *object, const char *name)
{
    int64_t number = 0;
    return str_to_i64(str_of(text_of(object, name)), &number)
               ? number
               : json_integer_value(json_object_get(object, name));
}

/* --- one job --- */

static json_t *new_time(struct wall at)
{
    char text[WALL_TEXT_BYTES] = "";
    if (at.us != 0) {
        wall_format(at, text);
    }
    return json_string(text);
}

void jobs_add_record(json_t *info, const struct job_record *record)
{
    const struct job_success *success = &record->success;
    const struct job_attempt *attempt = &record->attempt;
    struct wall now = clock_wall(&clock_system);
    bool has_leader = text_of(info, "leader")[0] != '\0';
    if (success->invoked.us != 0) {
        (void)json_object_set_new(info, "last_success",
                                  json_pack("{s:o,s:o,s:s,s:s}", "invoked_at", new_time(success->invoked),
                                            "finished_at", new_time(success->finished), "host", success->host,
                                            "candidate", success->candidate));
    }
    if (record->forgotten) {
        return;
    }
    json_t *job = json_pack("{s:s,s:s,s:o}", "state", job_state_name(job_state(record, has_leader, now)),
                            "schedule", record->schedule, "due_at", new_time(record->due));
    if (attempt->result != JOB_RESULT_NONE) {
        (void)json_object_set_new(
            job, "last_attempt",
            json_pack("{s:o,s:s,s:i,s:s,s:I,s:I}", "at", new_time(attempt->started), "result",
                      job_result_name(job_attempt_result(record, has_leader, now)), "status", attempt->status,
                      "host", attempt->host, "duration", (json_int_t)attempt->duration_ms, "attempts",
                      (json_int_t)attempt->number));
    }
    (void)json_object_set_new(info, "job", job);
}

const char *jobs_describe_attempt(const json_t *attempt, char out[JOBS_RESULT_BYTES])
{
    const char *result = text_of(attempt, "result");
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

/* --- the list --- */

static bool needs_attention(const json_t *job)
{
    const char *state = text_of(job, "state");
    return strcmp(state, job_state_name(JOB_FAILED)) == 0 || strcmp(state, job_state_name(JOB_OVERDUE)) == 0;
}

static void add_cell(struct output_table *table, const char *text)
{
    output_table_add(table, SHADE_PLAIN, text[0] != '\0' ? text : "-");
}

static void add_time(struct output_table *table, const char *at)
{
    output_table_format(table, SHADE_PLAIN, "%.*s%s", SECONDS_BYTES, at, at[0] != '\0' ? "Z" : "-");
}

static void print_jobs(const json_t *jobs)
{
    static const char *const heads[] = {"KIND",         "JOB",    "STATE", "SCHEDULE",
                                        "LAST SUCCESS", "DUE BY", "HOST",  "LAST ATTEMPT"};
    struct output_table table = {.columns = sizeof heads / sizeof *heads};
    char text[JOBS_RESULT_BYTES];
    size_t i;
    json_t *job;
    output_table_heads(&table, heads);
    json_array_foreach(jobs, i, job)
    {
        const json_t *attempt = json_object_get(job, "last_attempt");
        const json_t *success = json_object_get(job, "last_success");
        add_cell(&table, text_of(job, "kind"));
        add_cell(&table, text_of(job, "election"));
        output_table_add(&table, needs_attention(job) ? SHADE_BAD : SHADE_GOOD, text_of(job, "state"));
        add_cell(&table, text_of(job, "schedule"));
        add_time(&table, text_of(success, "at"));
        add_time(&table, text_of(job, "due_at"));
        add_cell(&table, text_of(text_of(attempt, "result")[0] != '\0' ? attempt : success, "host"));
        add_cell(&table, jobs_describe_attempt(attempt, text));
    }
    output_table_print(&table, stdout);
}

static enum outcome list(struct inquiry *inquiry)
{
    const struct call *call = inquiry->call;
    bool one_kind = option_source(&call->options[OPTIONS_SHARED], "kind") != OPTION_DEFAULT &&
                    strcmp(inquiry->kind, "*") != 0;
    const json_t *all = json_object_get(inquiry->answer.json, "jobs");
    json_t *jobs = json_array();
    bool healthy = true;
    size_t i;
    json_t *job;
    enum outcome outcome = output_failure(&inquiry->answer, call->shared->output);
    json_array_foreach(all, i, job)
    {
        if (!one_kind || strcmp(text_of(job, "kind"), inquiry->kind) == 0) {
            healthy = healthy && !needs_attention(job);
            (void)json_array_append(jobs, job);
        }
    }
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        json_t *value = json_pack("{s:O}", "jobs", jobs);
        output_json(value);
        json_decref(value);
    } else if (outcome == OUTCOME_YES) {
        print_jobs(jobs);
    }
    json_decref(jobs);
    return outcome == OUTCOME_YES && !healthy ? OUTCOME_NO : outcome;
}

/* --- forget --- */

static enum outcome refuse(struct inquiry *inquiry, enum err err, const char *reason, const char *name)
{
    struct buf text = BUF_EMPTY;
    buf_format(&text, "cannot forget job \"%s\": %s \"%s\"", inquiry->call->words[0], reason, name);
    struct response answer = {
        .result = err,
        .json = json_pack("{s:s,s:o}", "code", err_name(err), "message", output_json_string(buf_str(&text)))};
    enum outcome outcome = output_failure(&answer, inquiry->call->shared->output);
    response_fini(&answer);
    buf_fini(&text);
    return outcome;
}

static enum outcome read_record(struct inquiry *inquiry, struct job_record *record)
{
    enum err err = inquiry_submit(inquiry, (struct election_request){.op = OP_GET_CHECKPOINT});
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return output_failure(&inquiry->answer, inquiry->call->shared->output);
    }
    return job_record_parse(str_of(response_text(&inquiry->answer, "value")), record)
               ? OUTCOME_YES
               : refuse(inquiry, EA_NOT_FOUND, "no such job in kind", inquiry->kind);
}

/* The last success stays in the record, so that a late invocation does not repeat the run. */
static enum outcome mark_forgotten(struct inquiry *inquiry)
{
    struct job_record record = {.forgotten = false};
    char text[JOB_RECORD_BYTES];
    enum outcome outcome = read_record(inquiry, &record);
    if (outcome != OUTCOME_YES) {
        return outcome;
    }
    record.forgotten = true;
    record.attempt = (struct job_attempt){.result = JOB_RESULT_NONE};
    job_record_format(&record, text);
    (void)inquiry_submit(inquiry, (struct election_request){.op = OP_SET_CHECKPOINT,
                                                            .candidate = STR(FORGET_NAME),
                                                            .checkpoint = str_of(text)});
    return output_failure(&inquiry->answer, inquiry->call->shared->output);
}

/* Only the leader can write a checkpoint. The first read keeps this from taking the lease of an election that is not a job. */
static enum outcome forget(struct inquiry *inquiry)
{
    enum output output = inquiry->call->shared->output;
    struct job_record record;
    enum outcome outcome = read_record(inquiry, &record);
    if (outcome != OUTCOME_YES) {
        return outcome;
    }
    if (inquiry_submit(inquiry, (struct election_request){.op = OP_CAMPAIGN,
                                                          .candidate = STR(FORGET_NAME),
                                                          .term_ms = FORGET_TERM_MS,
                                                          .priority = PRIORITY_MAX}) != EA_OK) {
        return output_failure(&inquiry->answer, output);
    }
    const char *leader = response_text(&inquiry->answer, "leader");
    if (strcmp(leader, FORGET_NAME) != 0) {
        return leader[0] != '\0' ? refuse(inquiry, EA_HELD, "it is running; stop it on", leader)
                                 : refuse(inquiry, EA_HELD, "its lease is not available yet; retry, or see",
                                          "electctl elect info");
    }
    outcome = mark_forgotten(inquiry);
    /* If this fails, the lease expires by itself. */
    (void)inquiry_submit(inquiry, (struct election_request){.op = OP_RESIGN, .candidate = STR(FORGET_NAME)});
    if (outcome == OUTCOME_YES && output == OUTPUT_JSON) {
        json_t *value = json_pack("{s:o,s:s}", "kind", output_json_string(str_of(inquiry->kind)), "election",
                                  inquiry->call->words[0]);
        output_json(value);
        json_decref(value);
    } else if (outcome == OUTCOME_YES) {
        struct buf line = BUF_EMPTY;
        output_escape(&line, inquiry->call->words[0]);
        buf_format(&line, " is no longer listed, until it runs again\n");
        (void)command_print(&line, OUTCOME_YES);
    }
    return outcome;
}

int command_jobs(const struct call *call)
{
    struct error error;
    struct inquiry inquiry;
    if (call->n_words == 0) {
        (void)inquiry_begin_jobs(&inquiry, call);
        return inquiry_end(&inquiry, list(&inquiry));
    }
    if (call->n_words != 2 || strcmp(call->words[0], "forget") != 0) {
        (void)error_set(&error, EA_CONFIG, "usage: electctl jobs %s", call->command->arguments);
        return command_fail(&error);
    }
    struct call named = *call; /* an inquiry takes the election from the first word */
    named.words++;
    named.n_words--;
    inquiry_begin(&inquiry, &named, 0);
    return inquiry_end(&inquiry, forget(&inquiry));
}
