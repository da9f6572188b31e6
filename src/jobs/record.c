#include "jobs/record.h"

#include <stdio.h>
#include <time.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/mem.h"

#define SECOND_US          INT64_C(1000000)
#define CLOCK_AHEAD_MAX_US (3600 * SECOND_US)
#define DURATION_MAX_MS    (INT64_C(1) << 40)
#define STATUS_MAX         255

/*
 * An attempt that started less than this long ago is never reported as lost. The caller reads the leader
 * first and the record second. An attempt that starts between the two reads would appear to run without a
 * leader.
 */
#define START_RACE_US (2 * SECOND_US)

static const char *const result_names[] = {"",        "running", "succeeded", "failed",
                                           "timeout", "aborted", "lost"};

const char *job_result_name(enum job_result result)
{
    return result_names[result];
}

const char *job_state_name(enum job_state state)
{
    static const char *const names[] = {"ok", "running", "failed", "overdue"};
    return names[state];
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
    struct tm parts = {0};
    uint64_t ms = 0;
    const char *rest = strptime(get_text(object, name), "%Y-%m-%dT%H:%M:%S", &parts);
    time_t seconds = rest != NULL ? timegm(&parts) : 0;
    if (seconds <= 0) {
        return (struct wall){0};
    }
    bool has_ms = rest[0] == '.' && strlen(rest) > 3 && str_to_u64(str_from(rest + 1, 3), &ms);
    return (struct wall){seconds * SECOND_US + (has_ms ? (int64_t)ms * 1000 : 0)};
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
    out->invoked = get_time(object, "invoked_at");
    out->started = get_time(object, "started_at");
    out->duration_ms = get_number(object, "duration_ms", DURATION_MAX_MS);
    job_text_set(out->host, sizeof out->host, get_text(object, "host"));
}

bool job_record_parse(struct str text, struct job_record *out)
{
    *out = (struct job_record){.forgotten = false};
    json_t *root = text.n > 0 && text.p[0] == '{' ? json_loadb(text.p, text.n, 0, NULL) : NULL;
    const json_t *job = json_object_get(root, "job");
    struct wall invoked = get_time(root, "invoked_at");
    struct wall finished = get_time(root, "finished_at");
    bool succeeded = invoked.us != 0 && finished.us != 0;
    if (succeeded) {
        out->success.invoked = invoked;
        out->success.finished = finished;
        job_text_set(out->success.host, sizeof out->success.host, get_text(root, "host"));
        job_text_set(out->success.candidate, sizeof out->success.candidate, get_text(root, "candidate"));
    }
    out->due = get_time(job, "due_at");
    bool is_job = succeeded || out->due.us != 0;
    if (is_job) {
        job_text_set(out->schedule, sizeof out->schedule, get_text(job, "schedule"));
        out->forgotten = json_is_true(json_object_get(job, "forgotten"));
        parse_attempt(json_object_get(job, "attempt"), &out->attempt);
    }
    json_decref(root);
    return is_job;
}

/* --- formatting --- */

/* add_time() and add_text() append a JSON member, followed by a comma. */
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

static void format(struct buf *out, const struct job_record *record, size_t text_limit)
{
    const struct job_attempt *attempt = &record->attempt;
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
    if (record->forgotten) {
        buf_add_str(out, STR("\"forgotten\":true,"));
    }
    if (attempt->result != JOB_RESULT_NONE) {
        buf_format(out, "\"attempt\":{\"result\":\"%s\",\"status\":%d,\"number\":%u,",
                   job_result_name(attempt->result), attempt->status, attempt->number);
        add_text(out, "host", attempt->host, text_limit);
        add_time(out, "period", attempt->period);
        add_time(out, "invoked_at", attempt->invoked);
        add_time(out, "started_at", attempt->started);
        buf_format(out, "\"duration_ms\":%lld},", (long long)attempt->duration_ms);
    }
    out->n--; /* remove the last comma */
    buf_add_str(out, STR("}}"));
}

void job_record_format(const struct job_record *record, char out[JOB_RECORD_BYTES])
{
    struct buf text = BUF_EMPTY;
    size_t limit = JOB_CANDIDATE_BYTES;
    do {
        buf_clear(&text);
        format(&text, record, limit);
        limit = limit * 3 / 4;
    } while (text.n >= JOB_RECORD_BYTES);
    (void)snprintf(out, JOB_RECORD_BYTES, "%.*s", STR_ARG(buf_str(&text)));
    buf_fini(&text);
}

/* --- state --- */

enum job_result job_attempt_result(const struct job_record *record, bool has_leader, struct wall now)
{
    const struct job_attempt *attempt = &record->attempt;
    bool just_started =
        now.us > attempt->started.us - START_RACE_US && now.us < attempt->started.us + START_RACE_US;
    return attempt->result == JOB_RESULT_RUNNING && !has_leader && !just_started ? JOB_RESULT_LOST
                                                                                 : attempt->result;
}

enum job_state job_state(const struct job_record *record, bool has_leader, struct wall now)
{
    enum job_result result = job_attempt_result(record, has_leader, now);
    /*
     * If the last success has a timestamp far in the future, the host that recorded it had a wrong clock. The
     * due time is then too late as well, and would hide missed runs. Report such a job as overdue.
     */
    bool from_future = record->success.finished.us > now.us + CLOCK_AHEAD_MAX_US;
    if (record->due.us != 0 && (now.us > record->due.us || from_future)) {
        return JOB_OVERDUE;
    }
    if (job_result_is_failure(result)) {
        return JOB_FAILED;
    }
    /*
     * Older electctl releases do not record attempts, so `result` is JOB_RESULT_NONE. Such a job counts as
     * running while its election has a leader.
     */
    return result == JOB_RESULT_RUNNING || (result == JOB_RESULT_NONE && has_leader) ? JOB_RUNNING : JOB_OK;
}
