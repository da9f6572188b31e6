#include "elector/http_api.h"

#include <stdatomic.h>
#include <string.h>

#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "http/server.h"
#include "http/sse.h"
#include "net/listener.h"

#define KEEPALIVE_US     INT64_C(15000000)
#define CLOSE_TIMEOUT_US INT64_C(1000000)
#define ID_BYTES         24
#define CONNECTIONS_MAX  4096 /* The maximum number of connections per listen address. */

enum route_group { GROUP_LEADER, GROUP_PROBES, GROUP_METRICS, GROUPS };

/* The server for one group of routes. */
struct route_group_server {
    struct http_api *api;
    enum route_group group;
    struct http_server *server;
    struct listener *listener;
};

struct sse_subscriber {
    struct http_api *api;
    struct exchange *ex;
    struct list link;       /* In api->subscribers. */
    struct mono idle_since; /* When the stream began, or the last event or separator was sent. */
    bool is_congested;      /* True while the connection's output buffer is full. */
    bool missed_update;     /* True if an update was skipped while the buffer was full. */
};

struct http_api {
    struct http_api_options options;
    struct route_group_server servers[GROUPS];
    struct list subscribers;
    struct loop_timer keepalive_timer;
    unsigned undrained;
    void (*closed)(void *user);
};

/* --- the leader --- */

static void encode_leader(const struct http_api_view *view, struct buf *out)
{
    if (!view->known) {
        buf_add_str(out, STR("{}"));
        return;
    }
    char time[WALL_TEXT_BYTES];
    wall_format(view->changed, time);
    buf_add_str(out, STR("{\"name\":"));
    buf_add_json(out, str_of(view->leader));
    /* %.19s truncates the timestamp to whole seconds. */
    buf_format(out, ",\"last_update\":\"%.19sZ\"}", time);
}

static void respond(struct exchange *ex, int status, struct str type, struct str body)
{
    const struct http_field fields[] = {{STR("content-type"), type}, {STR("cache-control"), STR("no-cache")}};
    exchange_respond(ex, status, fields, ARRAY_LENGTH(fields), body);
}

static void respond_text(struct exchange *ex, int status, struct str text)
{
    respond(ex, status, STR("text/plain; charset=utf-8"), text);
}

static void serve_leader(struct http_api *api, struct exchange *ex)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    struct buf body = BUF_EMPTY;
    /*
     * Return 503 while the current leader cannot be determined. /sse subscribers receive an empty name in
     * that case.
     */
    view.known = view.known && !view.leader_unknown;
    encode_leader(&view, &body);
    respond(ex, view.known ? 200 : 503, STR("application/json"), buf_str(&body));
    buf_fini(&body);
}

static void serve_is_leader(struct http_api *api, struct exchange *ex)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    respond_text(ex, view.leads ? 200 : 503, view.leads ? STR("leader\n") : STR("not the leader\n"));
}

/* --- subscribers --- */

/* The SSE event ID is the time of the leader change, in microseconds. */
static size_t state_id(const struct http_api_view *view, char out[ID_BYTES])
{
    return str_from_u64((uint64_t)view->changed.us, out);
}

static void send_state(struct sse_subscriber *s, const struct http_api_view *view)
{
    if (s->is_congested) {
        s->missed_update = true;
        return;
    }
    char id[ID_BYTES];
    struct buf data = BUF_EMPTY;
    encode_leader(view, &data);
    struct sse_event event = {.id = str_from(id, state_id(view, id)), .data = buf_str(&data)};
    s->is_congested = sse_send(s->ex, &event) > EXCHANGE_HIGH_BYTES;
    s->idle_since = loop_now(s->api->options.loop);
    buf_fini(&data);
}

static void remove_subscriber(struct sse_subscriber *s)
{
    list_remove(&s->link);
    mem_free(s);
}

static void on_gone(struct exchange *ex)
{
    remove_subscriber(ex->user);
}

