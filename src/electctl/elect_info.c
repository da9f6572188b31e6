/* electctl elect info, options and pods. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "electctl/jobs.h"
#include "electctl/output.h"
#include "electctl/session.h"

/* --- info --- */

#define EVENTS_SHOWN 20
#define MOMENT_BYTES (OUTPUT_DURATION_BYTES + 8)

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* "2026-12-18T04:28:02.123Z" as how long ago that was, by this machine's clock; its own words if they are no time. */
static const char *ago(const char *at, char out[MOMENT_BYTES])
{
    struct tm parts = {0};
    char span[OUTPUT_DURATION_BYTES];
    const char *rest = strptime(at, "%Y-%m-%dT%H:%M:%S", &parts);
    if (rest == NULL) {
        return at;
    }
    int64_t past = (int64_t)time(NULL) - (int64_t)timegm(&parts);
    (void)snprintf(out, MOMENT_BYTES, past > 0 ? "%s ago" : "just now",
                   output_duration((past > 0 ? past : 0) * 1000000, span));
    return out;
}

static void add_moment(struct output_table *table, const char *label, const char *at)
{
    char shown[MOMENT_BYTES];
    if (at[0] != '\0') {
        output_table_add(table, SHADE_FAINT, label);
        output_table_format(table, SHADE_PLAIN, "%s (%s)", at, ago(at, shown));
    }
}

static const char *const option_names[] = {"fail_back_delay", "min_tenure", "lock_delay"};

/* Those of the election that are set. */
static void add_options(struct output_table *table, const struct response *answer)
{
    char span[OUTPUT_DURATION_BYTES];
    for (size_t i = 0; i < ARRAY_LENGTH(option_names); i++) {
        int64_t ms = response_number(answer, option_names[i]);
        if (ms > 0) {
            output_table_add(table, SHADE_FAINT, option_names[i]);
            output_table_add(table, SHADE_PLAIN, output_duration_ms(ms, span));
        }
    }
}

static void add_text(struct output_table *table, const char *label, const char *text)
{
    if (text[0] != '\0') {
        output_table_add(table, SHADE_FAINT, label);
        output_table_add(table, SHADE_PLAIN, text);
    }
}

static void add_job(struct output_table *table, const json_t *info)
{
    const json_t *job = json_object_get(info, "job");
    const json_t *attempt = json_object_get(job, "last_attempt");
    const json_t *success = json_object_get(info, "last_success");
    char result[JOBS_RESULT_BYTES];
    add_text(table, "job state", text_of(job, "state"));
    add_text(table, "schedule", text_of(job, "schedule"));
    add_text(table, "due by", text_of(job, "due_at"));
    add_moment(table, "last attempt", text_of(attempt, "at"));
    add_text(table, "  result", jobs_describe_attempt(attempt, result));
    add_text(table, "  host", text_of(attempt, "host"));
    add_moment(table, "last success", text_of(success, "finished_at"));
    add_moment(table, "  invoked", text_of(success, "invoked_at"));
    add_text(table, "  host", text_of(success, "host"));
    add_text(table, "  candidate", text_of(success, "candidate"));
}

static void print_tenure(const struct response *answer)
{
    struct output_table table = {.columns = 2};
    char span[OUTPUT_DURATION_BYTES];
    const char *leader = response_text(answer, "leader");
    output_table_add(&table, SHADE_FAINT, "election");
    output_table_add(&table, SHADE_HEAD, response_text(answer, "election"));
    output_table_add(&table, SHADE_FAINT, "kind");
    output_table_add(&table, SHADE_PLAIN, response_text(answer, "kind"));
    output_table_add(&table, SHADE_FAINT, "leader");
    if (leader[0] == '\0') {
        output_table_add(&table, json_object_get(answer->json, "job") != NULL ? SHADE_PLAIN : SHADE_BAD,
                         "none");
    } else {
        output_table_add(&table, SHADE_GOOD, leader);
        output_table_add(&table, SHADE_FAINT, "token");
        output_table_add(&table, SHADE_PLAIN, response_text(answer, "token"));
        output_table_add(&table, SHADE_FAINT, "expires in");
        output_table_add(&table, SHADE_PLAIN,
                         output_duration_ms(response_number(answer, "expires_in"), span));
        output_table_add(&table, SHADE_FAINT, "term");
        output_table_add(&table, SHADE_PLAIN, output_duration_ms(response_number(answer, "term"), span));
        add_moment(&table, "elected", response_text(answer, "elected_at"));
        add_moment(&table, "renewed", response_text(answer, "renewed_at"));
    }
    char blocked[BLOCK_TEXT_BYTES];
    add_text(&table, "blocked by", inquiry_block_text(answer, blocked));
    add_text(&table, "metadata", response_text(answer, "metadata"));
    add_options(&table, answer);
    add_job(&table, answer->json);
    output_table_print(&table, stdout);
}

