/* electctl elect info, options and pods. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "core/pause_name.h"
#include "core/peer_message.h"
#include "electctl/job_commands/jobs.h"
#include "electctl/output.h"
#include "electctl/session.h"
#include "electctl/standby.h"

/* --- info --- */

#define EVENTS_SHOWN 20
#define AGE_BYTES    (OUTPUT_DURATION_BYTES + 8)

/*
 * Formats an RFC 3339 time as an age such as "3.0 s ago", by this host's clock. Returns `at` unchanged if it
 * is not a time.
 */
static const char *format_age(const char *at, char out[AGE_BYTES])
{
    struct wall then;
    char span[OUTPUT_DURATION_BYTES];
    if (!wall_parse(str_of(at), &then)) {
        return at;
    }
    int64_t past = (int64_t)time(NULL) - then.us / 1000000;
    (void)snprintf(out, AGE_BYTES, past > 0 ? "%s ago" : "just now",
                   output_duration((past > 0 ? past : 0) * 1000000, span));
    return out;
}

static void add_timestamp(struct output_table *table, const char *label, const char *at)
{
    char shown[AGE_BYTES];
    if (at[0] != '\0') {
        output_table_add(table, STYLE_FAINT, label);
        output_table_format(table, STYLE_PLAIN, "%s (%s)", at, format_age(at, shown));
    }
}

static const char *const option_names[] = {"fail_back_delay", "min_tenure", "lock_delay"};

/* Adds a row for each election option that is not 0. */
static void add_options(struct output_table *table, const struct ctl_response *response)
{
    char span[OUTPUT_DURATION_BYTES];
    for (size_t i = 0; i < ARRAY_LENGTH(option_names); i++) {
        int64_t ms = response_number(response, option_names[i]);
        if (ms > 0) {
            output_table_add(table, STYLE_FAINT, option_names[i]);
            output_table_add(table, STYLE_PLAIN, output_duration_ms(ms, span));
        }
    }
}

static void add_text(struct output_table *table, const char *label, const char *text)
{
    if (text[0] != '\0') {
        output_table_add(table, STYLE_FAINT, label);
        output_table_add(table, STYLE_PLAIN, text);
    }
}

static void add_job(struct output_table *table, const json_t *info)
{
    const json_t *job = json_object_get(info, "job");
    const json_t *attempt = json_object_get(job, "last_attempt");
    const json_t *success = json_object_get(info, "last_success");
    char result[JOBS_RESULT_BYTES];
    add_text(table, "job state", object_text(job, "state"));
    add_text(table, "schedule", object_text(job, "schedule"));
    add_text(table, "due by", object_text(job, "due_at"));
    add_timestamp(table, "last attempt", object_text(attempt, "at"));
    add_text(table, "  result", jobs_describe_attempt(attempt, result));
    add_text(table, "  host", object_text(attempt, "host"));
    add_timestamp(table, "last success", object_text(success, "finished_at"));
    add_timestamp(table, "  invoked", object_text(success, "invoked_at"));
    add_text(table, "  host", object_text(success, "host"));
    add_text(table, "  candidate", object_text(success, "candidate"));
}

