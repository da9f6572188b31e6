#include "electctl/jobs_session.h"

#include <poll.h>
#include <stdarg.h>

#include "base/mem.h"
#include "core/names.h"

#define TERM_MS          10000
#define AGENT_WAIT_MS    5000
#define CAMPAIGN_POLL_MS 200
#define OWED_POLL_MS     25
#define EVENT_POLL_MS    5
#define OUTAGE_MAX_MS    120000
#define RESIGN_ATTEMPTS  3

/* Token rules can name this candidate. Replicas notice its change only in their periodic check. */
#define FORGET_CANDIDATE "electctl/forget"

/* --- messages --- */

enum err jobs_session_fail(struct jobs_session *job, enum err err, const char *format, ...)
{
    char reason[ELECTION_TEXT_BYTES];
    struct buf text = BUF_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    buf_format(&text, "cannot %s job \"%s\": %s", job->verb, job->name, reason);
    response_fini(&job->session.response);
    job->session.response =
        (struct ctl_response){.result = err, .json = output_json_error(err, buf_str(&text))};
    buf_fini(&text);
    return err;
}

void jobs_session_note(struct jobs_session *job, const char *format, ...)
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
    output_escape(&text, job->name);
    buf_add_str(&text, STR(": "));
    output_escape(&text, note);
    (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&text)));
    buf_fini(&text);
}

/* --- the session and the record --- */

void jobs_session_open(struct jobs_session *job, const struct invocation *invocation, const char *name,
                       enum direct_access access, struct mono deadline)
{
    *job = (struct jobs_session){.name = name,
                                 .verb = invocation->args[0],
                                 .deadline = deadline,
                                 .failing_since = MONO_NEVER,
                                 .invocation = *invocation,
                                 .args = {(char *)name}};
    job->invocation.args = job->args;
    job->invocation.n_args = 1;
    session_open_for(&job->session, &job->invocation, 0, access);
}

enum outcome jobs_session_close(struct jobs_session *job, enum err err)
{
    enum outcome outcome = err == EA_OK ? OUTCOME_SUCCESS : session_fail_as(&job->session, job->candidate);
    return (enum outcome)session_close(&job->session, outcome);
}

enum err jobs_session_read(struct jobs_session *job)
{
    enum err err = session_submit(&job->session, (struct election_request){.op = OP_GET_CHECKPOINT});
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return err;
    }
    return job_record_parse(str_of(response_text(&job->session.response, "value")), &job->record)
               ? EA_OK
               : jobs_session_fail(job, EA_NOT_FOUND, "no such job in kind \"%s\"", job->session.kind);
}

enum err jobs_session_write(struct jobs_session *job)
{
    char text[JOB_RECORD_BYTES];
    job_record_format(&job->record, text);
    enum err err =
        session_submit(&job->session, (struct election_request){.op = OP_SET_CHECKPOINT,
                                                                .candidate = str_of(job->candidate),
                                                                .token = job->token,
                                                                .checkpoint = str_of(text)});
    return err == EA_HELD || err == EA_NOT_FOUND
               ? jobs_session_fail(job, EA_HELD, "the lease ended before the write; retry")
               : err;
}

/* --- waiting --- */

bool jobs_session_tolerates(struct jobs_session *job, enum err err)
{
    const struct ctl_response *response = &job->session.response;
    struct mono now = clock_mono(&clock_system);
    if (err == EA_OK) {
        job->failing_since = MONO_NEVER;
        return true;
    }
    job->failing_since = mono_min(job->failing_since, now);
    struct mono limit =
        job->deadline.us != MONO_NEVER.us ? job->deadline : mono_add_ms(job->failing_since, OUTAGE_MAX_MS);
    if (!err_retryable(err) || err == EA_STANDBY || !mono_before(now, limit)) {
        return false;
    }
    const char *cause = response->err != EA_OK ? response->error.text : response_text(response, "message");
    jobs_session_note(job, "retrying after an error: %s", cause[0] != '\0' ? cause : err_text(err));
    return true;
}

