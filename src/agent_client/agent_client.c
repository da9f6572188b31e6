#include "agent_client/agent_client.h"

#include <stdio.h>
#include <string.h>

#include "agent_client/response.h"
#include "base/log.h"
#include "base/mem.h"

#define SILENCE_MS      35000 /* the agent sends a comment every 15 s */
#define HEAD_US         INT64_C(3000000)
#define LISTEN_AGAIN_US INT64_C(500000)
#define REFUSED_US      INT64_C(5000000)
#define LIVE_MAX_MS     60000
#define WHY_BYTES       1500

struct remote {
    struct remote_options options;
    struct http_client *client;
    struct remote_watch *watch; /* NULL: nobody watches */
    enum remote_state state;
    enum err failure; /* of the last request */
    char why[WHY_BYTES];
    struct election_beat sign; /* the last one; its texts are gone */
    struct http_request beat;
    bool old; /* an agent that does not know of signs of life was told of */
};

/* --- whether they help: told when it changes, not at every try and not for each agent --- */

static void set_state(struct remote *remote, enum remote_state state, enum err failure, const char *why)
{
    bool news = remote->state != state || remote->failure != failure;
    bool recovers = remote->state == REMOTE_FAILS && state == REMOTE_HELPS;
    remote->state = state;
    remote->failure = failure;
    (void)snprintf(remote->why, sizeof remote->why, "%s", why);
    if (!news) {
        return;
    }
    if (state == REMOTE_FAILS) {
        log_warning("election", "request to agent failed; retrying", LOG_TEXT("why", why));
    } else if (recovers) {
        log_info("election", "requests to agent succeed again");
    }
    if (remote->options.changed != NULL) {
        remote->options.changed(remote->options.user);
    }
}

enum remote_state remote_state(const struct remote *remote, const char **why)
{
    *why = remote->why;
    return remote->state;
}

static bool is_permanent(enum err err)
{
    return err == EA_INVALID || err == EA_UNAUTHENTICATED || err == EA_DENIED;
}

bool remote_is_rejected(const struct remote *remote)
{
    return is_permanent(remote->failure);
}

/* --- changes --- */

static void listen_after(struct remote_watch *watch, int64_t after_us)
{
    struct loop *loop = watch->remote->options.http.loop;
    http_cancel(&watch->http);
    if (watch->deaf != NULL) {
        watch->deaf(watch);
    }
    loop_timer_start(loop, &watch->again, mono_add_us(loop_refresh(loop), after_us));
}

static void tell_event(struct remote_watch *watch, const struct remote_answer *answer)
{
    for (unsigned i = 0; i < ACTION_COUNT; i++) {
        if (strcmp(answer->action, election_action_word((enum election_action)i)) == 0) {
            watch->event(watch, &(struct election_event){.action = (enum election_action)i,
                                                         .kind = watch->kind,
                                                         .election = watch->election,
                                                         .leader = str_of(answer->leader),
                                                         .token = answer->token,
                                                         .metadata = str_of(answer->metadata)});
        }
    }
}

static void on_event(struct http_request *http, const struct sse_event *event)
{
    struct remote_watch *watch = http->user;
    struct remote_answer answer;
    if (watch->raw != NULL) {
        buf_clear(&watch->last_id);
        buf_add_str(&watch->last_id, event->id);
        watch->raw(watch, event->data);
        return;
    }
    if (!remote_answer_read(&answer, event->data)) {
        return;
    }
    if (strcmp(answer.action, "leads") == 0 || strcmp(answer.action, "vacant") == 0) {
        watch->state(watch, str_of(answer.leader), answer.token, str_of(answer.metadata));
    } else {
        tell_event(watch, &answer);
    }
}

static void events_over(struct http_request *http)
{
    struct remote_watch *watch = http->user;
    if (watch->broken != NULL) {
        watch->broken(watch, http);
    }
    if (http->err == EA_OK) { /* it refuses */
        http_client_avoid(watch->remote->client, http);
    }
    /* What is refused as wrong is wrong a moment later, too. */
    bool wrong = http->err == EA_OK && http->status < 500 && http->status != err_http(EA_UNAVAILABLE);
    listen_after(watch, wrong ? REFUSED_US : LISTEN_AGAIN_US);
}

static void on_listen(struct loop *loop, struct loop_timer *timer)
{
    struct remote_watch *watch = CONTAINER_OF(timer, struct remote_watch, again);
    struct buf path = BUF_EMPTY;
    remote_encode_path(&path, watch->election.n > 0 ? "election" : "elections", watch->kind, watch->election);
    buf_add_str(&path, STR("/events"));
    if (watch->last_id.n > 0) {
        buf_add_str(&path, STR("?last_event_id="));
        http_escape(&path, buf_str(&watch->last_id));
    }
    watch->http = (struct http_request){.method = "GET",
                                        .path = buf_str(&path),
                                        .deadline = mono_add_us(loop_refresh(loop), HEAD_US),
                                        .event = on_event,
                                        .silence_ms = SILENCE_MS,
                                        .done = events_over,
                                        .user = watch};
    http_send(watch->remote->client, &watch->http);
    buf_fini(&path);
}