static void print_candidates(const json_t *candidates)
{
    struct output_table table = {.columns = 4};
    size_t i;
    json_t *one;
    char shown[MOMENT_BYTES];
    if (json_array_size(candidates) == 0) {
        return;
    }
    output_table_heads(&table, (const char *const[]){"CANDIDATE", "PRIORITY", "SEEN", ""});
    json_array_foreach(candidates, i, one)
    {
        output_table_add(&table, SHADE_PLAIN, text_of(one, "name"));
        output_table_format(&table, SHADE_PLAIN, "%d",
                            (int)json_integer_value(json_object_get(one, "priority")));
        output_table_add(&table, SHADE_PLAIN, ago(text_of(one, "last_seen"), shown));
        output_table_add(&table, SHADE_GOOD, json_is_true(json_object_get(one, "leading")) ? "leads" : "");
    }
    (void)putchar('\n');
    output_table_print(&table, stdout);
}

/* The last ones. */
static void print_events(const json_t *events)
{
    struct output_table table = {.columns = 4};
    size_t n = json_array_size(events);
    if (n == 0) {
        return;
    }
    output_table_heads(&table, (const char *const[]){"TIME", "EVENT", "CANDIDATE", "TOKEN"});
    for (size_t i = n > EVENTS_SHOWN ? n - EVENTS_SHOWN : 0; i < n; i++) {
        const json_t *one = json_array_get(events, i);
        output_table_add(&table, SHADE_PLAIN, text_of(one, "at"));
        output_table_add(&table, SHADE_PLAIN, text_of(one, "action"));
        output_table_add(&table, SHADE_PLAIN, text_of(one, "leader"));
        output_table_add(&table, SHADE_PLAIN, text_of(one, "token"));
    }
    (void)putchar('\n');
    output_table_print(&table, stdout);
}

/* Adds the record of a job to the response. It outlives everything else that is known about an election. */
static void add_job_record(struct inquiry *inquiry)
{
    struct response info = inquiry->answer;
    inquiry->answer = (struct response){.json = NULL};
    enum err err = inquiry_submit(inquiry, (struct election_request){.op = OP_GET_CHECKPOINT});
    /* Omitting the record would suggest that the job has never succeeded. A hold-off explains its absence. */
    if (err_retryable(err) &&
        election_block_parse(str_of(response_text(&info, "blocked"))) != BLOCK_HOLD_OFF) {
        response_fini(&info);
        return;
    }
    struct job_record record;
    bool is_job = job_record_parse(str_of(response_text(&inquiry->answer, "value")), &record);
    if (is_job && info.result == EA_NOT_FOUND) {
        response_fini(&info);
        info.json = json_pack("{s:s,s:s,s:s}", "kind", inquiry->kind, "election", inquiry->call->words[0],
                              "leader", "");
    }
    if (is_job) {
        jobs_add_record(info.json, &record);
    }
    response_fini(&inquiry->answer);
    inquiry->answer = info;
}