void jobs_session_sleep(struct jobs_session *job, int64_t ms)
{
    if (job->session.direct != NULL) {
        (void)direct_wait(job->session.direct, ms);
    } else {
        (void)poll(NULL, 0, (int)ms);
    }
}

static void on_event(struct direct_observer *observer, const struct election_event *event)
{
    struct jobs_session *job = CONTAINER_OF(observer, struct jobs_session, observer);
    job->has_event = job->has_event || str_eq(event->election, str_of(job->name));
}

static void on_lagged(struct direct_observer *observer, struct str kind, struct str election)
{
    CONTAINER_OF(observer, struct jobs_session, observer)->has_event = true;
}

int64_t jobs_campaign_interval_ms(const struct job_record *record, struct wall now)
{
    bool is_owed = record->next.us != 0 && record->next.us <= now.us;
    return is_owed && record->runner == JOB_RUNNER_SERVICE ? OWED_POLL_MS : CAMPAIGN_POLL_MS;
}

/* A store has no queue of campaigns. Polling alone would miss the short gap between two consecutive runs. */
static void wait_for_event(struct jobs_session *job)
{
    if (job->session.direct != NULL && job->observer.on_event == NULL) {
        job->observer = (struct direct_observer){.on_event = on_event, .on_lagged = on_lagged};
        direct_observe(job->session.direct, &job->observer);
    }
    int64_t ms = job->session.direct != NULL && job->failing_since.us == MONO_NEVER.us
                     ? jobs_campaign_interval_ms(&job->record, clock_wall(&clock_system))
                     : CAMPAIGN_POLL_MS;
    struct mono until = mono_add_ms(clock_mono(&clock_system), ms);
    while (!job->has_event && mono_before(clock_mono(&clock_system), until)) {
        jobs_session_sleep(job, EVENT_POLL_MS);
    }
    job->has_event = false;
}

/* --- the lease --- */

void jobs_session_release(struct jobs_session *job)
{
    struct ctl_response previous = job->session.response;
    const struct election_request resign = {
        .op = OP_RESIGN, .candidate = str_of(job->candidate), .token = job->token};
    job->session.response = (struct ctl_response){.json = NULL};
    /* The lease would expire by itself, but only a resignation notifies the replicas. */
    for (int i = 0; i < RESIGN_ATTEMPTS && err_retryable(session_submit(&job->session, resign)); i++) {
        jobs_session_sleep(job, CAMPAIGN_POLL_MS);
    }
    response_fini(&job->session.response);
    job->session.response = previous;
}

/* Returns EA_OK to campaign again after a lost campaign. */
static enum err on_lost_campaign(struct jobs_session *job, bool waits)
{
    const struct ctl_response *response = &job->session.response;
    const char *leader = response_text(response, "leader");
    char block[BLOCK_TEXT_BYTES];
    char reason[ELECTION_TEXT_BYTES];
    if (leader[0] == '\0') {
        (void)snprintf(reason, sizeof reason, "its lease is not available (%s)",
                       describe_block(response, block)[0] != '\0' ? block : "see electctl elect info");
    } else if (str_starts(str_of(leader), STR(JOBS_CANDIDATE_PREFIX)) ||
               strcmp(leader, FORGET_CANDIDATE) == 0) {
        (void)snprintf(reason, sizeof reason, "another electctl command holds its lease");
    } else {
        (void)snprintf(reason, sizeof reason, "it is running on \"%s\"", leader);
    }
    if (!waits || election_block_parse(str_of(response_text(response, "blocked"))) == BLOCK_STANDBY) {
        return jobs_session_fail(job, EA_HELD, "%s; retry later", reason);
    }
    if (!mono_before(clock_mono(&clock_system), job->deadline)) {
        return jobs_session_fail(job, EA_HELD, "%s, and --wait has expired; nothing was changed", reason);
    }
    jobs_session_note(job, "waiting, because %s", reason);
    return EA_OK;
}

