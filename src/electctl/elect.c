/*
 * electctl elect: a question about an election, and its answer as words, or with -o json as the agent gave it (docs/api.md). What
 * is known of an election as a whole is shown by elect_info.c.
 */
#include "electctl/elect.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "electctl/output.h"

#define PATIENCE_MS \
    INT64_C(10000) /* the agent answers within redis.operation_timeout, 3 s if nobody changed it */
#define PAGE_SIZE 100
#define SILENT_MS \
    (CONFIG_HOUR_US / 1000) /* a leader that does not answer may believe in itself for its term */

/* --- asking --- */

void inquiry_begin(struct inquiry *inquiry, const struct call *call, int64_t more_ms)
{
    struct error error = ERROR_NONE;
    *inquiry = (struct inquiry){.call = call, .kind = call->shared->kind};
    if (request_open(&inquiry->agent, call->shared, str_of(call->shared->host), PATIENCE_MS + more_ms,
                     &error) != EA_OK) {
        inquiry->answer = (struct response){.err = error.code, .error = error};
    }
}

int inquiry_end(struct inquiry *inquiry, enum outcome outcome)
{
    response_fini(&inquiry->answer);
    request_close(&inquiry->agent);
    return (int)outcome;
}

enum outcome inquiry_ask(struct inquiry *inquiry, const char *method, const char *path, json_t *body)
{
    if (inquiry->agent.loop != NULL) {
        request_send(&inquiry->agent, method, str_of(path), body, &inquiry->answer);
    }
    json_decref(body);
    return output_failure(&inquiry->answer, inquiry->call->shared->output);
}

/* About the election that the first word names. */
static enum outcome ask_election(struct inquiry *inquiry, const char *method, json_t *body)
{
    struct buf path = BUF_EMPTY;
    add_path(&path, "election", inquiry->kind, inquiry->call->words[0]);
    buf_add(&path, "", 1);
    enum outcome outcome = inquiry_ask(inquiry, method, path.p, body);
    buf_fini(&path);
    return outcome;
}

/* --- what is said --- */

/* Fields of a question: those without a value are left out. */
static void set_text(json_t *body, const char *name, const char *text)
{
    if (text != NULL) {
        (void)json_object_set_new(body, name, json_string(text));
    }
}

/* Of lease.min_term: a number below it was meant in seconds. */
#define TERM_LEAST_MS 100

/* "10s", or milliseconds as the API has them. Whether a term is within the bounds is told by the agent, which knows them. */
static bool set_term(json_t *body, const char *name, const char *text)
{
    int64_t us;
    int64_t ms;
    bool plain = str_to_i64(str_of(text), &ms);
    if (!plain && str_to_duration_us(str_of(text), &us)) {
        plain = us % 1000 == 0;
        ms = us / 1000;
    } else if (plain && ms > 0 && ms < TERM_LEAST_MS && strcmp(name, "term") == 0) {
        (void)fprintf(
            stderr, "electctl: term \"%s\": it has no unit, and would be milliseconds: write %" PRId64 "s\n",
            text, ms);
        return false;
    }
    if (!plain) {
        char shown[80];
        (void)str_escape(str_of(text), shown, sizeof shown);
        (void)fprintf(stderr, "electctl: %s \"%s\": expected a duration such as 10s, or milliseconds\n", name,
                      shown);
        return false;
    }
    (void)json_object_set_new(body, name, json_integer(ms));
    return true;
}

static bool set_count(json_t *body, const char *name, const char *text)
{
    int64_t count;
    if (!str_to_i64(str_of(text), &count)) {
        char shown[80];
        (void)str_escape(str_of(text), shown, sizeof shown);
        (void)fprintf(stderr, "electctl: %s \"%s\": expected a whole number\n", name, shown);
        return false;
    }
    (void)json_object_set_new(body, name, json_integer(count));
    return true;
}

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
    OPTION(DURATION, struct campaign, wait_us, 'w', "wait", "TIME", "0",
           "wait for the leader's end, so long at most", .high = INT64_C(3600) * 1000000),
    OPTION(COUNT, struct campaign, priority, 'p', "priority", "NUMBER", "1",
           "of those who wait the lowest goes first", .high = 1000000),
    OPTION(TEXT, struct campaign, metadata, 0, "metadata", "TEXT", NULL, "about the candidate", .high = 1024),
    OPTION(TEXT, struct campaign, past, 0, "past", "TOKEN", NULL,
           "the highest token that the candidate has given up: never led again"),
    OPTION_END(struct campaign)};

