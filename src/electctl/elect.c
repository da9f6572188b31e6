/*
 * electctl elect: a question about an election, and its answer as words, or with -o json as the agent gave it (docs/reference/api.md). What
 * is known of an election as a whole is shown by elect_info.c.
 */
#include "electctl/session.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/names.h"
#include "electctl/candidate_name.h"
#include "electctl/output.h"
#include "electctl/target.h"

#define PATIENCE_MS \
    INT64_C(10000) /* the agent answers within redis.operation_timeout, 3 s if nobody changed it */
#define PAGE_SIZE         100
#define JOBS_PAGE_SIZE    250
#define STEP_DOWN_NAME    "electctl/step-down"
#define STEP_DOWN_TERM_MS 10000
#define SILENT_MS \
    (CONFIG_HOUR_US / 1000) /* a leader that does not answer may believe in itself for its term */

/* --- asking --- */

static void begin(struct inquiry *inquiry, const struct call *call, int64_t more_ms,
                  enum direct_access access)
{
    struct error error = ERROR_NONE;
    *inquiry = (struct inquiry){.call = call, .kind = call->shared->kind};
    struct election_config config = {.store = NULL};
    enum err err = call->command->store ? target_select(&config, call, NULL, &error) : EA_OK;
    if (err == EA_OK) {
        err = config.store != NULL ? direct_open(&inquiry->direct, call, &config, access, &error)
                                   : request_open(&inquiry->agent, call->shared, str_of(call->shared->host),
                                                  PATIENCE_MS + more_ms, &error);
    }
    if (err != EA_OK) {
        inquiry->answer = (struct response){.err = err == EA_INVALID ? EA_CONFIG : err, .result = err};
        target_translate(call, inquiry->answer.error.text, sizeof error.text, error.text);
    }
}

void inquiry_begin(struct inquiry *inquiry, const struct call *call, int64_t more_ms)
{
    begin(inquiry, call, more_ms, DIRECT_WRITE);
}

void inquiry_begin_reading(struct inquiry *inquiry, const struct call *call)
{
    begin(inquiry, call, 0, DIRECT_READ);
}

static void read_jobs(struct inquiry *inquiry, struct str page_token)
{
    struct buf path = BUF_EMPTY;
    if (inquiry->direct != NULL) {
        const struct election_request request = {
            .op = OP_LIST_CHECKPOINTS, .after = page_token, .page_size = JOBS_PAGE_SIZE};
        direct_election(inquiry->direct, &request, &inquiry->fields, &inquiry->answer);
    } else if (inquiry->agent.loop != NULL) {
        buf_format(&path, "/jobs?page_size=%d&page_token=", JOBS_PAGE_SIZE);
        http_escape(&path, page_token);
        request_send(&inquiry->agent, "GET", buf_str(&path), STR(""), &inquiry->answer);
    }
    buf_fini(&path);
}

enum err inquiry_begin_jobs(struct inquiry *inquiry, const struct call *call)
{
    json_t *jobs = json_array();
    char *token = mem_text(STR(""));
    begin(inquiry, call, 0, DIRECT_READ_ALL);
    do {
        read_jobs(inquiry, str_of(token));
        const char *next = response_text(&inquiry->answer, "next_page_token");
        bool repeated = token[0] != '\0' && strcmp(token, next) == 0; /* by a cache that ignores the query */
        if (!repeated) {
            (void)json_array_extend(jobs, json_object_get(inquiry->answer.json, "jobs"));
        }
        mem_free(token);
        token = mem_text(str_of(repeated ? "" : next));
    } while (inquiry->answer.result == EA_OK && token[0] != '\0');
    if (inquiry->answer.result == EA_OK) {
        json_decref(inquiry->answer.json);
        inquiry->answer.json = json_pack("{s:O}", "jobs", jobs);
    } else if (inquiry->answer.status == 404 && inquiry->answer.json != NULL) {
        inquiry->answer.result = EA_NOT_ENABLED;
        (void)json_object_set_new(inquiry->answer.json, "message",
                                  json_string("the agent cannot list jobs; upgrade it, or use --store"));
    }
    json_decref(jobs);
    mem_free(token);
    return inquiry->answer.result;
}

