#include "jobs/record.h"

#include <stdio.h>
#include <time.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/mem.h"

#define SECOND_US         INT64_C(1000000)
#define SHORT_ERROR_BYTES 40
#define DURATION_MAX_MS   (INT64_C(1) << 40)
#define STATUS_MAX        255

static const char *const result_names[] = {"",        "running", "succeeded", "failed",
                                           "timeout", "aborted", "lost"};
static const char *const runner_names[] = {"", "service", "command"};

const char *job_result_name(enum job_result result)
{
    return result_names[result];
}

const char *job_runner_name(enum job_runner runner)
{
    return runner_names[runner];
}

bool job_result_is_failure(enum job_result result)
{
    return result != JOB_RESULT_NONE && result != JOB_RESULT_RUNNING && result != JOB_RESULT_SUCCEEDED;
}

/* The longest prefix of at most `limit` bytes that does not split a UTF-8 sequence. */
static struct str prefix(const char *text, size_t limit)
{
    size_t n = strnlen(text, limit);
    while (n > 0 && ((unsigned char)text[n] & 0xc0) == 0x80) {
        n--;
    }
    return str_from(text, n);
}

void job_text_set(char *field, size_t size, const char *text)
{
    (void)snprintf(field, size, "%.*s", STR_ARG(prefix(text, size - 1)));
}

/* --- parsing --- */

static const char *get_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static int64_t get_number(const json_t *object, const char *name, int64_t max)
{
    int64_t value = json_integer_value(json_object_get(object, name));
    return value < 0 ? 0 : value > max ? max : value;
}

static struct wall get_time(const json_t *object, const char *name)
{
    struct wall at;
    return wall_parse(str_of(get_text(object, name)), &at) && at.us >= SECOND_US ? at : (struct wall){0};
}

static void parse_attempt(const json_t *object, struct job_attempt *out)
{
    const char *result = get_text(object, "result");
    if (result[0] == '\0') {
        return;
    }
    out->result = JOB_RESULT_FAILED; /* used if a newer electctl wrote a result that we do not know */
    for (size_t i = 1; i < ARRAY_LENGTH(result_names); i++) {
        if (strcmp(result, result_names[i]) == 0) {
            out->result = (enum job_result)i;
        }
    }
    out->status = (int)get_number(object, "status", STATUS_MAX);
    out->number = (uint32_t)get_number(object, "number", INT32_MAX);
    out->period = get_time(object, "period");
    out->local = get_time(object, "local_time");
    out->invoked = get_time(object, "invoked_at");
    out->started = get_time(object, "started_at");
    out->duration_ms = get_number(object, "duration_ms", DURATION_MAX_MS);
    job_text_set(out->host, sizeof out->host, get_text(object, "host"));
    job_text_set(out->error, sizeof out->error, get_text(object, "error"));
}

static enum job_runner parse_runner(const char *name)
{
    for (size_t i = 1; i < ARRAY_LENGTH(runner_names); i++) {
        if (strcmp(name, runner_names[i]) == 0) {
            return (enum job_runner)i;
        }
    }
    return JOB_RUNNER_UNKNOWN;
}

/* Keeps the latest letters. It accepts any lowercase letter, because a newer release may define more. */
static void parse_history(const char *text, char out[JOB_HISTORY_BYTES])
{
    size_t n = strspn(text, "abcdefghijklmnopqrstuvwxyz");
    if (text[n] == '\0') {
        job_text_set(out, JOB_HISTORY_BYTES,
                     n < JOB_HISTORY_BYTES ? text : text + n - (JOB_HISTORY_BYTES - 1));
    }
}

bool job_record_parse(struct str text, struct job_record *out)
{
    *out = (struct job_record){.forgotten = false};
    json_t *root = text.n > 0 && text.p[0] == '{' ? json_loadb(text.p, text.n, 0, NULL) : NULL;
    const json_t *job = json_object_get(root, "job");
    struct wall invoked = get_time(root, "invoked_at");
    struct wall finished = get_time(root, "finished_at");
    bool succeeded = invoked.us != 0 && finished.us != 0;
    out->due = get_time(job, "due_at");
    /* The first format has only the success. Other values with these times belong to an application. */
    bool names_host =
        json_is_string(json_object_get(root, "host")) && json_is_string(json_object_get(root, "candidate"));
    bool is_job = out->due.us != 0 || (succeeded && names_host);
    if (is_job && succeeded) {
        out->success.invoked = invoked;
        out->success.finished = finished;
        job_text_set(out->success.host, sizeof out->success.host, get_text(root, "host"));
        job_text_set(out->success.candidate, sizeof out->success.candidate, get_text(root, "candidate"));
    }
    if (is_job) {
        job_text_set(out->schedule, sizeof out->schedule, get_text(job, "schedule"));
        out->overdue = get_time(job, "overdue_at");
        out->forgotten = json_is_true(json_object_get(job, "forgotten"));
        parse_attempt(json_object_get(job, "attempt"), &out->attempt);
        parse_attempt(json_object_get(job, "last_failure"), &out->last_failure);
        parse_history(get_text(job, "history"), out->history);
        out->runner = parse_runner(get_text(job, "runner"));
        out->next = get_time(job, "next_at");
        out->requested = get_time(job, "requested_at");
        out->paused_until = get_time(job, "paused_until");
        out->retry.at = get_time(job, "retry_at");
        out->retry.max_attempts = (uint32_t)get_number(job, "max_attempts", INT32_MAX);
    }
    json_decref(root);
    return is_job;
}

