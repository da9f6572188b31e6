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

#define REMOTE_PORT 8080 /* of agents, where none is said */

struct remote;

struct remote_options {
    struct http_client_options http; /* see there; `port` may be 0: REMOTE_PORT */
    /* Whether an agent helps has changed: see remote_trouble(). NULL: not wanted. */
    void (*changed)(void *user);
    void *user;
};

/* EA_CONFIG: as http_client_open(). */
enum err remote_open(struct remote **out, const struct remote_options *options,
                     struct error *error) EA_MUST_CHECK;

/* Its questions are answered or cancelled, nobody watches. */
void remote_close(struct remote *remote);

enum remote_state {
    REMOTE_UNKNOWN, /* none has answered yet */
    REMOTE_HELPS,
    REMOTE_FAILS
};

/* Of the last answer. *why in words, without secrets, until the next one; empty if it helps. */
enum remote_state remote_state(const struct remote *remote, const char **why);

/* True if the last request failed for a reason that retrying cannot fix, such as rejected credentials. */
bool remote_is_rejected(const struct remote *remote);

/* --- questions --- */

/* The caller's memory from remote_ask() until `done` or remote_cancel(). */
struct remote_call {
    /*
     * The question, and where the answer goes; its own `done` is not called. Any operation that remote_encode() supports.
     * Of the tenure the answer has the leader (valid during the call; not if it is another's that keeps us from
     * extending), the token, and for a granted one in `expires` until when to believe in it, counted from before it was
     * asked for.
     *
     * Besides the errors of a store: EA_INVALID, EA_UNAUTHENTICATED, EA_DENIED, and with `why` those of the way.
     */
    struct election_request *request;
    struct remote_fields fields;
    void (*done)(struct remote_call *call);
    void *user;

    bool unsure;           /* it may have been carried out, whatever the error says */
    const char *successor; /* named by a renewal, or empty; valid during `done` */

    /* --- its own --- */
    struct remote *remote;
    struct http_request http;
    struct mono sent;
    unsigned tries;
};

/* `done` is not called inside. */
void remote_ask(struct remote *remote, struct remote_call *call);

/* Harmless if it is not under way. `unsure` says whether it may be carried out. */
void remote_cancel(struct remote_call *call);

/* As store_beat(), on the way of the questions. A sign that the agent has not answered by the next one is forgotten. */
void remote_beat(struct remote *remote, const struct election_beat *sign);

/*
 * Sends a GET for information only. Its outcome does not affect remote_state(). The caller sets the request's `done` and `user`,
 * and can cancel it with http_cancel().
 */
void remote_inspect(struct remote *remote, struct http_request *request, struct str path);

/* --- changes --- */

/*
 * What happens to an election, from the agent that questions go to. When the stream breaks it is begun anew by itself. One
 * at a time; the caller's memory until remote_unwatch().
 */
struct remote_watch {
    struct str kind; /* both outlive it */
    struct str election;
    /* The present state, at the beginning and after a break; empty, 0: nobody leads. */
    void (*state)(struct remote_watch *watch, struct str leader, uint64_t token, struct str metadata);
    void (*event)(struct remote_watch *watch, const struct election_event *event);
    /* Nothing is heard until there is a state again. NULL: not wanted. */
    void (*deaf)(struct remote_watch *watch);
    /* Optional. Receives each event's JSON in place of `state` and `event`. A broken stream then resumes after the last
     * event, and `election` may be empty to watch a whole kind. */
    void (*raw)(struct remote_watch *watch, struct str json);
    /* Optional. The stream ended or was rejected, and will be reopened. */
    void (*broken)(struct remote_watch *watch, const struct http_request *http);
    void *user;

    /* --- its own --- */
    struct remote *remote;
    struct http_request http;
    struct loop_timer again;
    struct buf last_id;
};

void remote_watch(struct remote *remote, struct remote_watch *watch);
void remote_unwatch(struct remote_watch *watch); /* harmless if it does not watch */
