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
#define REASON_BYTES    1500

struct agent_client {
    struct agent_client_options options;
    struct http_client *client;
    struct agent_watch *watch; /* NULL: nobody watches */
    enum agent_client_state state;
    enum err failure; /* of the last request */
    char reason[REASON_BYTES];
    struct election_heartbeat sign; /* the last one; its texts are gone */
    struct http_request heartbeat;
    bool old; /* an agent that does not know of signs of life was told of */
};

/* --- whether they help: told when it changes, not at every try and not for each agent --- */

static void set_state(struct agent_client *remote, enum agent_client_state state, enum err failure,
                      const char *reason)
{
    bool news = remote->state != state || remote->failure != failure;
    bool recovers = remote->state == AGENT_CLIENT_FAILING && state == AGENT_CLIENT_HEALTHY;
    remote->state = state;
    remote->failure = failure;
    (void)snprintf(remote->reason, sizeof remote->reason, "%s", reason);
    if (!news) {
        return;
    }
    if (state == AGENT_CLIENT_FAILING) {
        log_warning("election", "request to agent failed; retrying", LOG_TEXT("why", reason));
    } else if (recovers) {
        log_info("election", "requests to agent succeed again");
    }
    if (remote->options.changed != NULL) {
        remote->options.changed(remote->options.user);
    }
}

enum agent_client_state agent_client_state(const struct agent_client *remote, const char **reason)
{
    *reason = remote->reason;
    return remote->state;
}

static bool is_permanent(enum err err)
{
    return err == EA_INVALID || err == EA_UNAUTHENTICATED || err == EA_DENIED;
}

bool agent_client_is_rejected(const struct agent_client *remote)
{
    return is_permanent(remote->failure);
}

/* --- changes --- */

static void listen_after(struct agent_watch *watch, int64_t after_us)
{
    struct loop *loop = watch->remote->options.http.loop;
    http_cancel(&watch->http);
    if (watch->deaf != NULL) {
        watch->deaf(watch);
    }
    loop_timer_start(loop, &watch->again, mono_add_us(loop_refresh(loop), after_us));
}