/* --- formatting --- */

/* The add_ functions append a JSON member, followed by a comma. */
static void add_time(struct buf *out, const char *name, struct wall at)
{
    char text[WALL_TEXT_BYTES];
    if (at.us > 0) {
        wall_format(at, text);
        buf_format(out, "\"%s\":\"%s\",", name, text);
    }
}

static void add_text(struct buf *out, const char *name, const char *text, size_t limit)
{
    buf_format(out, "\"%s\":", name);
    buf_add_json(out, prefix(text, limit));
    buf_add_str(out, STR(","));
}

static void add_optional_text(struct buf *out, const char *name, const char *text)
{
    if (text[0] != '\0') {
        add_text(out, name, text, strlen(text));
    }
}

static void add_attempt(struct buf *out, const char *name, const struct job_attempt *attempt,
                        size_t text_limit)
{
    if (attempt->result == JOB_RESULT_NONE) {
        return;
    }
    buf_format(out, "\"%s\":{\"result\":\"%s\",\"status\":%d,\"number\":%u,", name,
               job_result_name(attempt->result), attempt->status, attempt->number);
    add_text(out, "host", attempt->host, text_limit);
    add_time(out, "period", attempt->period);
    add_time(out, "invoked_at", attempt->invoked);
    add_time(out, "started_at", attempt->started);
    add_time(out, "local_time", attempt->local);
    add_optional_text(out, "error", attempt->error);
    buf_format(out, "\"duration_ms\":%lld},", (long long)attempt->duration_ms);
}

static void format(struct buf *out, const struct job_record *record, size_t text_limit)
{
    buf_clear(out);
    buf_add_str(out, STR("{"));
    if (record->success.invoked.us > 0) {
        add_time(out, "invoked_at", record->success.invoked);
        add_time(out, "finished_at", record->success.finished);
        add_text(out, "host", record->success.host, text_limit);
        add_text(out, "candidate", record->success.candidate, text_limit);
    }
    buf_add_str(out, STR("\"job\":{"));
    add_text(out, "schedule", record->schedule, text_limit);
    add_time(out, "due_at", record->due);
    add_time(out, "overdue_at", record->overdue);
    if (record->forgotten) {
        buf_add_str(out, STR("\"forgotten\":true,"));
    }
    add_optional_text(out, "runner", job_runner_name(record->runner));
    add_time(out, "next_at", record->next);
    add_time(out, "requested_at", record->requested);
    add_time(out, "paused_until", record->paused_until);
    add_time(out, "retry_at", record->retry.at);
    if (record->retry.max_attempts > 0) {
        buf_format(out, "\"max_attempts\":%u,", record->retry.max_attempts);
    }
    add_optional_text(out, "history", record->history);
    add_attempt(out, "attempt", &record->attempt, text_limit);
    add_attempt(out, "last_failure", &record->last_failure, text_limit);
    out->n--; /* remove the last comma */
    buf_add_str(out, STR("}}"));
}

/* Removes the least useful details first. The libraries take the same steps, except for the last. */
static void shorten(struct job_record *record, unsigned step, size_t *text_limit)
{
    switch (step) {
    case 0:
        record->attempt.error[prefix(record->attempt.error, SHORT_ERROR_BYTES).n] = '\0';
        record->last_failure.error[prefix(record->last_failure.error, SHORT_ERROR_BYTES).n] = '\0';
        break;
    case 1:
        record->success.candidate[0] = '\0';
        break;
    case 2:
        record->last_failure.result = JOB_RESULT_NONE;
        break;
    case 3:
        record->history[0] = '\0';
        record->next.us = 0;
        record->overdue.us = 0;
        record->retry = (struct job_retry){.max_attempts = 0};
        record->attempt.error[0] = '\0';
        break;
    case 4:
        record->success.host[0] = '\0';
        break;
    default:
        *text_limit = *text_limit * 3 / 4;
    }
}

void job_record_format(const struct job_record *record, char out[JOB_RECORD_BYTES])
{
    struct buf text = BUF_EMPTY;
    struct job_record shortened = *record;
    size_t limit = JOB_CANDIDATE_BYTES;
    format(&text, record, limit);
    for (unsigned step = 0; text.n >= JOB_RECORD_BYTES; step++) {
        shorten(&shortened, step, &limit);
        format(&text, &shortened, limit);
    }
    (void)snprintf(out, JOB_RECORD_BYTES, "%.*s", STR_ARG(buf_str(&text)));
    buf_fini(&text);
}
