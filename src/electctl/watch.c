/*
 * electctl watch: every change, a line each, as agents tell it. A stream that breaks is opened again, at the next agent if there
 * are several, and goes on behind the last event that was seen.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "agent_client/agent_client.h"
#include "base/mem.h"
#include "electctl/output.h"
#include "electctl/session.h"

struct watch {
    const struct call *call;
    struct loop *loop;
    bool began;  /* an agent has told something */
    bool broken; /* and that was said */
    enum outcome outcome;
};

/* --- a line --- */

struct word {
    const char *action;
    enum shade shade;
    const char *says; /* behind the leader's name, or alone where there is none */
};

static const struct word words[] = {
    {"leads", SHADE_GOOD, "leads"},
    {"vacant", SHADE_BAD, "no leader"},
    {"elected", SHADE_GOOD, "is elected"},
    {"handed_over", SHADE_GOOD, "leads by handover"},
    {"resigned", SHADE_PLAIN, "has resigned"},
    {"expired", SHADE_BAD, "did not renew in time"},
    {"stepped_down", SHADE_PLAIN, "has stepped down"},
    {"lagged", SHADE_BAD, "changes were missed; the current state follows"},
};

static const struct word *word_of(const char *action)
{
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(words[i].action, action) == 0) {
            return &words[i];
        }
    }
    return NULL;
}

/* "TIME  ELECTION  LEADER is elected, token 17..." */
static void print_event(const struct watch *watch, const json_t *event)
{
    const char *election = json_string_value(json_object_get(event, "election"));
    const char *leader = json_string_value(json_object_get(event, "leader"));
    const char *token = json_string_value(json_object_get(event, "token"));
    const char *kind = json_string_value(json_object_get(event, "kind"));
    const char *at = json_string_value(json_object_get(event, "at"));
    const char *action = json_string_value(json_object_get(event, "action"));
    const struct word *word = word_of(action != NULL ? action : "");
    if (word == NULL) { /* `complete`, and what later agents tell besides */
        return;
    }
    struct output_table table = {.columns = 3};
    struct buf says = BUF_EMPTY;
    struct buf name = BUF_EMPTY;
    if (strcmp(watch->call->shared->kind, "*") == 0 && kind != NULL) {
        buf_format(&name, "%s/", kind);
    }
    buf_format(&name, "%s", election != NULL ? election : "");
    buf_add(&name, "", 1);
    if (leader != NULL && leader[0] != '\0') {
        buf_format(&says, "%s %s, token %s", leader, word->says, token != NULL ? token : "");
    } else {
        buf_format(&says, "%s", word->says);
    }
    const char *metadata = json_string_value(json_object_get(event, "metadata"));
    if (str_of(metadata).n > 0) {
        buf_format(&says, ", metadata %s", metadata);
    }
    buf_add(&says, "", 1);
    output_table_add(&table, SHADE_FAINT, at != NULL ? at : "");
    output_table_add(&table, SHADE_HEAD, name.p);
    output_table_add(&table, word->shade, says.p);
    output_table_print(&table, stdout);
    buf_fini(&says);
    buf_fini(&name);
}

/* --- the stream --- */

static void report_break(struct watch *watch, const char *reason)
{
    struct buf text = BUF_EMPTY;
    output_escape(&text, str_of(reason).n > 0 ? reason : "agent unavailable");
    if (!watch->broken) {
        (void)fprintf(stderr, "electctl: %.*s; reconnecting\n", STR_ARG(buf_str(&text)));
    }
    watch->broken = true;
    buf_fini(&text);
}

static void on_event(struct agent_watch *stream, struct str json)
{
    struct watch *watch = stream->user;
    json_t *value = json_loadb(json.n > 0 ? json.p : "", json.n, 0, NULL);
    if (str_eq(str_of(json_string_value(json_object_get(value, "action"))), STR("error"))) {
        report_break(watch, json_string_value(json_object_get(value, "message")));
    } else if (watch->broken) {
        (void)fprintf(stderr, "electctl: reconnected\n");
        watch->broken = false;
    }
    watch->began = true;
    if (watch->call->shared->output == OUTPUT_JSON && value != NULL) {
        output_json(value);
    } else if (json_is_object(value)) {
        print_event(watch, value);
    }
    json_decref(value);
    if (fflush(stdout) != 0) {
        if (errno == EPIPE) { /* the reader has seen enough, as with `| head` */
            clearerr(stdout);
        }
        loop_stop(watch->loop);
    }
}

static void on_broken(struct agent_watch *stream, const struct http_request *request)
{
    struct watch *watch = stream->user;
    struct response answer;
    response_init(&answer, request);
    if (!watch->began || output_outcome(&answer) == OUTCOME_WRONG_USE) {
        watch->outcome = output_failure(&answer, watch->call->shared->output);
        loop_stop(watch->loop);
    } else {
        report_break(watch, answer.err != EA_OK ? answer.error.text : response_text(&answer, "message"));
    }
    response_fini(&answer);
}

int command_watch(const struct call *call)
{
    struct error error = ERROR_NONE;
    struct watch watch = {.call = call};
    struct agent_watch stream = {.kind = str_of(call->shared->kind),
                                 .election = str_of(call->words[0]),
                                 .raw = on_event,
                                 .broken = on_broken,
                                 .user = &watch};
    struct tls_options tls;
    struct agent_client *remote;
    if (loop_new(&watch.loop, &(struct loop_options){0}, &error) != EA_OK) {
        return command_fail(&error);
    }
    struct agent_client_options options = {
        .http = request_options(watch.loop, call->shared, str_of(call->shared->host), &tls)};
    enum err err = agent_client_open(&remote, &options, &error);
    if (err == EA_OK) {
        agent_watch_start(remote, &stream);
        loop_run(watch.loop);
        agent_watch_stop(&stream);
        agent_client_close(remote);
    }
    loop_free(watch.loop);
    return err == EA_OK ? (int)watch.outcome : command_fail(&error);
}