static void on_writable(struct exchange *ex)
{
    struct sse_subscriber *s = ex->user;
    s->is_congested = false;
    if (s->missed_update) {
        s->missed_update = false;
        struct http_api_view view = s->api->options.get_view(s->api->options.user);
        send_state(s, &view);
    }
}

static void subscribe(struct http_api *api, struct exchange *ex)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    char id[ID_BYTES];
    /* A client that reconnects with the current Last-Event-ID does not receive that state again. */
    bool seen = view.known && str_eq(sse_last_id(ex), str_from(id, state_id(&view, id)));
    sse_start(ex);
    if (ex->method == HTTP_METHOD_HEAD) {
        exchange_finish(ex, NULL, 0);
        return;
    }
    struct sse_subscriber *s = mem_zalloc(sizeof *s);
    s->api = api;
    s->ex = ex;
    s->idle_since = loop_now(api->options.loop);
    list_insert(&api->subscribers, &s->link);
    ex->user = s;
    ex->on_gone = on_gone;
    ex->on_writable = on_writable;
    if (view.known && !seen) {
        send_state(s, &view);
    } else {
        sse_send_keepalive(ex); /* Send a keepalive, so that the client sees the response begin. */
    }
}

void http_api_leader_changed(struct http_api *api)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    for (struct list *at = api->subscribers.next; at != &api->subscribers && view.known; at = at->next) {
        struct sse_subscriber *s = CONTAINER_OF(at, struct sse_subscriber, link);
        send_state(s, &view);
    }
}

static void send_keepalive(struct sse_subscriber *s, struct mono now)
{
    if (mono_sub(now, s->idle_since) < SSE_IDLE_MAX_US) {
        s->is_congested = sse_send_keepalive(s->ex) > EXCHANGE_HIGH_BYTES;
        return;
    }
    /* Prefer the state to a separator, because clients written for nais/elector expect data in every event. */
    struct http_api_view view = s->api->options.get_view(s->api->options.user);
    if (view.known) {
        send_state(s, &view);
    } else {
        s->idle_since = now;
        s->is_congested = sse_send_separator(s->ex) > EXCHANGE_HIGH_BYTES;
    }
}

static void send_keepalives(struct loop *loop, struct loop_timer *timer)
{
    struct http_api *api = CONTAINER_OF(timer, struct http_api, keepalive_timer);
    for (struct list *at = api->subscribers.next; at != &api->subscribers; at = at->next) {
        struct sse_subscriber *s = CONTAINER_OF(at, struct sse_subscriber, link);
        if (!s->is_congested) {
            send_keepalive(s, loop_now(loop));
        }
    }
    loop_timer_start(loop, timer, mono_add_us(loop_now(loop), KEEPALIVE_US));
}

/* --- probes and metrics --- */

static void serve_metrics(struct http_api *api, struct exchange *ex)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    const struct {
        const char *name;
        const char *type;
        const char *help;
        uint64_t value;
    } metrics[] = {
        {"elector_elections_won", "counter", "Times this pod became the leader.", view.won},
        {"elector_elections_lost", "counter", "Times this pod stopped being the leader.", view.lost},
        {"elector_kubernetes_resources_written", "counter", "Leases created or updated.", view.written},
        {"elector_is_leader", "gauge", "Whether this pod leads.", view.leads},
        {"elector_is_eligible", "gauge",
         "Whether the application's last known state allows this pod to lead.", !view.ineligible},
    };
    struct buf text = BUF_EMPTY;
    for (size_t i = 0; i < ARRAY_LENGTH(metrics); i++) {
        buf_format(&text, "# HELP %s %s\n# TYPE %s %s\n%s %llu\n", metrics[i].name, metrics[i].help,
                   metrics[i].name, metrics[i].type, metrics[i].name, (unsigned long long)metrics[i].value);
    }
    respond(ex, 200, STR("text/plain; version=0.0.4; charset=utf-8"), buf_str(&text));
    buf_fini(&text);
}