void remote_watch(struct remote *remote, struct remote_watch *watch)
{
    watch->remote = remote;
    watch->again.fire = on_listen;
    remote->watch = watch;
    on_listen(remote->options.http.loop, &watch->again);
}

void remote_unwatch(struct remote_watch *watch)
{
    if (watch->remote != NULL) {
        loop_timer_stop(watch->remote->options.http.loop, &watch->again);
        http_cancel(&watch->http);
        buf_fini(&watch->last_id);
        watch->remote->watch = NULL;
        watch->remote = NULL;
    }
}

/* --- questions --- */

/* The second time would say the same as the first. */
static bool is_repeatable(const struct election_request *request)
{
    return request->op == OP_GET || request->op == OP_GET_CHECKPOINT || request->op == OP_SET_CHECKPOINT ||
           ((request->op == OP_EXTEND || request->op == OP_RESIGN) && request->token != 0);
}

static void answered(struct http_request *http);

static void send_question(struct remote_call *call)
{
    struct remote *remote = call->remote;
    const struct election_request *request = call->request;
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    call->sent = loop_refresh(remote->options.http.loop);
    /* An agent that hangs leaves time to ask another one. */
    bool last = ++call->tries >= http_client_servers(remote->client) || !is_repeatable(request);
    struct mono deadline =
        last ? request->deadline : mono_add_us(call->sent, mono_sub(request->deadline, call->sent) / 2);
    const char *method = remote_encode(request, &call->fields, &path, &json);
    call->http = (struct http_request){.method = method,
                                       .path = buf_str(&path),
                                       .json = buf_str(&json),
                                       .deadline = deadline,
                                       .again = is_repeatable(request) || request->op == OP_CAMPAIGN,
                                       .done = answered,
                                       .user = call};
    http_send(remote->client, &call->http);
    buf_fini(&path);
    buf_fini(&json);
}

/* Parses the response into `answer` and returns the result of the call. */
static enum err read_response(const struct remote_call *call, struct remote_answer *answer)
{
    const struct http_request *http = &call->http;
    enum election_op op = call->request->op;
    if (http->err != EA_OK) {
        return http->err;
    }
    enum err err = remote_answer_result(remote_answer_read(answer, http->body) ? answer : NULL, http->status);
    if (op == OP_CAMPAIGN && (err == EA_NOT_FOUND || err == EA_HELD)) {
        return EA_PROTOCOL; /* an agent never responds to a campaign this way */
    }
    if ((op == OP_GET_CHECKPOINT || op == OP_SET_CHECKPOINT) && err == EA_NOT_FOUND &&
        answer->code == EA_OK) {
        return EA_UNKNOWN_METHOD; /* an older agent's 404 must not pass for "no checkpoint" */
    }
    return err;
}

static void tell_refusal(char why[WHY_BYTES], const struct remote *remote, const struct http_request *http,
                         const char *message)
{
    struct buf place = BUF_EMPTY;
    char words[sizeof((struct remote_answer){0}).message];
    http_client_place(remote->client, http->server, &place);
    str_escape(str_of(message), words, sizeof words);
    (void)snprintf(why, WHY_BYTES, "%.*s returned HTTP %d%s%s", STR_ARG(buf_str(&place)), http->status,
                   words[0] != '\0' ? ": " : "", words);
    buf_fini(&place);
}

/* True: it is asked again, elsewhere. */
static bool failed(struct remote_call *call, enum err err, const char *message)
{
    struct remote *remote = call->remote;
    const struct http_request *http = &call->http;
    char why[WHY_BYTES];
    (void)snprintf(why, sizeof why, "%s", http->error.text);
    if (http->err == EA_OK) {
        tell_refusal(why, remote, http, message);
        http_client_avoid(remote->client, http);
    }
    struct remote_watch *watch = remote->watch;
    if (watch != NULL && watch->http.transfer != NULL && watch->http.server == http->server) {
        listen_after(watch, LISTEN_AGAIN_US); /* where questions go now */
    }
    /* Another agent may already have loaded a rotated token. */
    if (err != EA_INVALID && is_repeatable(call->request) &&
        call->tries < http_client_servers(remote->client) &&
        mono_before(loop_refresh(remote->options.http.loop), call->request->deadline)) {
        send_question(call);
        return true;
    }
    set_state(remote, REMOTE_FAILS, err, why);
    return false;
}

