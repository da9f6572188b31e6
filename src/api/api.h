/*
 * The agent's API: elections, control, health and reflection over gRPC, the same elections over REST, and the
 * pages for probes and metrics. The agent uses the API through this header.
 *
 * A process owns one `struct api`, which has one `struct api_worker` per event loop. Each loop's HTTP servers
 * get the handler and that worker:
 *
 *     http_server_new(&(struct http_server_options){
 *         .loop = loops[i], .limits = limits, .handler = &api_handler, .user = api_worker(api, i)});
 *
 * Call api_new() and api_free() on the main thread while no loop runs. Handlers run on their worker's thread.
 * The other functions state their thread.
 */
#pragma once

#include <stdint.h>

#include "api/call/options.h"
#include "http/exchange.h"

/* Never fails. The process exits if it runs out of memory. */
struct api *api_new(const struct api_options *options);

/*
 * Fails the GetPods calls that are still in progress. Call it on the main thread, after the loops have
 * stopped and before the Kubernetes client is closed.
 */
void api_cancel_pod_calls(struct api *api);

/* The loops must have stopped, and all HTTP requests must have ended. */
void api_free(struct api *api);

/*
 * Returns the struct api_worker with the index `worker`. Pass it as `user` to the HTTP servers on that
 * worker's loop. The API owns the struct. Thread-safe.
 */
struct api_worker *api_worker(struct api *api, unsigned worker);

/* Serves gRPC, REST, the probes and the metrics page. `user` is a struct api_worker. */
extern const struct http_handler api_handler;

/*
 * Serves admin.port: the probes, metrics, the status page and read-only REST methods. `user` is a struct
 * api_worker.
 */
extern const struct http_handler api_admin_handler;

/*
 * Begins a graceful shutdown: /readyz returns 503, and streams are notified and ended. After closing_begin(), the Hold
 * streams of leaders stay open. Thread-safe.
 */
void api_set_draining(struct api *api);
/* Returns whether a job's run still needs this private agent (service/keeper.h). Any thread can call it. */
bool api_keeps_runs(struct api *api, struct mono now);

/*
 * Calls `done` once the worker has made its last renewals for leaders that are still stopping. Call it on the
 * worker's thread, after api_set_draining() and the last request.
 */
void api_wait_for_renewals(struct api_worker *worker, void (*done)(void *user), void *user);

/*
 * Call when the store's status may have changed (store_options.on_status), to update the health watchers of
 * all workers. Thread-safe.
 */
void api_readiness_changed(struct api *api);

/*
 * Reports a leader change from the store (store_options.on_event). It may be called on any thread, but the
 * changes of one election must be reported in order.
 */
void api_event(struct api *api, const struct election_event *event);

/*
 * Reports that the store's events for an election were incomplete or incorrect. The election's observers get
 * a `lagged` event and a new snapshot. An empty kind means all elections. Several reports in quick succession
 * are merged. This function must run on worker 0.
 */
void api_lagged(struct api *api, struct str kind, struct str election);

/*
 * Passes a message to the scheduler. Another process sent the message through the shared store
 * (store_options.on_message). This function must run on worker 0.
 */
void api_peer_message(struct api *api, struct str text);

/*
 * Replaces the authorization rules, and takes ownership of `auth`. Streams that the new rules do not allow
 * are ended. It may be called on any thread while the loops run.
 */
void api_set_auth(struct api *api, struct auth *auth, bool bind);

/* The limits.* settings. 0 means no limit. api_set_limits() may be called on any thread. */
struct api_limits {
    uint32_t caller_rate;
    uint32_t caller_streams;
    uint32_t streams; /* `streams` and `connections` limit all callers together. */
    uint32_t connections;
    uint32_t caller_connections;
    uint32_t elections;
};
void api_set_limits(struct api *api, const struct api_limits *limits);

/*
 * Counts a new connection against the connection limits. `address_key` identifies the client's address (see
 * http_peer()). Returns false if the connection must be closed without a response. If the result is true,
 * call api_release_connection() when the connection closes (http_server_options.on_leave).
 */
bool api_accept_connection(struct api_worker *worker, uint64_t address_key, struct http_caller *connection);
void api_release_connection(void *user, const struct http_caller *connection);

/* Returns the requests and handshakes that have failed so far for lack of a resource. Thread-safe. */
uint64_t api_overload_total(const struct api *api, enum metrics_overload resource);

/* Sets limits.rate after a reload. 0 means no limit. Thread-safe. */
void api_set_rate(struct api *api, uint64_t rate);

/*
 * Returns whether the agent is ready: the store is up, the standby state is known, and no shutdown has begun.
 * If not, writes the cause to `reason`. Thread-safe.
 */
bool api_ready(const struct api *api, char reason[API_REASON_BYTES]);
/* The same, but also true after api_set_draining(). */
bool api_store_ready(const struct api *api);