static void serve_readiness(struct http_api *api, struct exchange *ex)
{
    struct http_api_view view = api->options.get_view(api->options.user);
    respond_text(ex, view.ready ? 200 : 503, view.ready ? STR("ready\n") : STR("no leader is known yet\n"));
}

static void serve_liveness(struct http_api *api, struct exchange *ex)
{
    respond_text(ex, 200, STR("ok\n"));
}

static const struct {
    enum route_group group;
    const char *path;
    void (*serve)(struct http_api *api, struct exchange *ex);
} routes[] = {
    {GROUP_LEADER, "/", serve_leader},
    {GROUP_LEADER, "/sse", subscribe},
    {GROUP_PROBES, "/healthz", serve_liveness},
    {GROUP_PROBES, "/readyz", serve_readiness},
    {GROUP_METRICS, "/metrics", serve_metrics},
    {GROUP_LEADER, "/leader", serve_is_leader},
    /*
     * Serve /leader on the probe address too. The --http address can be a loopback address, which load
     * balancers cannot reach.
     */
    {GROUP_PROBES, "/leader", serve_is_leader},
};

/* --- serving --- */

static enum http_intake on_head(struct exchange *ex, void *user)
{
    return HTTP_BUFFER;
}

static void on_request(struct exchange *ex, void *user)
{
    struct route_group_server *group_server = user;
    for (size_t i = 0; i < ARRAY_LENGTH(routes); i++) {
        if (routes[i].group != group_server->group || !str_eq(ex->path, str_of(routes[i].path))) {
            continue;
        }
        if (ex->method == HTTP_METHOD_GET || ex->method == HTTP_METHOD_HEAD) {
            routes[i].serve(group_server->api, ex);
            return;
        }
        const struct http_field allow = {STR("allow"), STR("GET, HEAD")};
        exchange_respond(ex, 405, &allow, 1, STR(""));
        return;
    }
    respond_text(ex, 404, STR("no such page\n"));
}

static const struct http_handler handler = {.on_head = on_head, .on_request = on_request};

static bool admit(void *user, const struct stream *stream)
{
    const struct route_group_server *group_server = user;
    const struct http_counts *counts = http_server_counts(group_server->server);
    uint64_t open = atomic_load_explicit(&counts->undecided, memory_order_relaxed);
    for (size_t i = 0; i < 4; i++) {
        open += atomic_load_explicit(&counts->connections[i / 2][i % 2], memory_order_relaxed);
    }
    return open < CONNECTIONS_MAX;
}

static void on_accept(struct stream *stream, void *user)
{
    struct route_group_server *group_server = user;
    http_server_accept(group_server->server, stream);
}

/*
 * 0.0.0.0 also accepts IPv6 connections, as it does in nais/elector and other Go programs. If the application
 * has the IPv6 port, the sidecar listens only on IPv4.
 */
static enum err open_listener(struct listener **out, struct loop *loop,
                              const struct listener_options *options, struct error *error)
{
    struct listener_options dual_stack = *options;
    struct error ignored = ERROR_NONE;
    dual_stack.address = STR("::");
    if (str_eq(options->address, STR("0.0.0.0")) &&
        listener_open(out, loop, &dual_stack, &ignored) == EA_OK) {
        return EA_OK;
    }
    return listener_open(out, loop, options, error);
}

static enum err open_group_server(struct route_group_server *group_server, const struct address *address,
                                  struct error *error)
{
    static const char *const names[GROUPS] = {"leader", "probes", "metrics"};
    static const char *const flags[GROUPS] = {"--http", "--probe-address", "--metrics-address"};
    struct loop *loop = group_server->api->options.loop;
    struct http_limits limits = http_limits_default;
    limits.body_bytes = 1024;
    limits.age_us = 0; /* Disable the maximum connection age, which would close /sse streams. */
    group_server->server = http_server_new(&(struct http_server_options){
        .loop = loop, .limits = limits, .handler = &handler, .user = group_server});
    struct listener_options listen = {
        .address = str_of(address->host),
        .port = address->port,
        .port_setting = flags[group_server->group],
        .admit = admit,
        .on_accept = on_accept,
        .user = group_server,
    };
    enum err err = open_listener(&group_server->listener, loop, &listen, error);
    if (err == EA_OK) {
        log_info("http", "listening", LOG_TEXT("pages", names[group_server->group]),
                 LOG_TEXT("address", address->host), LOG_UINT("port", listener_port(group_server->listener)));
    }
    return err;
}