int command_info(const struct call *call)
{
    struct inquiry inquiry;
    inquiry_begin_reading(&inquiry, call);
    enum err err = inquiry_submit(&inquiry, (struct election_request){.op = OP_INFO});
    if (err == EA_OK || err == EA_NOT_FOUND) {
        add_job_record(&inquiry);
    }
    enum outcome outcome = output_failure(&inquiry.answer, call->shared->output);
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        output_json(inquiry.answer.json);
    } else if (outcome == OUTCOME_YES) {
        print_tenure(&inquiry.answer);
        print_candidates(json_object_get(inquiry.answer.json, "candidates"));
        print_events(json_object_get(inquiry.answer.json, "events"));
    }
    return inquiry_end(&inquiry, outcome);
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
        json_t *value = json_pack("{s:i,s:i,s:i}", option_names[0], ms[0], option_names[1], ms[1],
                                  option_names[2], ms[2]);
        output_json(value);
        json_decref(value);
        return;
    }
    struct output_table table = {.columns = 2};
    char span[OUTPUT_DURATION_BYTES];
    for (size_t i = 0; i < ARRAY_LENGTH(option_names); i++) {
        add_text(&table, option_names[i], ms[i] > 0 ? output_duration_ms(ms[i], span) : "0");
    }
    output_table_print(&table, stdout);
}

/* The API replaces all options, so those that are not given are read first. */
int command_options(const struct call *call)
{
    const struct options_arguments *own = call->own;
    const struct option_target *given = &call->options[OPTIONS_OWN];
    struct inquiry inquiry;
    int32_t ms[ARRAY_LENGTH(option_names)];
    if (given->given != 0) {
        inquiry_begin(&inquiry, call, 0);
    } else {
        inquiry_begin_reading(&inquiry, call);
    }
    enum err err = inquiry_submit(&inquiry, (struct election_request){.op = OP_INFO});
    err = err == EA_NOT_FOUND ? EA_OK : err;
    for (size_t i = 0; i < ARRAY_LENGTH(ms); i++) {
        bool changes = option_source(given, options_election[i].value.key) == OPTION_ARGUMENT;
        ms[i] = (int32_t)(changes ? own->us[i] / 1000 : response_number(&inquiry.answer, option_names[i]));
    }
    if (err == EA_OK && given->given != 0) {
        err = inquiry_submit(
            &inquiry, (struct election_request){.op = OP_SET_OPTIONS, .options = {ms[0], ms[1], ms[2]}});
    }
    if (err != EA_OK) {
        return inquiry_end(&inquiry, output_failure(&inquiry.answer, call->shared->output));
    }
    print_options(ms, call->shared->output);
    return inquiry_end(&inquiry, OUTCOME_YES);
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
    json_t *one;
    output_table_heads(&table,
                       (const char *const[]){"POD", "DEPLOYMENT", "IP", "PHASE", "STATE", "REVISION"});
    json_array_foreach(items, i, one)
    {
        const json_t *status = json_object_get(one, "status");
        const json_t *set = json_object_get(one, "replicaSet");
        const char *state = state_of(status);
        output_table_add(&table, SHADE_PLAIN, text_of(one, "name"));
        output_table_add(&table, SHADE_PLAIN, text_of(one, "deployment"));
        output_table_add(&table, SHADE_PLAIN, text_of(one, "ip"));
        output_table_add(&table, SHADE_PLAIN, text_of(status, "phase"));
        output_table_add(&table, strcmp(state, "ready") == 0 ? SHADE_GOOD : SHADE_BAD, state);
        output_table_format(&table, SHADE_PLAIN, "%d",
                            (int)json_integer_value(json_object_get(set, "revision")));
    }
    output_table_print(&table, stdout);
}

int command_pods(const struct call *call)
{
    struct inquiry inquiry;
    struct buf path = BUF_EMPTY;
    const char *deployment = call->n_words > 1 ? call->words[1] : "-";
    if (call->n_words == 1 || (call->n_words == 2 && strcmp(deployment, "-") == 0)) {
        struct error error;
        (void)error_set(&error, EA_CONFIG,
                        "missing argument: specify a deployment, or - followed by a pod name");
        return command_fail(&error);
    }
    inquiry_begin(&inquiry, call, 0);
    agent_request_path(&path, "kube", str_of(call->words[0]), str_of(deployment));
    buf_format(&path, "/pods");
    if (call->n_words > 2) {
        buf_format(&path, "?pod_name=");
        http_escape(&path, str_of(call->words[2]));
    }
    buf_add(&path, "", 1);
    enum outcome outcome = inquiry_ask(&inquiry, "GET", path.p, NULL);
    buf_fini(&path);
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        output_json(inquiry.answer.json);
    } else if (outcome == OUTCOME_YES) {
        print_pods(json_object_get(inquiry.answer.json, "items"));
    }
    return inquiry_end(&inquiry, outcome);
}
