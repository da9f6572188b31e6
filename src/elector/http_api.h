/*
 * The sidecar's HTTP API. It has three groups of routes, each on its own address: the leader (/, /sse and
 * /leader), probes and metrics. A slow /sse subscriber skips intermediate states and receives the newest one
 * when it catches up. All functions run on the loop's thread, and http_api_close() frees the memory.
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct http_api;

/* A snapshot of the election. */
struct http_api_view {
    const char *leader;  /* Empty if there is no leader. */
    bool known;          /* True if a leader has been reported at any time since startup. */
    bool leader_unknown; /* True if the current leader cannot be determined. */
    bool leads;
    bool ineligible; /* True if the health check or a container is failing. */
    bool ready;
    struct wall changed; /* When the leader last changed. Unique for each change. */
    uint64_t won;
    uint64_t lost;
    uint64_t written;
};

struct http_api_options {
    struct loop *loop;
    const struct options *options; /* Provides the listen addresses. */
    /*
     * Returns the current state of the election. It is called for each response, and must not call
     * http_api_leader_changed().
     */
    struct http_api_view (*get_view)(void *user);
    void *user;
};

/* Starts listening on the configured addresses. */
enum err http_api_open(struct http_api **out, const struct http_api_options *options, struct error *error);

/* Sends the current leader to every /sse subscriber. */
void http_api_leader_changed(struct http_api *api);

/* Closes all subscriptions and connections within a second, frees the API, and then calls `closed`. */
void http_api_close(struct http_api *api, void (*closed)(void *user));
