/*
 * electctl watch: every change, a line each, as agents tell it. A stream that breaks is opened again, at the next agent if there
 * are several, and goes on behind the last event that was seen.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "electctl/elect.h"
#include "electctl/output.h"

#define SILENCE_MS   INT64_C(40000) /* an agent says something every 15 s */
#define ANSWER_MS    INT64_C(10000)
#define RETRY_MS     INT64_C(200)
#define RETRY_MS_MAX INT64_C(2000)

struct watch {
    const struct call *call;
    struct request_client agent;
    struct http_request request;
    struct loop_timer retry;
    int64_t retry_ms;
    struct buf path;
    size_t path_n; /* without the query */
    struct buf last_id;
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
    {"vacant", SHADE_BAD, "nobody leads"},
    {"elected", SHADE_GOOD, "is elected"},
    {"handed_over", SHADE_GOOD, "leads by handover"},
    {"resigned", SHADE_PLAIN, "has resigned"},
    {"expired", SHADE_BAD, "did not extend in time"},
    {"stepped_down", SHADE_PLAIN, "has stepped down"},
    {"lagged", SHADE_BAD, "changes were missed; the present state follows"},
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
    buf_add(&says, "", 1);
    output_table_add(&table, SHADE_FAINT, at != NULL ? at : "");
    output_table_add(&table, SHADE_HEAD, name.p);
    output_table_add(&table, word->shade, says.p);
    output_table_print(&table, stdout);
    buf_fini(&says);
    buf_fini(&name);
}

/* --- the stream --- */

static void on_event(struct http_request *request, const struct sse_event *event)
{
    struct watch *watch = request->user;
    if (watch->broken) {
        (void)fprintf(stderr, "electctl: goes on\n");
    }
    watch->began = true;
    watch->broken = false;
    watch->retry_ms = RETRY_MS;
    buf_clear(&watch->last_id);
    buf_add_str(&watch->last_id, event->id);
    json_t *value = json_loadb(event->data.n > 0 ? event->data.p : "", event->data.n, 0, NULL);
    if (watch->call->shared->output == OUTPUT_JSON && value != NULL) {
        output_json(value);
    } else if (json_is_object(value)) {
        print_event(watch, value);
    }
    json_decref(value);
    if (fflush(stdout) != 0) { /* nobody reads any more */
        watch->outcome = OUTCOME_YES;
        loop_stop(watch->agent.loop);
    }
}

static void open_stream(struct watch *watch);

static void retry(struct loop *loop, struct loop_timer *timer)
{
    open_stream(CONTAINER_OF(timer, struct watch, retry));
}

static void on_done(struct http_request *request)
{
    struct watch *watch = request->user;
    struct response answer = {.err = request->err, .error = request->error, .status = request->status};
    if (request->err == EA_OK) { /* the stream was refused */
        buf_add_str(&answer.text, request->body);
        answer.json = json_loadb(answer.text.n > 0 ? answer.text.p : "", answer.text.n, 0, NULL);
    }
    enum outcome outcome = output_outcome(&answer);
    if (!watch->began || outcome == OUTCOME_WRONG_USE) {
        watch->outcome = output_failure(&answer, watch->call->shared->output);
        loop_stop(watch->agent.loop);
    } else {
        if (!watch->broken) {
            (void)fprintf(stderr, "electctl: %s; trying again\n",
                          request->err != EA_OK ? request->error.text : "the agent cannot tell now");
        }
        watch->broken = true;
        http_client_avoid(watch->agent.client, request);
        loop_timer_start(watch->agent.loop, &watch->retry,
                         mono_add_ms(loop_now(watch->agent.loop), watch->retry_ms));
        watch->retry_ms = watch->retry_ms * 2 < RETRY_MS_MAX ? watch->retry_ms * 2 : RETRY_MS_MAX;
    }
    response_fini(&answer);
}

static void open_stream(struct watch *watch)
{
    watch->path.n = watch->path_n;
    if (watch->last_id.n > 0) {
        buf_format(&watch->path, "?last_event_id=");
        http_escape(&watch->path, buf_str(&watch->last_id));
    }
    watch->request = (struct http_request){
        .method = "GET",
        .path = buf_str(&watch->path),
        .deadline = mono_add_ms(loop_refresh(watch->agent.loop), ANSWER_MS),
        .event = on_event,
        .silence_ms = SILENCE_MS,
        .done = on_done,
        .user = watch,
    };
    http_send(watch->agent.client, &watch->request);
}

int command_watch(const struct call *call)
{
    struct error error = ERROR_NONE;
    struct watch watch = {.call = call, .retry = {.fire = retry}, .retry_ms = RETRY_MS};
    if (request_open(&watch.agent, call->shared, str_of(call->shared->host), ANSWER_MS, &error) != EA_OK) {
        return command_fail(&error);
    }
    add_path(&watch.path, call->n_words > 0 ? "election" : "elections", call->shared->kind,
             call->n_words > 0 ? call->words[0] : NULL);
    buf_format(&watch.path, "/events");
    watch.path_n = watch.path.n;
    open_stream(&watch);
    loop_run(watch.agent.loop);
    http_cancel(&watch.request);
    loop_timer_stop(watch.agent.loop, &watch.retry);
    request_close(&watch.agent);
    buf_fini(&watch.path);
    buf_fini(&watch.last_id);
    return (int)watch.outcome;
}