const char *inquiry_block_text(const struct response *answer, char out[BLOCK_TEXT_BYTES])
{
    static const char *const texts[BLOCK_COUNT][2] = {
        [BLOCK_HOLD_OFF] = {"hold-off", "the store may have lost leases, and waits until they have expired"},
        [BLOCK_LOCK_DELAY] = {"lock delay", "the last lease expired, so its holder may still be working"},
        [BLOCK_STANDBY] = {"agent in standby", "activate it with electctl control set-status active"},
    };
    enum election_block block = election_block_parse(str_of(response_text(answer, "blocked")));
    int64_t left_ms = response_number(answer, "blocked_for");
    char span[OUTPUT_DURATION_BYTES];
    char until[WALL_TEXT_BYTES];
    out[0] = '\0';
    if (block != BLOCK_NONE && left_ms > 0 && left_ms <= INT32_MAX) {
        wall_format((struct wall){clock_wall(&clock_system).us + left_ms * 1000}, until);
        (void)snprintf(out, BLOCK_TEXT_BYTES, "%s for %s, until %s: %s", texts[block][0],
                       output_duration_ms(left_ms, span), until, texts[block][1]);
    } else if (block != BLOCK_NONE) {
        (void)snprintf(out, BLOCK_TEXT_BYTES, "%s: %s", texts[block][0], texts[block][1]);
    }
    return out;
}

int inquiry_end(struct inquiry *inquiry, enum outcome outcome)
{
    response_fini(&inquiry->answer);
    request_close(&inquiry->agent);
    if (inquiry->direct != NULL) {
        direct_close(inquiry->direct);
    }
    return (int)outcome;
}

enum outcome inquiry_ask(struct inquiry *inquiry, const char *method, const char *path, const char *body)
{
    if (inquiry->agent.loop != NULL) {
        request_send(&inquiry->agent, method, str_of(path), str_of(body), &inquiry->answer);
    }
    return output_failure(&inquiry->answer, inquiry->call->shared->output);
}

enum err inquiry_submit(struct inquiry *inquiry, struct election_request request)
{
    request.kind = str_of(inquiry->kind);
    request.election = str_of(inquiry->call->words[0]);
    if (inquiry->direct != NULL) {
        direct_election(inquiry->direct, &request, &inquiry->fields, &inquiry->answer);
    } else if (inquiry->agent.loop != NULL) {
        request_election(&inquiry->agent, &request, &inquiry->fields, &inquiry->answer);
    }
    return inquiry->answer.result;
}

static enum outcome ask_election(struct inquiry *inquiry, struct election_request request)
{
    (void)inquiry_submit(inquiry, request);
    return output_failure(&inquiry->answer, inquiry->call->shared->output);
}

/* --- arguments: a parser that returns false has printed the error --- */

/* The lowest possible lease.min_term. A smaller number was meant as seconds. */
#define TERM_LEAST_MS 100

static bool reject(const char *name, const char *text, const char *expected)
{
    char shown[80];
    (void)str_escape(str_of(text), shown, sizeof shown);
    (void)fprintf(stderr, "electctl: %s \"%s\": expected %s\n", name, shown, expected);
    return false;
}

/* "10s", or milliseconds as in the API. The agent checks the range. */
static bool parse_ms(const char *name, const char *text, int64_t *ms)
{
    int64_t us;
    if (str_to_duration_us(str_of(text), &us) && us % 1000 == 0) {
        *ms = us / 1000;
        return true;
    }
    return str_to_i64(str_of(text), ms) || reject(name, text, "a duration such as 10s, or milliseconds");
}

static bool parse_term(const char *text, int32_t *term_ms)
{
    int64_t ms = 0;
    if (str_to_i64(str_of(text), &ms) && ms > 0 && ms < TERM_LEAST_MS) {
        (void)fprintf(
            stderr,
            "electctl: term \"%s\": a number without a unit means milliseconds; for seconds, write %" PRId64
            "s\n",
            text, ms);
        return false;
    }
    if (!parse_ms("term", text, &ms)) {
        return false;
    }
    *term_ms = (int32_t)ms;
    return (ms > 0 && ms <= INT32_MAX) ||
           reject("term", text, "a positive duration within the agent's lease.max_term");
}

static bool parse_token(const char *name, const char *text, uint64_t *token)
{
    return text == NULL || str_to_u64(str_of(text), token) ||
           reject(name, text, "a fencing token (an integer)");
}

/* --- output --- */