static void print_summary(const struct ctl_response *response)
{
    struct output_table table = {.columns = 2};
    char span[OUTPUT_DURATION_BYTES];
    const char *leader = response_text(response, "leader");
    output_table_add(&table, STYLE_FAINT, "election");
    output_table_add(&table, STYLE_HEAD, response_text(response, "election"));
    output_table_add(&table, STYLE_FAINT, "kind");
    output_table_add(&table, STYLE_PLAIN, response_text(response, "kind"));
    output_table_add(&table, STYLE_FAINT, "leader");
    if (leader[0] == '\0') {
        output_table_add(&table, json_object_get(response->json, "job") != NULL ? STYLE_PLAIN : STYLE_BAD,
                         "none");
    } else {
        output_table_add(&table, STYLE_GOOD, leader);
        output_table_add(&table, STYLE_FAINT, "token");
        output_table_add(&table, STYLE_PLAIN, response_text(response, "token"));
        output_table_add(&table, STYLE_FAINT, "expires in");
        output_table_add(&table, STYLE_PLAIN,
                         output_duration_ms(response_number(response, "expires_in"), span));
    }
    if (leader[0] != '\0' && strcmp(leader, NAME_DISPUTED) != 0) { /* no election has granted that lease */
        output_table_add(&table, STYLE_FAINT, "term");
        output_table_add(&table, STYLE_PLAIN, output_duration_ms(response_number(response, "term"), span));
        add_timestamp(&table, "elected", response_text(response, "elected_at"));
        add_timestamp(&table, "renewed", response_text(response, "renewed_at"));
    }
    char blocked[BLOCK_TEXT_BYTES];
    add_text(&table, "blocked by", describe_block(response, blocked));
    struct str host = pause_host(str_of(leader));
    if (host.n > 0) {
        output_table_add(&table, STYLE_FAINT, "paused by");
        output_table_format(&table, STYLE_PLAIN, "electctl pause on %.*s", STR_ARG(host));
    }
    standby_add_rows(&table, response);
    add_text(&table, "metadata", response_text(response, "metadata"));
    add_text(&table, "checkpoint", response_text(response, "checkpoint"));
    add_options(&table, response);
    add_job(&table, response->json);
    output_table_print(&table, stdout);
}

static void print_candidates(const json_t *candidates)
{
    struct output_table table = {.columns = 4};
    size_t i;
    json_t *row;
    char shown[AGE_BYTES];
    if (json_array_size(candidates) == 0) {
        return;
    }
    output_table_add_header(&table, (const char *const[]){"CANDIDATE", "PRIORITY", "SEEN", ""});
    json_array_foreach(candidates, i, row)
    {
        output_table_add(&table, STYLE_PLAIN, object_text(row, "name"));
        output_table_format(&table, STYLE_PLAIN, "%d",
                            (int)json_integer_value(json_object_get(row, "priority")));
        output_table_add(&table, STYLE_PLAIN, format_age(object_text(row, "last_seen"), shown));
        output_table_add(&table, STYLE_GOOD, json_is_true(json_object_get(row, "leading")) ? "leads" : "");
    }
    (void)putchar('\n');
    output_table_print(&table, stdout);
}

/* A step-down is one action of the operator, and the grant to its placeholder already shows it. */
static bool completes_step_down(const json_t *event)
{
    return strcmp(object_text(event, "leader"), STEP_DOWN_NAME) == 0 &&
           strcmp(object_text(event, "action"), election_action_name(ACTION_RESIGNED)) == 0;
}

/* Prints the most recent EVENTS_SHOWN events. */
static void print_events(const json_t *events)
{
    struct output_table table = {.columns = 4};
    size_t n = json_array_size(events);
    if (n == 0) {
        return;
    }
    output_table_add_header(&table, (const char *const[]){"TIME", "EVENT", "CANDIDATE", "TOKEN"});
    for (size_t i = n > EVENTS_SHOWN ? n - EVENTS_SHOWN : 0; i < n; i++) {
        const json_t *row = json_array_get(events, i);
        if (completes_step_down(row)) {
            continue;
        }
        output_table_add(&table, STYLE_PLAIN, object_text(row, "at"));
        output_table_add(&table, STYLE_PLAIN, object_text(row, "action"));
        output_table_add(&table, STYLE_PLAIN, object_text(row, "leader"));
        output_table_add(&table, STYLE_PLAIN, object_text(row, "token"));
    }
    (void)putchar('\n');
    output_table_print(&table, stdout);
}

/*
 * Adds the names of the agents in standby. Their candidates leave no trace in the store, so this also explains an
 * election that was not found.
 */
static void add_standby(struct ctl_session *session)
{
    struct ctl_response listing = {.json = NULL};
    direct_list_standby(session->direct, &listing);
    if (json_array_size(json_object_get(listing.json, "standby")) > 0) {
        (void)json_object_update(session->response.json, listing.json);
    }
    response_fini(&listing);
}

