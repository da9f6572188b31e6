#include "electctl/job_commands/jobs.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/pause_name.h"
#include "electctl/output.h"

#define SECONDS_BYTES 19 /* length of an RFC 3339 time without its fraction and zone */

/* Returns an integer field. The API encodes 64-bit integers as strings, so both forms are accepted. */
static int64_t number_of(const json_t *object, const char *name)
{
    int64_t number = 0;
    return str_to_i64(str_of(object_text(object, name)), &number)
               ? number
               : json_integer_value(json_object_get(object, name));
}

void jobs_add_record(json_t *info, const struct job_record *record)
{
    const struct job_success *success = &record->success;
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
    json_t *job = job_view(str_of(object_text(info, "kind")), str_of(object_text(info, "election")),
                           str_of(object_text(info, "leader")), record, clock_wall(&clock_system));
    if (record->attempt.result == JOB_RESULT_NONE) { /* Scripts can rely on its absence. */
        (void)json_object_del(job, "last_attempt");
    }
    (void)json_object_set_new(info, "job", job);
}

const char *jobs_describe_attempt(const json_t *attempt, char out[JOBS_RESULT_BYTES])
{
    const char *result = object_text(attempt, "result");
    const char *error = object_text(attempt, "error");
    struct buf text = BUF_EMPTY;
    char span[OUTPUT_DURATION_BYTES];
    buf_format(&text, "%s", result);
    if (strcmp(result, "failed") == 0 && error[0] == '\0') {
        buf_format(&text, " with status %lld", (long long)number_of(attempt, "status"));
    }
    if (number_of(attempt, "duration") > 0) {
        buf_format(&text, " after %s", output_duration_ms(number_of(attempt, "duration"), span));
    }
    if (number_of(attempt, "attempts") > 1) {
        buf_format(&text, " (attempt %lld)", (long long)number_of(attempt, "attempts"));
    }
    if (error[0] != '\0') {
        buf_format(&text, ": %s", error);
    }
    (void)snprintf(out, JOBS_RESULT_BYTES, "%.*s", STR_ARG(buf_str(&text)));
    buf_fini(&text);
    return out;
}

static bool is_exhausted(const json_t *job)
{
    return json_is_true(json_object_get(job, "attempts_exhausted"));
}

bool jobs_has_retry_status(const json_t *job)
{
    return is_exhausted(job) || object_text(job, "retry_at")[0] != '\0';
}

const char *jobs_describe_next(const json_t *job, char out[JOBS_NEXT_BYTES])
{
    bool is_retry = object_text(job, "retry_at")[0] != '\0';
    struct wall at = object_time(job, is_retry ? "retry_at" : "next_at");
    int64_t ahead_s = (at.us - clock_wall(&clock_system).us + 999999) / 1000000;
    const char *paused_until = object_text(job, "paused_until");
    char span[OUTPUT_DURATION_BYTES];
    struct str host = pause_host(str_of(object_text(job, "leader")));
    if (host.n > 0) {
        (void)snprintf(out, JOBS_NEXT_BYTES, "paused from %.*s", STR_ARG(host));
    } else if (paused_until[0] != '\0') {
        (void)snprintf(out, JOBS_NEXT_BYTES, "paused until %.*sZ", SECONDS_BYTES, paused_until);
    } else if (object_text(job, "requested_at")[0] != '\0') {
        (void)snprintf(out, JOBS_NEXT_BYTES, "run requested");
    } else if (at.us == 0) {
        (void)snprintf(out, JOBS_NEXT_BYTES, "%s", is_exhausted(job) ? "no attempts left" : "");
    } else {
        (void)snprintf(out, JOBS_NEXT_BYTES, "%s%s %s%s", is_exhausted(job) ? "no attempts left; " : "",
                       is_retry ? "retry" : "run", ahead_s > 0 ? "in " : "due",
                       ahead_s > 0 ? output_duration_ms(ahead_s * 1000, span) : "");
    }
    return out;
}

/* --- listing jobs --- */

bool jobs_needs_attention(const json_t *job)
{
    const char *state = object_text(job, "state");
    return strcmp(state, job_state_name(JOB_FAILED)) == 0 || strcmp(state, job_state_name(JOB_OVERDUE)) == 0;
}

static bool has_run(const json_t *job)
{
    return object_text(json_object_get(job, "last_attempt"), "result")[0] != '\0' ||
           object_text(json_object_get(job, "last_failure"), "result")[0] != '\0' ||
           object_text(json_object_get(job, "last_success"), "at")[0] != '\0';
}

static void add_state(struct output_table *table, const json_t *job)
{
    bool is_idle = !has_run(job) || strcmp(object_text(job, "state"), job_state_name(JOB_PAUSED)) == 0;
    output_table_add(table,
                     jobs_needs_attention(job) ? STYLE_BAD
                     : is_idle                 ? STYLE_PLAIN
                                               : STYLE_GOOD,
                     object_text(job, "state"));
}

static void add_cell(struct output_table *table, const char *text)
{
    output_table_add(table, STYLE_PLAIN, text[0] != '\0' ? text : "-");
}

static void add_time(struct output_table *table, const char *at)
{
    output_table_format(table, STYLE_PLAIN, "%.*s%s", SECONDS_BYTES, at, at[0] != '\0' ? "Z" : "-");
}