/* "NAME SAYS, token 17..., for 9.9 s" */
static void say_tenure(const struct inquiry *inquiry, const char *name, const char *says)
{
    struct buf line = BUF_EMPTY;
    char span[OUTPUT_DURATION_BYTES];
    output_escape(&line, name);
    buf_format(&line, " %s, token ", says);
    output_escape(&line, response_text(&inquiry->answer, "token"));
    int64_t left_ms = response_number(&inquiry->answer, "expires_in");
    if (left_ms > 0) {
        buf_format(&line, ", for %s", output_duration_ms(left_ms, span));
    }
    buf_add(&line, "\n", 1);
    (void)fwrite(line.p, 1, line.n, stdout);
    buf_fini(&line);
}

static void say_answer(const struct inquiry *inquiry, const char *name, const char *says)
{
    if (inquiry->call->shared->output == OUTPUT_JSON) {
        output_json(inquiry->answer.json);
    } else {
        say_tenure(inquiry, name, says);
    }
}

/* --- campaign --- */

struct campaign {
    int64_t wait_us;
    uint32_t priority;
    char *metadata;
    char *past;
};

const struct option options_campaign[] = {
    OPTION(DURATION, struct campaign, wait_us, 'w', "wait", "TIME", "0", "Maximum time to wait for the lease",
           .high = INT64_C(3600) * 1000000),
    OPTION(COUNT, struct campaign, priority, 'p', "priority", "NUMBER", "1",
           "Priority among waiting candidates; the lowest number wins", .high = PRIORITY_MAX),
    OPTION(TEXT, struct campaign, metadata, 0, "metadata", "TEXT", NULL,
           "Text to store with the lease, such as the leader's address", .high = 1024),
    OPTION(TEXT, struct campaign, past, 0, "past", "TOKEN", NULL,
           "Highest fencing token that this candidate has released; such a lease is never resumed"),
    OPTION_END(struct campaign)};

int command_campaign(const struct call *call)
{
    const struct campaign *own = call->own;
    struct inquiry inquiry;
    struct election_request request = {.op = OP_CAMPAIGN,
                                       .candidate = str_of(call->words[1]),
                                       .priority = (int32_t)own->priority,
                                       .metadata = str_of(own->metadata)};
    if (!parse_term(call->words[2], &request.term_ms) || !parse_token("--past", own->past, &request.past)) {
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, own->wait_us / 1000);
    inquiry.fields.wait_ms = own->wait_us / 1000;
    enum outcome outcome = ask_election(&inquiry, request);
    if (outcome == OUTCOME_YES) {
        bool elected = response_is(&inquiry.answer, "elected");
        const char *leader = response_text(&inquiry.answer, "leader");
        outcome = elected ? OUTCOME_YES : OUTCOME_NO;
        if (!elected && leader[0] == '\0' && call->shared->output != OUTPUT_JSON) {
            char blocked[BLOCK_TEXT_BYTES];
            (void)printf("not elected; %s\n", inquiry_block_text(&inquiry.answer, blocked)[0] != '\0'
                                                  ? blocked
                                                  : "no leader is known");
        } else {
            say_answer(&inquiry, leader, elected ? "is elected" : "leads");
        }
    }
    return inquiry_end(&inquiry, outcome);
}

/* --- extend, resign, handover --- */

struct tenure {
    char *token;
    char *from;
    int64_t drain_us;
};

const struct option options_tenure[] = {OPTION(TEXT, struct tenure, token, 't', "token", "TOKEN", NULL,
                                               "Fail unless the lease has this fencing token"),
                                        OPTION_END(struct tenure)};

const struct option options_handover[] = {
    OPTION(TEXT, struct tenure, token, 't', "token", "TOKEN", NULL,
           "Fail unless the lease has this fencing token"),
    OPTION(TEXT, struct tenure, from, 'f', "from", "LEADER", NULL,
           "Fail unless this candidate is the leader"),
    OPTION(DURATION, struct tenure, drain_us, 0, "drain", "TIME", "0",
           "Time for the leader to stop its work. With 0, the two leaders can overlap",
           .high = CONFIG_HOUR_US),
    OPTION_END(struct tenure)};

