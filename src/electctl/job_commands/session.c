#include "electctl/job_commands/session.h"

#include <poll.h>
#include <stdarg.h>

#include "core/message_texts.h"

#define OUTAGE_MAX_MS 120000
/* The missed runs start when a hold-off ends, and a pause should precede them. */
#define HOLD_OFF_POLL_MS 25

/* --- messages --- */

static void add_name(struct buf *out, const struct ctl_job *job, void (*add)(struct buf *, const char *))
{
    if (job->session->names_kinds) {
        add(out, job->kind);
        add(out, "/");
    }
    add(out, job->name);
}

static void add_unescaped(struct buf *out, const char *text)
{
    buf_add_str(out, str_of(text));
}

enum err jobs_fail(struct ctl_job *job, enum err err, const char *format, ...)
{
    char reason[ELECTION_TEXT_BYTES];
    struct buf text = BUF_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    buf_format(&text, "cannot %s job \"", job->session->verb);
    add_name(&text, job, add_unescaped);
    buf_format(&text, "\": %s", reason);
    output_set_error(&job->session->connection.response, err, buf_str(&text));
    buf_fini(&text);
    return err;
}

enum outcome jobs_report(const struct ctl_job *job, enum err err)
{
    return err == EA_OK ? OUTCOME_SUCCESS : session_fail_as(&job->session->connection, job->candidate);
}

void jobs_note(struct ctl_job *job, const char *format, ...)
{
    if (format == job->last_note) {
        return;
    }
    job->last_note = format;
    char note[ELECTION_TEXT_BYTES];
    struct buf text = BUF_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(note, sizeof note, format, arguments);
    va_end(arguments);
    if (job->name != NULL) {
        add_name(&text, job, output_escape);
        buf_add_str(&text, STR(": "));
    }
    output_escape(&text, note);
    (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&text)));
    buf_fini(&text);
}

void jobs_print_result(const struct ctl_job *job, const char *text, json_t *members)
{
    if (job->session->invocation.global->output == OUTPUT_JSON) {
        json_t *out =
            json_pack("{s:o,s:s}", "kind", output_json_string(str_of(job->kind)), "election", job->name);
        (void)json_object_update(out, members);
        output_json_new(out);
    } else {
        struct buf line = BUF_EMPTY;
        add_name(&line, job, output_escape);
        buf_add_str(&line, STR(" "));
        output_escape(&line, text);
        buf_add_str(&line, STR("\n"));
        (void)command_print(&line, OUTCOME_SUCCESS);
    }
    (void)fflush(stdout); /* With --all, the next job can take a long time. */
    json_decref(members);
}

/* --- requests --- */

void jobs_session_open(struct jobs_session *session, const struct invocation *invocation, const char *name,
                       enum direct_access access, struct mono deadline)
{
    *session = (struct jobs_session){.verb = invocation->args[0],
                                     .deadline = deadline,
                                     .failing_since = MONO_NEVER,
                                     .invocation = *invocation,
                                     .args = {(char *)(name != NULL ? name : "electctl")}};
    session->invocation.args = session->args;
    session->invocation.n_args = 1;
    session_open_for(&session->connection, &session->invocation, 0, access);
}

void jobs_session_sleep(struct jobs_session *session, int64_t ms)
{
    if (session->connection.direct != NULL) {
        (void)direct_wait(session->connection.direct, ms);
    } else {
        (void)poll(NULL, 0, (int)ms);
    }
}

enum err jobs_submit(struct ctl_job *job, struct election_request request)
{
    job->session->connection.kind = job->kind;
    request.election = str_of(job->name);
    return session_submit(&job->session->connection, request);
}

enum err jobs_read(struct ctl_job *job)
{
    enum err err = jobs_submit(job, (struct election_request){.op = OP_GET_CHECKPOINT});
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return err;
    }
    return job_record_parse(str_of(response_text(&job->session->connection.response, "value")), &job->record)
               ? EA_OK
               : jobs_fail(job, EA_NOT_FOUND, "no such job in kind \"%s\"", job->kind);
}

enum jobs_lease_state jobs_lease_state(const struct ctl_response *response)
{
    struct str leader = str_of(response_text(response, "leader"));
    if (leader.n == 0) {
        return response_number(response, "blocked_for") > 0 ? JOBS_LEASE_BLOCKED : JOBS_LEASE_VACANT;
    }
    return str_starts(leader, STR(JOBS_CANDIDATE_PREFIX)) || str_eq(leader, STR(JOBS_FORGET_CANDIDATE))
               ? JOBS_LEASE_OF_ELECTCTL
               : JOBS_LEASE_OF_RUNNER;
}

enum err jobs_read_progress(struct ctl_job *job, enum jobs_lease_state *lease)
{
    enum err err = jobs_submit(job, (struct election_request){.op = OP_INFO});
    *lease = jobs_lease_state(&job->session->connection.response);
    return err == EA_OK || err == EA_NOT_FOUND ? jobs_read(job) : err;
}

/* --- outages --- */

/* A campaign's error names a hold-off. Of the reads, only OP_INFO does. Keeps the previous response. */
static bool is_in_hold_off(struct ctl_job *job)
{
    struct ctl_response *response = &job->session->connection.response;
    struct ctl_response previous = *response;
    if (strstr(response_text(response, "message"), HOLD_OFF_TEXT) != NULL) {
        return true;
    }
    *response = (struct ctl_response){.json = NULL};
    (void)jobs_submit(job, (struct election_request){.op = OP_INFO});
    bool is_blocked = election_block_parse(str_of(response_text(response, "blocked"))) == BLOCK_HOLD_OFF;
    response_fini(response);
    *response = previous;
    return is_blocked;
}

bool jobs_tolerates(struct ctl_job *job, enum err err)
{
    struct jobs_session *session = job->session;
    const struct ctl_response *response = &session->connection.response;
    struct mono now = clock_mono(&clock_system);
    if (err == EA_OK) {
        session->failing_since = MONO_NEVER;
        return true;
    }
    if (!err_retryable(err) || err == EA_STANDBY || !mono_before(now, session->deadline)) {
        return false;
    }
    bool is_first = session->failing_since.us == MONO_NEVER.us;
    bool was_in_hold_off = session->is_in_hold_off;
    session->is_in_hold_off = err == EA_UNAVAILABLE && is_in_hold_off(job);
    session->failing_since = session->is_in_hold_off ? now : mono_min(session->failing_since, now);
    if (session->deadline.us == MONO_NEVER.us &&
        mono_sub(now, session->failing_since) / 1000 >= OUTAGE_MAX_MS) {
        return false;
    }
    const char *cause = response->err != EA_OK ? response->error.text : response_text(response, "message");
    if (session->is_in_hold_off && (is_first || !was_in_hold_off)) {
        jobs_note(job, "waiting for the end of the store's hold-off");
    } else if (is_first) {
        jobs_note(job, "retrying after an error: %s", cause[0] != '\0' ? cause : err_text(err));
    }
    return true;
}

int64_t jobs_retry_delay_ms(const struct jobs_session *session)
{
    return session->is_in_hold_off ? HOLD_OFF_POLL_MS : JOBS_POLL_MS;
}
