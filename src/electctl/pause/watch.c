#include "electctl/pause/watch.h"

#include "base/map.h"
#include "base/mem.h"
#include "electctl/direct/json.h"
#include "electctl/doctor/metrics_parser.h"

#define OPEN_MS   3000
#define REOPEN_MS 200
/* An agent sends a keepalive every 15 s. */
#define SILENCE_MS 35000

enum pause_stream_state { STREAM_CLOSED, STREAM_OPENING, STREAM_SNAPSHOT, STREAM_LIVE };

/* Each agent has a stream, so that the restart of one agent leaves no gap. */
struct pause_stream {
    struct pause_watch *watch;
    unsigned server;
    enum pause_stream_state state;
    bool is_continuous; /* It has missed no change, except during an outage of the store. */
    bool has_store_failed;
    bool has_restarted; /* It has begun again with a snapshot since the last reset. */
    struct buf last_id;
    struct http_request http;
    struct loop_timer timer;
};

/* What an agent's metrics say about its store. It is empty if they cannot be read. */
struct watched_store {
    char type[SAMPLE_LABEL_BYTES];
    uint64_t servers; /* a hash of the server IDs, which change at a restart */
};

struct pause_watch {
    struct ctl_session *session;
    const char *kind;
    json_t *rows;
    bool has_gap;
    bool has_agent_lagged; /* An agent may have missed changes, although its stream was not interrupted. */
    struct error failure;
    struct pause_stream streams[HTTP_CLIENT_SERVERS_MAX];
    unsigned n_streams;
    struct direct_observer observer;
    uint64_t server_ids[STORE_SERVERS_MAX]; /* at the last reset */
    struct watched_store store;             /* the same through agents */
};

static bool has_action(const json_t *event, const char *action)
{
    return strcmp(object_text(event, "action"), action) == 0;
}

/* Takes ownership of `event`. */
static void add_event(struct pause_watch *watch, json_t *event)
{
    bool has_ended = has_action(event, "resigned");
    if (has_ended || has_action(event, "elected") || has_action(event, "handed_over") ||
        has_action(event, "leads")) {
        (void)json_object_set(event, "name", json_object_get(event, "leader"));
        (void)json_object_set_new(event, "has_ended", json_boolean(has_ended));
        (void)json_array_append(watch->rows, event);
    }
    json_decref(event);
}

/* --- on a store --- */

static void on_store_event(struct direct_observer *observer, const struct election_event *event)
{
    add_event(CONTAINER_OF(observer, struct pause_watch, observer),
              direct_json_event(election_action_name(event->action), event));
}

/* An election that lags has had an event too. */
static void on_store_lagged(struct direct_observer *observer, struct str kind, struct str election)
{
    struct pause_watch *watch = CONTAINER_OF(observer, struct pause_watch, observer);
    watch->has_gap = watch->has_gap || kind.n == 0;
}

static bool has_store_restarted(const struct pause_watch *watch)
{
    uint64_t ids[STORE_SERVERS_MAX] = {0};
    direct_server_ids(watch->session->direct, ids);
    return memcmp(ids, watch->server_ids, sizeof ids) != 0;
}

/* --- at agents --- */

static void set_live(struct pause_stream *stream)
{
    stream->state = STREAM_LIVE;
    stream->is_continuous = true;
}

static bool is_any_continuous(const struct pause_watch *watch)
{
    bool found = false;
    for (unsigned i = 0; i < watch->n_streams; i++) {
        found = found || watch->streams[i].is_continuous;
    }
    return found;
}

static void on_agent_event(struct http_request *request, const struct sse_event *message)
{
    struct pause_stream *stream = request->user;
    struct pause_watch *watch = stream->watch;
    json_t *event = json_loadb(message->data.n > 0 ? message->data.p : "", message->data.n, 0, NULL);
    bool is_complete = has_action(event, "complete");
    if (has_action(event, "error")) {
        stream->state = STREAM_CLOSED;
        stream->has_store_failed = strcmp(object_text(event, "code"), err_name(EA_UNAVAILABLE)) == 0;
    } else if (is_complete || has_action(event, "lagged") || has_action(event, "leads")) {
        watch->has_gap = watch->has_gap || !is_any_continuous(watch); /* The agent could not resume. */
        watch->has_agent_lagged = watch->has_agent_lagged || stream->is_continuous;
        stream->has_restarted = true;
        stream->state = STREAM_SNAPSHOT;
    }
    if (is_complete || stream->state == STREAM_OPENING) {
        set_live(stream);
    }
    if (stream->state != STREAM_CLOSED) {
        buf_clear(&stream->last_id);
        buf_add_str(&stream->last_id, message->id);
    }
    add_event(watch, event);
}

static void on_stream_end(struct http_request *request)
{
    struct pause_stream *stream = request->user;
    struct loop *loop = session_loop(stream->watch->session);
    struct ctl_response response;
    response_init(&response, request);
    (void)error_set(&stream->watch->failure, EA_UNAVAILABLE, "%s",
                    response.err != EA_OK   ? response.error.text
                    : response.json != NULL ? response_text(&response, "message")
                                            : "unexpected response");
    bool is_outage =
        stream->has_store_failed || strcmp(response_text(&response, "code"), err_name(EA_UNAVAILABLE)) == 0;
    response_fini(&response);
    bool is_interrupted = stream->is_continuous && !is_outage;
    stream->state = STREAM_CLOSED;
    /* The store may be running for this agent, so the outage of another closed stream excuses nothing. */
    for (unsigned i = 0; is_interrupted && i < stream->watch->n_streams; i++) {
        struct pause_stream *other = &stream->watch->streams[i];
        other->is_continuous = other->is_continuous && other->state >= STREAM_SNAPSHOT;
    }
    loop_timer_start(loop, &stream->timer, mono_add_ms(loop_now(loop), REOPEN_MS));
}