static void tell_event(struct agent_watch *watch, const struct agent_response *answer)
{
    for (unsigned i = 0; i < ACTION_COUNT; i++) {
        if (strcmp(answer->action, election_action_name((enum election_action)i)) == 0) {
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
    struct agent_watch *watch = http->user;
    struct agent_response answer;
    if (watch->raw != NULL) {
        buf_clear(&watch->last_id);
        buf_add_str(&watch->last_id, event->id);
        watch->raw(watch, event->data);
        return;
    }
    if (!agent_response_parse(&answer, event->data)) {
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
    struct agent_watch *watch = http->user;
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
    struct agent_watch *watch = CONTAINER_OF(timer, struct agent_watch, again);
    struct buf path = BUF_EMPTY;
    agent_request_path(&path, watch->election.n > 0 ? "election" : "elections", watch->kind, watch->election);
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

void agent_watch_start(struct agent_client *remote, struct agent_watch *watch)
{
    watch->remote = remote;
    watch->again.fire = on_listen;
    remote->watch = watch;
    on_listen(remote->options.http.loop, &watch->again);
}

void agent_watch_stop(struct agent_watch *watch)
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
           ((request->op == OP_RENEW || request->op == OP_RESIGN) && request->token != 0);
}

static void answered(struct http_request *http);

static void send_question(struct agent_call *call)
{
    struct agent_client *remote = call->remote;
    const struct election_request *request = call->request;
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    call->sent = loop_refresh(remote->options.http.loop);
    /* An agent that hangs leaves time to ask another one. */
    bool last = ++call->tries >= http_client_servers(remote->client) || !is_repeatable(request);
    struct mono deadline =
        last ? request->deadline : mono_add_us(call->sent, mono_sub(request->deadline, call->sent) / 2);
    const char *method = agent_request_encode(request, &call->fields, &path, &json);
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
static enum err read_response(const struct agent_call *call, struct agent_response *answer)
{
    const struct http_request *http = &call->http;
    enum election_op op = call->request->op;
    if (http->err != EA_OK) {
        return http->err;
    }
    enum err err =
        agent_response_result(agent_response_parse(answer, http->body) ? answer : NULL, http->status);
    if (op == OP_CAMPAIGN && (err == EA_NOT_FOUND || err == EA_HELD)) {
        return EA_PROTOCOL; /* an agent never responds to a campaign this way */
    }
    if ((op == OP_GET_CHECKPOINT || op == OP_SET_CHECKPOINT) && err == EA_NOT_FOUND &&
        answer->code == EA_OK) {
        return EA_UNKNOWN_METHOD; /* an older agent's 404 must not pass for "no checkpoint" */
    }
    return err;
}

static void tell_refusal(char reason[REASON_BYTES], const struct agent_client *remote,
                         const struct http_request *http, const char *message)
{
    struct buf place = BUF_EMPTY;
    char words[sizeof((struct agent_response){0}).message];
    http_client_endpoint(remote->client, http->server, &place);
    str_escape(str_of(message), words, sizeof words);
    (void)snprintf(reason, REASON_BYTES, "%.*s returned HTTP %d%s%s", STR_ARG(buf_str(&place)), http->status,
                   words[0] != '\0' ? ": " : "", words);
    buf_fini(&place);
}

/* True: it is asked again, elsewhere. */
static bool failed(struct agent_call *call, enum err err, const char *message)
{
    struct agent_client *remote = call->remote;
    const struct http_request *http = &call->http;
    char reason[REASON_BYTES];
    (void)snprintf(reason, sizeof reason, "%s", http->error.text);
    if (http->err == EA_OK) {
        tell_refusal(reason, remote, http, message);
        http_client_avoid(remote->client, http);
    }
    struct agent_watch *watch = remote->watch;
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
    set_state(remote, AGENT_CLIENT_FAILING, err, reason);
    return false;
}

static void answered(struct http_request *http)
{
    struct agent_call *call = http->user;
    struct election_request *request = call->request;
    struct agent_response answer = {.elected = false};
    enum err err = read_response(call, &answer);
    bool campaign = request->op == OP_CAMPAIGN;
    bool decided = err == EA_OK || err == EA_NOT_FOUND || err == EA_HELD;
    call->unsure = http->err != EA_OK ? http->sent : !decided && (http->status >= 500 || http->status == 200);
    if (decided) {
        set_state(call->remote, AGENT_CLIENT_HEALTHY, EA_OK, "");
    } else if (failed(call, err, answer.message)) {
        return;
    }
    election_request_clear(request, err, decided ? STR("") : str_of(call->remote->reason));
    if (err == EA_OK) {
        bool own = !campaign || answer.elected;
        request->elected = campaign && answer.elected;
        request->lease = (struct election_lease){
            .leader = request->op == OP_RENEW || request->op == OP_HANDOVER ? request->candidate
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

void agent_client_send(struct agent_client *remote, struct agent_call *call)
{
    call->remote = remote;
    call->tries = 0;
    call->unsure = false;
    send_question(call);
}

void agent_call_cancel(struct agent_call *call)
{
    call->unsure = call->http.transfer != NULL && call->http.sent;
    http_cancel(&call->http);
}

void agent_client_inspect(struct agent_client *remote, struct http_request *request, struct str path)
{
    request->method = "GET";
    request->path = path;
    request->deadline = mono_add_us(loop_refresh(remote->options.http.loop), HEAD_US);
    request->again = true;
    http_send(remote->client, request);
}

/* --- signs of life --- */

static void end_heartbeat(struct agent_client *remote)
{
    void (*done)(void *user) = remote->sign.done;
    remote->sign.done = NULL;
    if (done != NULL) {
        done(remote->sign.user);
    }
}

static void heartbeat_over(struct http_request *http)
{
    struct agent_client *remote = http->user;
    bool good = http->err == EA_OK && http->status == 200 &&
                agent_candidates_parse(http->body, remote->sign.seen, remote->sign.user);
    if (!good && http->err == EA_OK && http->status == 404 && !remote->old) {
        remote->old = true;
        log_warning("election",
                    "agent does not support heartbeats; priorities have no effect until it is upgraded");
    }
    end_heartbeat(remote);
}

void agent_client_heartbeat(struct agent_client *remote, const struct election_heartbeat *sign)
{
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    http_cancel(&remote->heartbeat);
    end_heartbeat(remote);
    remote->sign = *sign;
    agent_request_path(&path, "elections", sign->kind, sign->election);
    buf_add_str(&path, STR("/candidates"));
    buf_add_str(&json, STR("{\"candidate\":"));
    buf_add_json(&json, sign->candidate);
    int64_t live_ms = sign->live_us / 1000;
    live_ms = live_ms < 1 ? 1 : live_ms > LIVE_MAX_MS ? LIVE_MAX_MS : live_ms;
    buf_format(&json, ",\"priority\":%d,\"absent\":%s,\"live\":%lld}", (int)sign->priority,
               sign->stands ? "false" : "true", (long long)live_ms);
    remote->heartbeat =
        (struct http_request){.method = "POST",
                              .path = buf_str(&path),
                              .json = buf_str(&json),
                              .deadline = mono_add_us(loop_refresh(remote->options.http.loop), HEAD_US),
                              .again = true,
                              .done = heartbeat_over,
                              .user = remote};
    http_send(remote->client, &remote->heartbeat);
    buf_fini(&path);
    buf_fini(&json);
}

/* --- life --- */

enum err agent_client_open(struct agent_client **out, const struct agent_client_options *options,
                           struct error *error)
{
    struct agent_client *remote = mem_zalloc(sizeof *remote);
    remote->options = *options;
    if (remote->options.http.port == 0) {
        remote->options.http.port = AGENT_DEFAULT_PORT;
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

void agent_client_close(struct agent_client *remote)
{
    http_cancel(&remote->heartbeat);
    http_client_close(remote->client);
    mem_free(remote);
}
