#include "jobs/view.h"

#include "base/buf.h"

static void set_text(json_t *object, const char *name, struct str text)
{
    json_t *value = json_stringn(text.n > 0 ? text.p : "", text.n);
    if (value == NULL) { /* Another program can store a name that is not UTF-8. */
        struct buf quoted = BUF_EMPTY;
        buf_add_json(&quoted, text);
        value = json_loadb(quoted.p, quoted.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
        buf_fini(&quoted);
    }
    (void)json_object_set_new(object, name, value);
}

static void set_time(json_t *object, const char *name, struct wall at)
{
    char text[WALL_TEXT_BYTES] = "";
    if (at.us != 0) {
        wall_format(at, text);
    }
    set_text(object, name, str_of(text));
}

json_t *job_view_attempt(const struct job_attempt *attempt)
{
    json_t *out = json_object();
    set_time(out, "at", attempt->started);
    set_text(out, "result", str_of(job_result_name(attempt->result)));
    set_text(out, "host", str_of(attempt->host));
    (void)json_object_set_new(out, "duration", json_integer(attempt->duration_ms));
    (void)json_object_set_new(out, "attempts", json_integer(attempt->number));
    (void)json_object_set_new(out, "status", json_integer(attempt->status));
    set_text(out, "error", str_of(attempt->error));
    return out;
}

static json_t *view_success(const struct job_success *success)
{
    json_t *out = json_object();
    set_time(out, "at", success->finished);
    set_text(out, "host", str_of(success->host));
    return out;
}

json_t *job_view(struct str kind, struct str election, struct str leader, const struct job_record *record,
                 struct wall now)
{
    const struct wall unset = {0};
    struct job_record current = *record;
    bool has_leader = job_apply_leader(&current, leader, now);
    struct job_attempt attempt = record->attempt;
    attempt.result = job_attempt_result(record, has_leader, now);
    const struct job_attempt *failure =
        job_result_is_failure(attempt.result) ? &attempt : &record->last_failure;
    bool is_postponed = record->next.us != 0 && record->next.us < record->paused_until.us;
    char history[JOB_HISTORY_BYTES];
    job_history(record, attempt.result, history);

    json_t *out = json_object();
    set_text(out, "kind", kind);
    set_text(out, "election", election);
    set_text(out, "state", str_of(job_state_name(job_state(&current, has_leader, now))));
    set_text(out, "leader", leader);
    set_text(out, "schedule", str_of(record->schedule));
    set_time(out, "due_at", job_due(&current));
    (void)json_object_set_new(out, "last_success", view_success(&record->success));
    (void)json_object_set_new(out, "last_attempt", job_view_attempt(&attempt));
    (void)json_object_set_new(out, "last_failure", job_view_attempt(failure));
    set_text(out, "history", str_of(history));
    set_text(out, "runner", str_of(job_runner_name(record->runner)));
    set_time(out, "next_at", is_postponed ? record->paused_until : record->next);
    set_time(out, "requested_at", job_has_request(record) ? record->requested : unset);
    set_time(out, "paused_until", job_is_paused(record, now) ? record->paused_until : unset);
    set_time(out, "retry_at", job_retry_at(record, has_leader, now));
    (void)json_object_set_new(out, "attempts_exhausted",
                              json_boolean(job_is_exhausted(record, has_leader, now)));
    return out;
}

bool job_is_listed(struct str checkpoint)
{
    struct job_record record;
    return job_record_parse(checkpoint, &record) && !record.forgotten;
}