static void open_stream(struct pause_stream *stream)
{
    const struct request_client *agent = &stream->watch->session->agent;
    bool resumes = stream->last_id.n > 0;
    struct buf path = BUF_EMPTY;
    agent_request_path(&path, "elections", str_of(stream->watch->kind), STR(""));
    buf_add_str(&path, resumes ? STR("/events?last_event_id=") : STR("/events"));
    buf_add_url_component(&path, buf_str(&stream->last_id));
    stream->state = STREAM_OPENING;
    stream->has_store_failed = false;
    stream->http = (struct http_request){
        .method = "GET",
        .path = buf_str(&path),
        .deadline = mono_add_ms(loop_refresh(agent->loop), resumes ? OPEN_MS : agent->timeout_ms),
        .event = on_agent_event,
        .silence_ms = SILENCE_MS,
        .done = on_stream_end,
        .user = stream};
    http_send_to(agent->client, &stream->http, stream->server);
    buf_fini(&path);
    if (resumes) {
        loop_timer_start(agent->loop, &stream->timer, mono_add_ms(stream->http.deadline, REOPEN_MS));
    }
}

static void on_stream_timer(struct loop *loop, struct loop_timer *timer)
{
    struct pause_stream *stream = CONTAINER_OF(timer, struct pause_stream, timer);
    if (stream->http.transfer == NULL) {
        open_stream(stream);
    } else if (stream->state ==
               STREAM_OPENING) { /* A stream that has missed nothing resumes without an event. */
        set_live(stream);
    }
}

static struct watched_store read_agent_store(struct pause_watch *watch)
{
    struct ctl_response response = {.json = NULL};
    struct watched_store store = {.servers = 0};
    struct sample sample;
    request_send(&watch->session->agent, "GET", STR("/metrics"), STR(""), &response);
    struct str rest = buf_str(&response.text);
    if (metrics_parser_next(&rest, "election_agent_store_info", &sample)) {
        (void)metrics_parser_label(&sample, "store", store.type);
    }
    rest = buf_str(&response.text);
    while (metrics_parser_next(&rest, "election_agent_store_server_info", &sample)) {
        store.servers += str_hash(sample.labels, 0);
    }
    response_fini(&response);
    return store;
}

static bool have_all_agents_lagged(const struct pause_watch *watch)
{
    bool have_all = watch->has_agent_lagged;
    for (unsigned i = 0; i < watch->n_streams; i++) {
        have_all = have_all && (watch->streams[i].has_restarted || watch->streams[i].state != STREAM_LIVE);
    }
    return have_all;
}

static bool have_agents_missed_changes(struct pause_watch *watch)
{
    if (!watch->has_gap && !have_all_agents_lagged(watch)) {
        return false;
    }
    struct watched_store store = read_agent_store(watch);
    if (watch->has_gap) { /* These stores elect no leader while their agent is down. */
        return strcmp(store.type, "embedded") != 0 && strcmp(store.type, "memory") != 0;
    }
    /* On the other stores, an agent finds the elections that have changed when it reconnects. */
    return str_starts(str_of(store.type), STR("redis")) && store.servers == watch->store.servers;
}

/* --- the watch --- */

struct pause_watch *pause_watch_new(struct ctl_session *session, const char *kind)
{
    struct pause_watch *watch = mem_zalloc(sizeof *watch);
    watch->session = session;
    watch->kind = kind;
    watch->rows = json_array();
    if (session->direct != NULL) {
        watch->observer = (struct direct_observer){on_store_event, on_store_lagged};
        direct_observe(session->direct, &watch->observer);
        return watch;
    }
    (void)error_set(&watch->failure, EA_TIMEOUT,
                    "no event has arrived; if a proxy is in the path, disable response buffering");
    watch->n_streams = http_client_servers(session->agent.client);
    for (unsigned i = 0; i < watch->n_streams; i++) {
        watch->streams[i] = (struct pause_stream){.watch = watch, .server = i, .timer.fire = on_stream_timer};
        open_stream(&watch->streams[i]);
    }
    return watch;
}

void pause_watch_free(struct pause_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    if (watch->session->direct != NULL) {
        direct_observe(watch->session->direct, NULL);
    }
    for (unsigned i = 0; i < watch->n_streams; i++) {
        loop_timer_stop(session_loop(watch->session), &watch->streams[i].timer);
        http_cancel(&watch->streams[i].http);
        buf_fini(&watch->streams[i].last_id);
    }
    json_decref(watch->rows);
    mem_free(watch);
}

const char *pause_watch_failure(struct pause_watch *watch)
{
    bool is_live = watch->session->direct != NULL; /* There, a listing fails too. */
    for (unsigned i = 0; i < watch->n_streams; i++) {
        is_live = is_live || watch->streams[i].state == STREAM_LIVE;
    }
    return is_live ? NULL : watch->failure.text;
}

json_t *pause_watch_take(struct pause_watch *watch)
{
    json_t *rows = watch->rows;
    watch->rows = json_array();
    return rows;
}

void pause_watch_reset(struct pause_watch *watch)
{
    if (watch->session->direct != NULL) {
        direct_server_ids(watch->session->direct, watch->server_ids);
    } else {
        watch->store = read_agent_store(watch);
    }
    (void)json_array_clear(watch->rows);
    watch->has_gap = watch->has_agent_lagged = false;
    for (unsigned i = 0; i < watch->n_streams; i++) {
        watch->streams[i].has_restarted = false;
    }
}

bool pause_watch_has_gap(struct pause_watch *watch)
{
    return watch->session->direct != NULL ? watch->has_gap && !has_store_restarted(watch)
                                          : have_agents_missed_changes(watch);
}