/* Campaigns under a new name until it is elected. Sets *has_waited unless the first campaign wins. */
static enum err campaign(struct jobs_session *job, bool waits, bool *has_waited)
{
    struct ctl_session *session = &job->session;
    struct rng rng;
    rng_seed_system(&rng);
    (void)snprintf(job->candidate, sizeof job->candidate, JOBS_CANDIDATE_PREFIX "%08x",
                   (unsigned)rng_next(&rng));
    if (strcmp(job->verb, "forget") == 0) {
        (void)snprintf(job->candidate, sizeof job->candidate, FORGET_CANDIDATE);
    }
    /* The hosts of a failing command wait for the lease in turn, so go first. A command is never preempted. */
    bool goes_first = waits && job->record.runner == JOB_RUNNER_COMMAND;
    const struct election_request request = {.op = OP_CAMPAIGN,
                                             .candidate = str_of(job->candidate),
                                             .term_ms = TERM_MS,
                                             .priority = goes_first ? 0 : PRIORITY_MAX};
    session->fields.wait_ms = 0;
    for (*has_waited = false;; *has_waited = true) {
        struct mono sent = clock_mono(&clock_system);
        enum err err = session_submit(session, request);
        if (err == EA_OK && response_flag(&session->response, "elected")) {
            return str_to_u64(str_of(response_text(&session->response, "token")), &job->token)
                       ? EA_OK
                       : jobs_session_fail(job, EA_PROTOCOL, "the response has no fencing token");
        }
        if (err == EA_BAD_METHOD) {
            return jobs_session_fail(job, err,
                                     "the address is read-only, like that of a monitor; use --store");
        }
        if (err == EA_OK) {
            err = on_lost_campaign(job, waits);
        }
        if (!waits || !jobs_session_tolerates(job, err)) {
            return err;
        }
        if (mono_before(clock_mono(&clock_system), mono_add_ms(sent, CAMPAIGN_POLL_MS))) {
            wait_for_event(job);
        }
        int64_t left_ms = mono_sub(job->deadline, clock_mono(&clock_system)) / 1000;
        session->fields.wait_ms = left_ms < 0 ? 0 : left_ms < AGENT_WAIT_MS ? left_ms : AGENT_WAIT_MS;
    }
}

/*
 * Leaves the lease vacant, for a replica that is still running the job after an outage. Returns false if a read
 * fails meanwhile, because the replica may then have had no chance to take it.
 */
static bool yield_to_runner(struct jobs_session *job)
{
    struct mono until = mono_add_ms(clock_mono(&clock_system), JOBS_RECLAIM_MS);
    bool is_reachable = true;
    jobs_session_note(job,
                      "waiting, because the attempt on \"%s\" has lost its lease but may still be running",
                      job->record.attempt.host);
    while (mono_before(clock_mono(&clock_system), until)) {
        jobs_session_sleep(job, CAMPAIGN_POLL_MS);
        is_reachable = jobs_session_read(job) == EA_OK && is_reachable;
    }
    return is_reachable;
}

enum err jobs_session_acquire(struct jobs_session *job, bool waits)
{
    const struct job_attempt *attempt = &job->record.attempt;
    int64_t abandoned_us = -1; /* the start of an attempt whose runner has had time to return */
    for (;;) {
        bool has_waited;
        enum err err = campaign(job, waits, &has_waited);
        if (err != EA_OK) {
            return err;
        }
        err = jobs_session_read(job);
        int64_t started_us = attempt->started.us;
        /* Only a service continues a run after its lease has ended. */
        bool may_be_running = attempt->result == JOB_RESULT_RUNNING &&
                              job->record.runner == JOB_RUNNER_SERVICE &&
                              (started_us != abandoned_us || has_waited);
        if (err == EA_OK && !may_be_running) {
            return EA_OK;
        }
        jobs_session_release(job);
        if (err != EA_OK) {
            return err;
        }
        abandoned_us = yield_to_runner(job) ? started_us : -1;
    }
}