int command_extend(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    struct election_request request = {.op = OP_RENEW, .candidate = str_of(call->words[1])};
    struct agent_request_fields fields = {.retries = 0};
    if (call->n_words > 3 && !str_to_i64(str_of(call->words[3]), &fields.retries)) {
        (void)reject("retries", call->words[3], "an integer");
        return OUTCOME_WRONG_USE;
    }
    if (!parse_term(call->words[2], &request.term_ms) ||
        !parse_token("--token", own->token, &request.token) ||
        (call->n_words > 4 && !parse_ms("retry_interval", call->words[4], &fields.retry_interval_ms))) {
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, INT64_C(40000)); /* ten retries of 3 s, and a second between them */
    inquiry.fields = fields;
    enum outcome outcome = ask_election(&inquiry, request);
    if (outcome == OUTCOME_YES) {
        say_answer(&inquiry, call->words[1], "has renewed");
    }
    return inquiry_end(&inquiry, outcome);
}

/* Only for an operator. Scripts use these commands for their own leases, and cron would mail the warning. */
static void warn_of_overlap(const char *advice)
{
    if (isatty(STDERR_FILENO)) {
        (void)fprintf(
            stderr, "electctl: warning: the previous leader may keep working until its lease deadline; %s\n",
            advice);
    }
}

int command_resign(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    struct election_request request = {.op = OP_RESIGN, .candidate = str_of(call->words[1])};
    if (!parse_token("--token", own->token, &request.token)) {
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, 0);
    enum outcome outcome = ask_election(&inquiry, request);
    if (outcome == OUTCOME_YES && own->token == NULL) {
        warn_of_overlap("electctl elect step-down stops it first");
    }
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        output_json(inquiry.answer.json);
    } else if (outcome == OUTCOME_YES) {
        struct buf line = BUF_EMPTY;
        output_escape(&line, call->words[1]);
        buf_format(&line, " has resigned\n");
        outcome = (enum outcome)command_print(&line, OUTCOME_YES);
    }
    return inquiry_end(&inquiry, outcome);
}

int command_handover(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    struct election_request request = {
        .op = OP_HANDOVER, .candidate = str_of(call->words[1]), .from = str_of(own->from)};
    if (!parse_term(call->words[2], &request.term_ms) ||
        !parse_token("--token", own->token, &request.token)) {
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, own->drain_us > 0 ? own->drain_us / 1000 + SILENT_MS : 0);
    (void)inquiry_submit(&inquiry, (struct election_request){.op = OP_INFO});
    if (inquiry.answer.err != EA_OK) { /* no response; other failures are left to the handover */
        return inquiry_end(&inquiry, output_failure(&inquiry.answer, call->shared->output));
    }
    json_t *info = json_incref(inquiry.answer.json);
    const char *leader = response_text(&inquiry.answer, "leader");
    const char *target = candidate_name_resolve(info, call->words[1], clock_wall(&clock_system));
    enum outcome outcome = OUTCOME_WRONG_USE;
    if (target != NULL) {
        bool overrides = leader[0] != '\0' && own->drain_us == 0 && own->token == NULL;
        request.candidate = str_of(target);
        request.from =
            own->from != NULL && candidate_name_matches(leader, own->from) ? str_of(leader) : request.from;
        inquiry.fields.drain_ms = own->drain_us / 1000;
        outcome = ask_election(&inquiry, request);
        if (outcome == OUTCOME_YES && overrides) {
            warn_of_overlap("--drain stops it first");
        }
    }
    if (outcome == OUTCOME_YES) {
        say_answer(&inquiry, target, "leads now");
    }
    json_decref(info);
    return inquiry_end(&inquiry, outcome);
}

const struct option options_step_down[] = {OPTION(TEXT, struct tenure, from, 'f', "from", "LEADER", NULL,
                                                  "Fail unless this candidate is the leader"),
                                           OPTION(DURATION, struct tenure, drain_us, 0, "drain", "TIME",
                                                  "10s", "Time for the leader to stop its work",
                                                  .low = CONFIG_MS_US, .high = CONFIG_HOUR_US),
                                           OPTION_END(struct tenure)};

