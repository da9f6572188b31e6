/*
 * Elections at an agent, asked over HTTP (docs/clients/protocol.md): the one client of our API, for libelection, elector and electctl.
 * Loop thread.
 *
 * Questions are those that a store is asked (core/request.h). Several agents that share a store are as good as each other:
 * one is asked until it fails, then the next, and what may be asked twice is asked again there while there is time. Tenures
 * and tokens are the store's, so that a leader goes on with them at any agent.
 */
#pragma once

#include "agent_client/encode.h"
#include "base/error.h"
#include "core/request.h"
#include "http/client/client.h"

#define AGENT_DEFAULT_PORT 8080 /* of agents, where none is said */

struct agent_client;

struct agent_client_options {
    struct http_client_options http; /* see there; `port` may be 0: AGENT_DEFAULT_PORT */
    /* Whether an agent helps has changed: see remote_trouble(). NULL: not wanted. */
    void (*changed)(void *user);
    void *user;
};

/* EA_CONFIG: as http_client_open(). */
enum err agent_client_open(struct agent_client **out, const struct agent_client_options *options,
                           struct error *error) EA_MUST_CHECK;

/* Its questions are answered or cancelled, nobody watches. */
void agent_client_close(struct agent_client *client);

enum agent_client_state {
    AGENT_CLIENT_UNKNOWN, /* none has answered yet */
    AGENT_CLIENT_HEALTHY,
    AGENT_CLIENT_FAILING
};

/* Of the last answer. *why in words, without secrets, until the next one; empty if it helps. */
enum agent_client_state agent_client_state(const struct agent_client *client, const char **reason);

/* True if the last request failed for a reason that retrying cannot fix, such as rejected credentials. */
bool agent_client_is_rejected(const struct agent_client *client);

/* --- questions --- */

/* The caller's memory from agent_client_send() until `done` or agent_call_cancel(). */
struct agent_call {
    /*
     * The question, and where the answer goes; its own `done` is not called. Any operation that agent_request_encode() supports.
     * Of the tenure the answer has the leader (valid during the call; not if it is another's that keeps us from
     * extending), the token, and for a granted one in `expires` until when to believe in it, counted from before it was
     * asked for.
     *
     * Besides the errors of a store: EA_INVALID, EA_UNAUTHENTICATED, EA_DENIED, and with `reason` those of the way.
     */
    struct election_request *request;
    struct agent_request_fields fields;
    void (*done)(struct agent_call *call);
    void *user;

    bool unsure;           /* it may have been carried out, whatever the error says */
    const char *successor; /* named by a renewal, or empty; valid during `done` */

    /* --- its own --- */
    struct agent_client *client;
    struct http_request http;
    struct mono sent;
    unsigned tries;
};

/* `done` is not called inside. */
void agent_client_send(struct agent_client *client, struct agent_call *call);

/* Harmless if it is not under way. `unsure` says whether it may be carried out. */
void agent_call_cancel(struct agent_call *call);

/* As store_heartbeat(), on the way of the questions. A sign that the agent has not answered by the next one is forgotten. */
void agent_client_heartbeat(struct agent_client *client, const struct election_heartbeat *heartbeat);

/*
 * Sends a GET for information only. Its outcome does not affect agent_client_state(). The caller sets the request's `done` and `user`,
 * and can cancel it with http_cancel().
 */
void agent_client_inspect(struct agent_client *client, struct http_request *request, struct str path);

/* --- changes --- */

/*
 * What happens to an election, from the agent that questions go to. When the stream breaks it is begun anew by itself. One
 * at a time; the caller's memory until agent_watch_stop().
 */
struct agent_watch {
    struct str kind; /* both outlive it */
    struct str election;
    /* The present state, at the beginning and after a break; empty, 0: nobody leads. */
    void (*state)(struct agent_watch *watch, struct str leader, uint64_t token, struct str metadata);
    void (*event)(struct agent_watch *watch, const struct election_event *event);
    /* Nothing is heard until there is a state again. NULL: not wanted. */
    void (*deaf)(struct agent_watch *watch);
    /* Optional. Receives each event's JSON in place of `state` and `event`. A broken stream then resumes after the last
     * event, and `election` may be empty to watch a whole kind. */
    void (*raw)(struct agent_watch *watch, struct str json);
    /* Optional. The stream ended or was rejected, and will be reopened. */
    void (*broken)(struct agent_watch *watch, const struct http_request *http);
    void *user;

    /* --- its own --- */
    struct agent_client *client;
    struct http_request http;
    struct loop_timer again;
    struct buf last_id;
};

void agent_watch_start(struct agent_client *client, struct agent_watch *watch);
void agent_watch_stop(struct agent_watch *watch); /* harmless if it does not watch */