void jobs_print_list(const json_t *jobs)
{
    static const char *const heads[] = {"KIND",   "JOB",  "STATE", "SCHEDULE",    "LAST SUCCESS",
                                        "DUE BY", "HOST", "NEXT",  "LAST ATTEMPT"};
    struct output_table table = {.columns = sizeof heads / sizeof *heads};
    char text[JOBS_RESULT_BYTES];
    char next[JOBS_NEXT_BYTES];
    size_t i;
    json_t *job;
    output_table_add_header(&table, heads);
    json_array_foreach(jobs, i, job)
    {
        const json_t *attempt = json_object_get(job, "last_attempt");
        const json_t *success = json_object_get(job, "last_success");
        add_cell(&table, object_text(job, "kind"));
        add_cell(&table, object_text(job, "election"));
        add_state(&table, job);
        add_cell(&table, object_text(job, "schedule"));
        add_time(&table, object_text(success, "at"));
        add_time(&table, object_text(job, "due_at"));
        add_cell(&table, object_text(object_text(attempt, "result")[0] != '\0' ? attempt : success, "host"));
        add_cell(&table, jobs_describe_next(job, next));
        add_cell(&table, has_run(job) ? jobs_describe_attempt(attempt, text) : "never run");
    }
    output_table_print(&table, stdout);
}

/* --- jobs show --- */

static void add_row(struct output_table *table, const char *label, const char *text)
{
    if (text[0] != '\0') {
        output_table_add(table, STYLE_FAINT, label);
        output_table_add(table, STYLE_PLAIN, text);
    }
}

static void add_time_row(struct output_table *table, const char *label, const json_t *object,
                         const char *name)
{
    struct wall at = object_time(object, name);
    int64_t ahead_s = (at.us - clock_wall(&clock_system).us) / 1000000;
    char span[OUTPUT_DURATION_BYTES];
    if (at.us != 0) {
        output_table_add(table, STYLE_FAINT, label);
        output_table_format(table, STYLE_PLAIN,
                            ahead_s > 0   ? "%.*sZ (in %s)"
                            : ahead_s < 0 ? "%.*sZ (%s ago)"
                                          : "%.*sZ (now)",
                            SECONDS_BYTES, object_text(object, name),
                            output_duration_ms(llabs(ahead_s) * 1000, span));
    }
}

static void add_run_rows(struct output_table *table, const char *label, const json_t *run)
{
    char text[JOBS_RESULT_BYTES];
    add_time_row(table, label, run, "at");
    add_row(table, "  result", jobs_describe_attempt(run, text));
    add_row(table, "  host", object_text(run, "host"));
}

/* A candidate name is the host, with or without a suffix. The record cuts a long host. */
static bool is_running_under(const json_t *attempt, const char *leader)
{
    const char *host = object_text(attempt, "host");
    size_t n = strlen(host);
    return strcmp(object_text(attempt, "result"), job_result_name(JOB_RESULT_RUNNING)) == 0 &&
           strncmp(leader, host, n) == 0 &&
           (leader[n] == '\0' || leader[n] == '.' || n == JOB_HOST_BYTES - 1);
}

static void add_retry_row(struct output_table *table, const json_t *job)
{
    bool has_failed =
        json_equal(json_object_get(job, "last_attempt"), json_object_get(job, "last_failure")) &&
        object_text(json_object_get(job, "last_attempt"), "result")[0] != '\0';
    if (jobs_has_retry_status(job)) {
        add_time_row(table, "retry", job, "retry_at");
        add_row(table, "retry", is_exhausted(job) ? "no attempts left" : "");
    } else if (has_failed && object_text(job, "leader")[0] == '\0' &&
               strcmp(object_text(job, "runner"), job_runner_name(JOB_RUNNER_COMMAND)) == 0) {
        add_row(table, "retry", "only if electctl run is started again");
    }
}

void jobs_print_details(const json_t *job)
{
    struct output_table table = {.columns = 2};
    const json_t *attempt = json_object_get(job, "last_attempt");
    const json_t *failure = json_object_get(job, "last_failure");
    const char *history = object_text(job, "history");
    add_row(&table, "job", object_text(job, "election"));
    add_row(&table, "kind", object_text(job, "kind"));
    output_table_add(&table, STYLE_FAINT, "state");
    add_state(&table, job);
    if (!is_running_under(attempt, object_text(job, "leader"))) {
        add_row(&table, "lease held by", object_text(job, "leader"));
    }
    add_row(&table, "runner", object_text(job, "runner"));
    add_row(&table, "schedule", object_text(job, "schedule"));
    add_time_row(&table, "paused until", job, "paused_until");
    add_time_row(&table, "requested", job, "requested_at");
    add_retry_row(&table, job);
    add_time_row(&table, "next run", job, "next_at");
    add_time_row(&table, "due by", job, "due_at");
    if (!has_run(job)) {
        add_row(&table, "last attempt", "never run");
    } else if (!json_equal(attempt, failure)) {
        add_run_rows(&table, "last attempt", attempt);
    }
    add_run_rows(&table, "last failure", failure);
    add_run_rows(&table, "last success", json_object_get(job, "last_success"));
    if (history[0] != '\0') {
        add_row(&table, "history", history);
        add_row(&table, "", "(oldest first; s: succeeded, r: succeeded after a retry, f: failed)");
    }
    output_table_print(&table, stdout);
}