int command_campaign(const struct call *call)
{
    const struct campaign *own = call->own;
    struct inquiry inquiry;
    json_t *body = json_object();
    set_text(body, "candidate", call->words[1]);
    set_text(body, "metadata", own->metadata);
    set_text(body, "past", own->past);
    (void)json_object_set_new(body, "priority", json_integer(own->priority));
    (void)json_object_set_new(body, "wait", json_integer(own->wait_us / 1000));
    if (!set_term(body, "term", call->words[2])) {
        json_decref(body);
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, own->wait_us / 1000);
    enum outcome outcome = ask_election(&inquiry, "POST", body);
    if (outcome == OUTCOME_YES) {
        bool elected = response_is(&inquiry.answer, "elected");
        const char *leader = response_text(&inquiry.answer, "leader");
        outcome = elected ? OUTCOME_YES : OUTCOME_NO;
        if (!elected && leader[0] == '\0' && call->shared->output != OUTPUT_JSON) {
            (void)puts(
                "not elected, and nobody is known to lead"); /* the agent stands by, or two were equal */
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

const struct option options_tenure[] = {
    OPTION(TEXT, struct tenure, token, 't', "token", "TOKEN", NULL, "only this tenure"),
    OPTION_END(struct tenure)};

const struct option options_handover[] = {
    OPTION(TEXT, struct tenure, token, 't', "token", "TOKEN", NULL, "only this tenure"),
    OPTION(TEXT, struct tenure, from, 'f', "from", "LEADER", NULL,
           "only if this one leads; without it whoever leads is overridden"),
    OPTION(DURATION, struct tenure, drain_us, 0, "drain", "TIME", "0",
           "for which the leader may finish its work first; 0: it is overridden at once",
           .high = CONFIG_HOUR_US),
    OPTION_END(struct tenure)};

int command_extend(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    json_t *body = json_object();
    set_text(body, "leader", call->words[1]);
    set_text(body, "token", own->token);
    if (!set_term(body, "term", call->words[2]) ||
        (call->n_words > 3 && !set_count(body, "retries", call->words[3])) ||
        (call->n_words > 4 && !set_term(body, "retry_interval", call->words[4]))) {
        json_decref(body);
        return OUTCOME_WRONG_USE;
    }
    inquiry_begin(&inquiry, call, INT64_C(40000)); /* ten retries of 3 s, and a second between them */
    enum outcome outcome = ask_election(&inquiry, "PATCH", body);
    if (outcome == OUTCOME_YES) {
        say_answer(&inquiry, call->words[1], "leads on");
    }
    return inquiry_end(&inquiry, outcome);
}

int command_resign(const struct call *call)
{
    const struct tenure *own = call->own;
    struct inquiry inquiry;
    json_t *body = json_object();
    set_text(body, "leader", call->words[1]);
    set_text(body, "token", own->token);
    inquiry_begin(&inquiry, call, 0);
    enum outcome outcome = ask_election(&inquiry, "DELETE", body);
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
    json_t *body = json_object();
    set_text(body, "leader", call->words[1]);
    set_text(body, "token", own->token);
    set_text(body, "from", own->from);
    if (!set_term(body, "term", call->words[2])) {
        json_decref(body);
        return OUTCOME_WRONG_USE;
    }
    (void)json_object_set_new(body, "drain", json_integer(own->drain_us / 1000));
    inquiry_begin(&inquiry, call, own->drain_us > 0 ? own->drain_us / 1000 + SILENT_MS : 0);
    enum outcome outcome = ask_election(&inquiry, "PUT", body);
    if (outcome == OUTCOME_YES) {
        say_answer(&inquiry, call->words[1], "leads now");
    }
    return inquiry_end(&inquiry, outcome);
}

/* --- leader, leaders --- */

int command_leader(const struct call *call)
{
    struct inquiry inquiry;
    inquiry_begin(&inquiry, call, 0);
    enum outcome outcome = ask_election(&inquiry, "GET", NULL);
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
    buf_format(&next, "/elections/");
    http_escape(&next, str_of(inquiry->kind));
    buf_format(&next, "?page_size=%d", PAGE_SIZE);
    if (token[0] != '\0') {
        buf_format(&next, "&page_token=");
        http_escape(&next, str_of(token));
    }
    buf_add(&next, "", 1);
    bool again = token[0] != '\0' && str_eq(buf_str(&next), buf_str(path));
    if (!again) {
        (void)json_array_extend(all, json_object_get(inquiry->answer.json, "leaders"));
    }
    buf_fini(path);
    *path = next;
    return token[0] != '\0' && !again;
}

static void print_leaders(const json_t *all)
{
    struct output_table table = {.columns = 3};
    size_t i;
    json_t *one;
    output_table_heads(&table, (const char *const[]){"ELECTION", "LEADER", "TOKEN"});
    json_array_foreach(all, i, one)
    {
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "election")));
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "name")));
        output_table_add(&table, SHADE_PLAIN, json_string_value(json_object_get(one, "token")));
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