/*
 * Adds the checkpoint to the response, or the record if the election is a scheduled job. The store keeps them
 * longer than the lease and the events. They can therefore exist even if OP_INFO returned EA_NOT_FOUND.
 */
static void add_checkpoint(struct ctl_session *session)
{
    struct ctl_response info = session->response;
    session->response = (struct ctl_response){.json = NULL};
    enum err err = session_submit(session, (struct election_request){.op = OP_GET_CHECKPOINT});
    /*
     * If the job's record could not be read, report only that error. Election details without the record
     * would suggest that the job has never succeeded. The exception is a hold-off: then the details are kept,
     * so that the user sees the hold-off.
     */
    if (err_retryable(err) &&
        election_block_parse(str_of(response_text(&info, "blocked"))) != BLOCK_HOLD_OFF) {
        response_fini(&info);
        return;
    }
    struct job_record record;
    struct str value = str_of(response_text(&session->response, "value"));
    if (value.n > 0 && info.result == EA_NOT_FOUND) {
        response_fini(&info);
        info.json = json_pack("{s:s,s:s,s:s}", "kind", session->kind, "election",
                              session->invocation->args[0], "leader", "");
    }
    if (job_record_parse(value, &record)) {
        jobs_add_record(info.json, &record);
    } else if (value.n > 0) {
        (void)json_object_set_new(info.json, "checkpoint", output_json_string(value));
    }
    response_fini(&session->response);
    session->response = info;
}

int command_info(const struct invocation *invocation)
{
    struct ctl_session session;
    session_open_read_only(&session, invocation);
    enum err err = session_submit(&session, (struct election_request){.op = OP_INFO});
    if (err == EA_OK || err == EA_NOT_FOUND) {
        add_checkpoint(&session);
        if (session.direct != NULL) {
            add_standby(&session);
        }
    }
    if (session.response.result == EA_NOT_FOUND && invocation->global->output != OUTPUT_JSON) {
        struct output_table table = {.columns = 2};
        standby_add_rows(&table, &session.response);
        output_table_print(&table, stdout);
        (void)json_object_set_new(
            session.response.json, "message",
            json_string("election not found; check the name and --kind, or use electctl "
                        "elect shards for a shard group"));
    }
    enum outcome outcome = output_failure(&session.response, invocation->global->output);
    if (outcome == OUTCOME_SUCCESS && invocation->global->output == OUTPUT_JSON) {
        output_json(session.response.json);
    } else if (outcome == OUTCOME_SUCCESS) {
        print_summary(&session.response);
        print_candidates(json_object_get(session.response.json, "candidates"));
        print_events(json_object_get(session.response.json, "events"));
    }
    return session_close(&session, outcome);
}

/* --- options --- */

struct options_arguments {
    int64_t us[ARRAY_LENGTH(option_names)];
};

const struct option options_election[] = {
    OPTION(DURATION, struct options_arguments, us[0], 0, "fail-back-delay", "TIME", NULL,
           "Time that a preferred candidate must wait before it preempts the leader", .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct options_arguments, us[1], 0, "min-tenure", "TIME", NULL,
           "Time for which a new leader cannot be preempted", .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct options_arguments, us[2], 0, "lock-delay", "TIME", NULL,
           "Time after a lease expires in which no other candidate is elected", .high = CONFIG_HOUR_US),
    OPTION_END(struct options_arguments)};

static void print_options(const int32_t *ms, enum output output)
{
    if (output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:i,s:i,s:i}", option_names[0], ms[0], option_names[1], ms[1],
                                  option_names[2], ms[2]));
        return;
    }
    struct output_table table = {.columns = 2};
    char span[OUTPUT_DURATION_BYTES];
    for (size_t i = 0; i < ARRAY_LENGTH(option_names); i++) {
        add_text(&table, option_names[i], ms[i] > 0 ? output_duration_ms(ms[i], span) : "0");
    }
    output_table_print(&table, stdout);
}