static void close_group_servers(struct http_api *api)
{
    for (int i = 0; i < GROUPS; i++) {
        struct route_group_server *group_server = &api->servers[i];
        if (group_server->listener != NULL) {
            listener_close(group_server->listener);
        }
        if (group_server->server != NULL) {
            http_server_free(group_server->server);
        }
    }
}

enum err http_api_open(struct http_api **out, const struct http_api_options *options, struct error *error)
{
    const struct address *addresses[GROUPS] = {&options->options->http, &options->options->probe_address,
                                               &options->options->metrics_address};
    struct http_api *api = mem_zalloc(sizeof *api);
    api->options = *options;
    list_init(&api->subscribers);
    for (int i = 0; i < GROUPS; i++) {
        api->servers[i].api = api;
        api->servers[i].group = (enum route_group)i;
        if (addresses[i]->host[0] == '\0') {
            continue; /* This group of routes is disabled. */
        }
        enum err err = open_group_server(&api->servers[i], addresses[i], error);
        if (err == EA_BUSY && i == GROUP_METRICS && !options->options->metrics_address_given) {
            log_warning("http", "metrics are disabled: the default address is in use; set --metrics-address",
                        LOG_TEXT("why", error->text));
            http_server_free(api->servers[i].server);
            api->servers[i].server = NULL;
            continue;
        }
        if (err != EA_OK) {
            close_group_servers(api);
            mem_free(api);
            return err;
        }
    }
    api->keepalive_timer.fire = send_keepalives;
    loop_timer_start(options->loop, &api->keepalive_timer,
                     mono_add_us(loop_now(options->loop), KEEPALIVE_US));
    *out = api;
    return EA_OK;
}

static void on_drained(void *user)
{
    struct http_api *api = user;
    if (--api->undrained > 0) {
        return;
    }
    for (int i = 0; i < GROUPS; i++) {
        if (api->servers[i].server != NULL) {
            http_server_free(api->servers[i].server);
        }
    }
    void (*closed)(void *) = api->closed;
    void *closed_user = api->options.user;
    mem_free(api);
    closed(closed_user);
}

void http_api_close(struct http_api *api, void (*closed)(void *user))
{
    struct loop *loop = api->options.loop;
    api->closed = closed;
    loop_timer_stop(loop, &api->keepalive_timer);
    while (!list_is_empty(&api->subscribers)) {
        struct sse_subscriber *s = CONTAINER_OF(api->subscribers.next, struct sse_subscriber, link);
        struct exchange *ex = s->ex;
        remove_subscriber(s);
        ex->on_gone = NULL;
        ex->on_writable = NULL;
        exchange_finish(ex, NULL, 0);
    }
    /*
     * on_drained() frees `api` when this count reaches 0. Start at 1, so that `api` stays allocated until the
     * on_drained() call at the end of this function.
     */
    api->undrained = 1;
    for (int i = 0; i < GROUPS; i++) {
        if (api->servers[i].server != NULL) {
            listener_close(api->servers[i].listener);
            api->servers[i].listener = NULL;
            api->undrained++;
        }
    }
    struct mono deadline = mono_add_us(loop_now(loop), CLOSE_TIMEOUT_US);
    for (int i = 0; i < GROUPS; i++) {
        if (api->servers[i].server != NULL) {
            http_server_drain(api->servers[i].server, deadline, on_drained, api);
        }
    }
    on_drained(api);
}