static void answered(struct http_request *http)
{
    struct remote_call *call = http->user;
    struct election_request *request = call->request;
    struct remote_answer answer = {.elected = false};
    enum err err = read_response(call, &answer);
    bool campaign = request->op == OP_CAMPAIGN;
    bool decided = err == EA_OK || err == EA_NOT_FOUND || err == EA_HELD;
    call->unsure = http->err != EA_OK ? http->sent : !decided && (http->status >= 500 || http->status == 200);
    if (decided) {
        set_state(call->remote, REMOTE_HELPS, EA_OK, "");
    } else if (failed(call, err, answer.message)) {
        return;
    }
    election_request_clear(request, err, decided ? STR("") : str_of(call->remote->why));
    if (err == EA_OK) {
        bool own = !campaign || answer.elected;
        request->elected = campaign && answer.elected;
        request->tenure = (struct election_tenure){
            .leader = request->op == OP_EXTEND || request->op == OP_HANDOVER ? request->candidate
                                                                             : str_of(answer.leader),
            .token = answer.token,
            .expires = own && request->op != OP_GET ? mono_add_ms(call->sent, answer.expires_in_ms)
                                                    : (struct mono){0},
            .term_ms = request->term_ms,
            .options = answer.options,
            .metadata = str_of(answer.metadata)};
        request->info.checkpoint = str_of(answer.checkpoint);
    }
    call->successor = answer.successor;
    call->done(call);
}

void remote_ask(struct remote *remote, struct remote_call *call)
{
    call->remote = remote;
    call->tries = 0;
    call->unsure = false;
    send_question(call);
}

void remote_cancel(struct remote_call *call)
{
    call->unsure = call->http.transfer != NULL && call->http.sent;
    http_cancel(&call->http);
}

void remote_inspect(struct remote *remote, struct http_request *request, struct str path)
{
    request->method = "GET";
    request->path = path;
    request->deadline = mono_add_us(loop_refresh(remote->options.http.loop), HEAD_US);
    request->again = true;
    http_send(remote->client, request);
}

/* --- signs of life --- */

static void end_beat(struct remote *remote)
{
    void (*done)(void *user) = remote->sign.done;
    remote->sign.done = NULL;
    if (done != NULL) {
        done(remote->sign.user);
    }
}

static void beat_over(struct http_request *http)
{
    struct remote *remote = http->user;
    bool good = http->err == EA_OK && http->status == 200 &&
                remote_candidates_read(http->body, remote->sign.seen, remote->sign.user);
    if (!good && http->err == EA_OK && http->status == 404 && !remote->old) {
        remote->old = true;
        log_warning("election",
                    "agent does not support heartbeats; priorities have no effect until it is upgraded");
    }
    end_beat(remote);
}

void remote_beat(struct remote *remote, const struct election_beat *sign)
{
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    http_cancel(&remote->beat);
    end_beat(remote);
    remote->sign = *sign;
    remote_encode_path(&path, "elections", sign->kind, sign->election);
    buf_add_str(&path, STR("/candidates"));
    buf_add_str(&json, STR("{\"candidate\":"));
    buf_add_json(&json, sign->candidate);
    int64_t live_ms = sign->live_us / 1000;
    live_ms = live_ms < 1 ? 1 : live_ms > LIVE_MAX_MS ? LIVE_MAX_MS : live_ms;
    buf_format(&json, ",\"priority\":%d,\"absent\":%s,\"live\":%lld}", (int)sign->priority,
               sign->stands ? "false" : "true", (long long)live_ms);
    remote->beat =
        (struct http_request){.method = "POST",
                              .path = buf_str(&path),
                              .json = buf_str(&json),
                              .deadline = mono_add_us(loop_refresh(remote->options.http.loop), HEAD_US),
                              .again = true,
                              .done = beat_over,
                              .user = remote};
    http_send(remote->client, &remote->beat);
    buf_fini(&path);
    buf_fini(&json);
}

/* --- life --- */

enum err remote_open(struct remote **out, const struct remote_options *options, struct error *error)
{
    struct remote *remote = mem_zalloc(sizeof *remote);
    remote->options = *options;
    if (remote->options.http.port == 0) {
        remote->options.http.port = REMOTE_PORT;
    }
    enum err err = http_client_open(&remote->client, &remote->options.http, error);
    if (err != EA_OK) {
        mem_free(remote);
        return err;
    }
    /* Copied there. */
    remote->options.http = (struct http_client_options){.loop = options->http.loop};
    *out = remote;
    return EA_OK;
}

void remote_close(struct remote *remote)
{
    http_cancel(&remote->beat);
    http_client_close(remote->client);
    mem_free(remote);
}
