/*
 * The API: elections, control, health and reflection over gRPC, the same elections over REST, and the pages
 * for probes and metrics. What main and tests need; everything else in this room is internal.
 *
 * One `struct api` a process, one `struct api_worker` an event loop. A lane's handler is given to the HTTP
 * servers of its loop:
 *
 *     http_server_new(&(struct http_server_options){
 *         .loop = loops[i], .limits = limits, .handler = &api_handler, .user = api_worker(api, i)});
 *
 * Threads: new, free and lane on the main thread while no loop runs; handlers on their lane's loop; the rest
 * as marked.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "api/call/options.h"
#include "http/exchange.h"

/* Never fails but for memory. */
struct api *api_new(const struct api_options *options);

/* On the main thread, when the loops have stopped and before kube is closed: answers what still waits for it. */
void api_end_pods(struct api *api);

/* No exchange may be left; the loops have stopped. */
void api_free(struct api *api);

/* What serves one loop: the `user` of its http_server. The api's; any thread may ask for it. */
struct api_worker *api_worker(struct api *api, unsigned worker);

/* Everything: gRPC, REST, probes, the metrics page. `user` is a struct api_worker. */
extern const struct http_handler api_handler;

/* For a port of its own (admin.port): probes and the metrics page, no elections. `user` as above. */
extern const struct http_handler api_admin_handler;

/* Any thread. The agent shuts down: /readyz turns 503, health watchers learn it and their streams end. */
void api_set_draining(struct api *api);

/* Any thread. The store's status may have changed (store_options.on_status): health watchers of every lane
 * learn it. */
void api_readiness_changed(struct api *api);

/* A leader changed, as the store tells (store_options.on_event). Any thread; the changes of one election in their
 * order. */
void api_event(struct api *api, const struct election_event *event);

/* The events reported for this election were incomplete or wrong: its observers get `lagged` and a new snapshot.
 * An empty kind means all elections. Bursts are coalesced. On lane 0. */
void api_lagged(struct api *api, struct str kind, struct str election);

/* What an agent on the same store said (store_options.on_message). On lane 0. */
void api_said(struct api *api, struct str text);

/* Any thread, while the loops run. Other rules from now on, which the api takes over. Streams of those who have lost their
 * rights end. */
void api_set_auth(struct api *api, struct auth *auth, bool bind);

/* Any thread. What callers may use; 0: no limit. */
struct api_limits {
    uint32_t caller_rate;
    uint32_t caller_streams;
    uint32_t streams; /* of all together, as the next */
    uint32_t connections;
    uint32_t caller_connections;
    uint32_t elections;
};
void api_set_limits(struct api *api, const struct api_limits *limits);

/* Any thread. Somebody (http_peer()) wants a connection. False: there is no room, not even for a word; else it is the lane's guest,
 * until its server says that it has left (http_server_options.on_leave). */
bool api_enter(struct api_worker *worker, uint64_t who, struct http_caller *guest);
void api_leave(void *user, const struct http_caller *guest);

/* Any thread. limits.rate was reloaded; 0: no limit. */
void api_set_rate(struct api *api, uint64_t rate);

/* Any thread. Whether the agent takes elections: the store is up and the agent is not draining. Else `reason`
 * says what is missing in a few words. */
bool api_ready(const struct api *api, char reason[API_REASON_BYTES]);
