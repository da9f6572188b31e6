/*
 * electctl watch: prints one line per leader change. If the stream breaks, it reconnects, to the next agent
 * if there are several, and resumes after the last event that it received.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "agent_client/agent_client.h"
#include "base/mem.h"
#include "electctl/destination/destination.h"
#include "electctl/output.h"
#include "electctl/session.h"

struct watch_command {
    const struct invocation *invocation;
    struct loop *loop;
    bool has_started; /* at least one event has arrived */
    bool broken;      /* a broken stream has been reported and is not restored yet */
    enum outcome outcome;
};

/* --- formatting events --- */

struct event_format {
    const char *action;
    enum text_style style;
    const char *text; /* printed after the leader's name, or alone if there is no leader */
};

static const struct event_format event_formats[] = {
    {"leads", STYLE_GOOD, "leads"},
    {"vacant", STYLE_BAD, "no leader"},
    {"elected", STYLE_GOOD, "is elected"},
    {"handed_over", STYLE_GOOD, "leads by handover"},
    {"resigned", STYLE_PLAIN, "has resigned"},
    {"expired", STYLE_BAD, "did not renew in time"},
    {"stepped_down", STYLE_PLAIN, "has stepped down"},
    {"lagged", STYLE_BAD, "changes were missed; the current state follows"},
};

static const struct event_format *find_format(const char *action)
{
    for (size_t i = 0; i < sizeof event_formats / sizeof event_formats[0]; i++) {
        if (strcmp(event_formats[i].action, action) == 0) {
            return &event_formats[i];
        }
    }
    return NULL;
}

/* Prints a line such as "TIME  ELECTION  alice is elected, token 17". */
static void print_event(const struct watch_command *watch, const json_t *event)
{
    const char *election = object_text(event, "election");
    const char *leader = object_text(event, "leader");
    const char *token = object_text(event, "token");
    const char *kind = object_text(event, "kind");
    const char *at = object_text(event, "at");
    const char *action = object_text(event, "action");
    const struct event_format *format = find_format(action);
    if (format == NULL) { /* skip `complete`, and actions that newer agents may add */
        return;
    }
    struct output_table table = {.columns = 3};
    struct buf text = BUF_EMPTY;
    struct buf name = BUF_EMPTY;
    if (strcmp(watch->invocation->global->kind, "*") == 0 && kind[0] != '\0') {
        buf_format(&name, "%s/", kind);
    }
    buf_format(&name, "%s", election);
    buf_add(&name, "", 1);
    if (leader[0] != '\0') {
        buf_format(&text, "%s %s, token %s", leader, format->text, token);
    } else {
        buf_format(&text, "%s", format->text);
    }
    const char *metadata = object_text(event, "metadata");
    if (metadata[0] != '\0') {
        buf_format(&text, ", metadata %s", metadata);
    }
    buf_add(&text, "", 1);
    output_table_add(&table, STYLE_FAINT, at);
    output_table_add(&table, STYLE_HEAD, name.p);
    output_table_add(&table, format->style, text.p);
    output_table_print(&table, stdout);
    buf_fini(&text);
    buf_fini(&name);
}

/* --- the event stream --- */

static void report_break(struct watch_command *watch, const char *reason)
{
    struct buf text = BUF_EMPTY;
    output_escape(&text, str_of(reason).n > 0 ? reason : "agent unavailable");
    if (!watch->broken) {
        (void)fprintf(stderr, "electctl: %.*s; reconnecting\n", STR_ARG(buf_str(&text)));
    }
    watch->broken = true;
    buf_fini(&text);
}

/* Returns false if the output is closed. */
static bool handle_event(void *user, const json_t *value)
{
    struct watch_command *watch = user;
    if (strcmp(object_text(value, "action"), "error") == 0) {
        report_break(watch, object_text(value, "message"));
    } else if (watch->broken) {
        (void)fprintf(stderr, "electctl: reconnected\n");
        watch->broken = false;
    }
    watch->has_started = true;
    if (watch->invocation->global->output == OUTPUT_JSON && value != NULL) {
        output_json(value);
    } else if (json_is_object(value)) {
        print_event(watch, value);
    }
    if (fflush(stdout) != 0) {
        if (errno == EPIPE) { /* A closed pipe, as with `| head`, is not an error. */
            clearerr(stdout);
        }
        return false;
    }
    return true;
}

static void on_event(struct agent_watch *stream, struct str json)
{
    struct watch_command *watch = stream->user;
    json_t *value = json_loadb(json.n > 0 ? json.p : "", json.n, 0, NULL);
    if (!handle_event(watch, value)) {
        loop_stop(watch->loop);
    }
    json_decref(value);
}

static void on_broken(struct agent_watch *stream, const struct http_request *request)
{
    struct watch_command *watch = stream->user;
    struct ctl_response response;
    response_init(&response, request);
    if (!watch->has_started || output_outcome(&response) == OUTCOME_USAGE_ERROR) {
        watch->outcome = output_failure(&response, watch->invocation->global->output);
        loop_stop(watch->loop);
    } else {
        report_break(watch,
                     response.err != EA_OK ? response.error.text : response_text(&response, "message"));
    }
    response_fini(&response);
}

int command_watch(const struct invocation *invocation)
{
    struct error error = ERROR_NONE;
    struct watch_command watch = {.invocation = invocation};
    struct agent_watch stream = {.kind = str_of(invocation->global->kind),
                                 .election = str_of(invocation->args[0]),
                                 .raw = on_event,
                                 .broken = on_broken,
                                 .user = &watch};
    if (destination_is_store(invocation->destination)) {
        return (int)session_watch_store(invocation, (struct election_name){stream.kind, stream.election},
                                        handle_event, &watch);
    }
    struct tls_options tls;
    struct agent_client *client;
    if (loop_new(&watch.loop, &(struct loop_options){0}, &error) != EA_OK) {
        return command_fail(&error);
    }
    struct agent_client_options options = {
        .http = request_options(watch.loop, invocation->global, str_of(invocation->global->host), &tls)};
    enum err err = agent_client_open(&client, &options, &error);
    if (err == EA_OK) {
        agent_watch_start(client, &stream);
        loop_run(watch.loop);
        agent_watch_stop(&stream);
        agent_client_close(client);
    }
    loop_free(watch.loop);
    return err == EA_OK ? (int)watch.outcome : command_fail(&error);
}