/*
 * Shows or changes an election's options. The API replaces all options at once, so this first reads the
 * current values to preserve those that the user did not specify.
 */
int command_options(const struct invocation *invocation)
{
    const struct options_arguments *options = invocation->command_options;
    const struct option_target *given = &invocation->options[OPTIONS_COMMAND];
    struct ctl_session session;
    int32_t ms[ARRAY_LENGTH(option_names)];
    if (given->given != 0) {
        session_open(&session, invocation, 0);
    } else {
        session_open_read_only(&session, invocation);
    }
    enum err err = session_submit(&session, (struct election_request){.op = OP_INFO});
    if (err == EA_NOT_FOUND) {
        err = EA_OK;
    }
    for (size_t i = 0; i < ARRAY_LENGTH(ms); i++) {
        bool changes = option_source(given, options_election[i].value.key) == OPTION_ARGUMENT;
        ms[i] =
            (int32_t)(changes ? options->us[i] / 1000 : response_number(&session.response, option_names[i]));
    }
    if (err == EA_OK && given->given != 0) {
        err = session_submit(
            &session, (struct election_request){.op = OP_SET_OPTIONS, .options = {ms[0], ms[1], ms[2]}});
    }
    if (err != EA_OK) {
        return session_close(&session, output_failure(&session.response, invocation->global->output));
    }
    print_options(ms, invocation->global->output);
    return session_close(&session, OUTCOME_SUCCESS);
}

/* --- pods --- */

static const char *state_of(const json_t *status)
{
    if (json_is_true(json_object_get(status, "terminating"))) {
        return "terminating";
    }
    return json_is_true(json_object_get(status, "podReady")) ? "ready" : "not ready";
}

static void print_pods(const json_t *items)
{
    struct output_table table = {.columns = 6};
    size_t i;
    json_t *row;
    output_table_add_header(&table,
                            (const char *const[]){"POD", "DEPLOYMENT", "IP", "PHASE", "STATE", "REVISION"});
    json_array_foreach(items, i, row)
    {
        const json_t *status = json_object_get(row, "status");
        const json_t *set = json_object_get(row, "replicaSet");
        const char *state = state_of(status);
        output_table_add(&table, STYLE_PLAIN, object_text(row, "name"));
        output_table_add(&table, STYLE_PLAIN, object_text(row, "deployment"));
        output_table_add(&table, STYLE_PLAIN, object_text(row, "ip"));
        output_table_add(&table, STYLE_PLAIN, object_text(status, "phase"));
        output_table_add(&table, strcmp(state, "ready") == 0 ? STYLE_GOOD : STYLE_BAD, state);
        output_table_format(&table, STYLE_PLAIN, "%d",
                            (int)json_integer_value(json_object_get(set, "revision")));
    }
    output_table_print(&table, stdout);
}

int command_pods(const struct invocation *invocation)
{
    struct ctl_session session;
    struct buf path = BUF_EMPTY;
    const char *deployment = invocation->n_args > 1 ? invocation->args[1] : "-";
    if (invocation->n_args == 1 || (invocation->n_args == 2 && strcmp(deployment, "-") == 0)) {
        struct error error;
        (void)error_set(&error, EA_CONFIG,
                        "missing argument: specify a deployment, or - followed by a pod name");
        return command_fail(&error);
    }
    session_open(&session, invocation, 0);
    agent_request_path(&path, "kube", str_of(invocation->args[0]), str_of(deployment));
    buf_format(&path, "/pods");
    if (invocation->n_args > 2) {
        buf_format(&path, "?pod_name=");
        buf_add_url_component(&path, str_of(invocation->args[2]));
    }
    buf_add(&path, "", 1);
    enum outcome outcome = session_send(&session, "GET", path.p, NULL);
    buf_fini(&path);
    if (outcome == OUTCOME_SUCCESS && invocation->global->output == OUTPUT_JSON) {
        output_json(session.response.json);
    } else if (outcome == OUTCOME_SUCCESS) {
        print_pods(json_object_get(session.response.json, "items"));
    }
    return session_close(&session, outcome);
}