/* A drained handover to a placeholder, which then resigns. Every client that supports handovers supports this too. */
int command_step_down(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    inquiry_begin(&inquiry, call, own->drain_us / 1000 + SILENT_MS);
    enum outcome outcome = ask_election(&inquiry, (struct election_request){.op = OP_GET});
    if (outcome != OUTCOME_YES) {
        return inquiry_end(&inquiry, outcome);
    }
    const char *current = response_text(&inquiry.answer, "leader");
    char *leader = mem_text(
        str_of(own->from == NULL || candidate_name_matches(current, own->from) ? current : own->from));
    inquiry.fields.drain_ms = own->drain_us / 1000;
    outcome = ask_election(&inquiry, (struct election_request){.op = OP_HANDOVER,
                                                               .candidate = STR(STEP_DOWN_NAME),
                                                               .from = str_of(leader),
                                                               .term_ms = STEP_DOWN_TERM_MS});
    inquiry.fields.drain_ms = 0;
    if (outcome == OUTCOME_YES) {
        outcome = ask_election(&inquiry,
                               (struct election_request){.op = OP_RESIGN, .candidate = STR(STEP_DOWN_NAME)});
    }
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        json_t *value = json_pack("{s:o}", "previous", output_json_string(str_of(leader)));
        output_json(value);
        json_decref(value);
    } else if (outcome == OUTCOME_YES) {
        struct buf line = BUF_EMPTY;
        output_escape(&line, leader);
        buf_format(&line, " has stepped down\n");
        (void)command_print(&line, OUTCOME_YES);
    }
    mem_free(leader);
    return inquiry_end(&inquiry, outcome);
}

/* --- leader, leaders --- */

int command_leader(const struct call *call)
{
    struct inquiry inquiry;
    inquiry_begin_reading(&inquiry, call);
    enum outcome outcome = ask_election(&inquiry, (struct election_request){.op = OP_GET});
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        output_json(inquiry.answer.json);
    } else if (outcome == OUTCOME_YES) { /* the name alone, as scripts want it */
        struct buf line = BUF_EMPTY;
        output_escape(&line, response_text(&inquiry.answer, "leader"));
        buf_add(&line, "\n", 1);
        outcome = (enum outcome)command_print(&line, OUTCOME_YES);
    }
    return inquiry_end(&inquiry, outcome);
}

/* Adds the answer's leaders to `all`; writes the path of the next page. False: that was the last, or one that names itself as the next,
 * which is an earlier one from a cache that does not heed the query. */
static bool take_page(const struct inquiry *inquiry, json_t *all, struct buf *path)
{
    struct buf next = BUF_EMPTY;
    const char *token = response_text(&inquiry->answer, "next_page_token");
    agent_request_path(&next, "elections", str_of(inquiry->kind), STR(""));
    buf_format(&next, "?page_size=%d", PAGE_SIZE);
    if (token[0] != '\0') {
        buf_format(&next, "&page_token=");
        http_escape(&next, str_of(token));
    }
    buf_add(&next, "", 1);
    bool again = token[0] != '\0' && path->p != NULL && str_eq(buf_str(&next), buf_str(path));
    if (!again) {
        (void)json_array_extend(all, json_object_get(inquiry->answer.json, "leaders"));
    }
    buf_fini(path);
    *path = next;
    return token[0] != '\0' && !again;
}

static void print_leaders(const json_t *all)
{
    struct output_table table = {.columns = 4};
    size_t i;
    json_t *one;
    bool metadata = false;
    json_array_foreach(all, i, one)
    {
        metadata = metadata || json_string_length(json_object_get(one, "metadata")) > 0;
    }
    output_table_heads(&table,
                       (const char *const[]){"ELECTION", "LEADER", "TOKEN", metadata ? "METADATA" : ""});
    json_array_foreach(all, i, one)
    {
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "election")));
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "name")));
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "token")));
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "metadata")));
    }
    output_table_print(&table, stdout);
}

int command_leaders(const struct call *call)
{
    struct inquiry inquiry;
    struct buf path = BUF_EMPTY;
    json_t *all = json_array();
    enum outcome outcome;
    inquiry_begin(&inquiry, call, 0);
    if (call->n_words > 0) { /* the kind may also be said so */
        inquiry.kind = call->words[0];
    }
    (void)take_page(&inquiry, all, &path);
    do {
        outcome = inquiry_ask(&inquiry, "GET", path.p, NULL);
    } while (outcome == OUTCOME_YES && take_page(&inquiry, all, &path));
    if (outcome == OUTCOME_YES && call->shared->output == OUTPUT_JSON) {
        json_t *value = json_pack("{s:s,s:O}", "kind", inquiry.kind, "leaders", all);
        output_json(value);
        json_decref(value);
    } else if (outcome == OUTCOME_YES) {
        print_leaders(all);
    }
    json_decref(all);
    buf_fini(&path);
    return inquiry_end(&inquiry, outcome);
}
