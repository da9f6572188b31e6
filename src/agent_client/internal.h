/* The state of an agent client, and the functions that its files share. agent_client.h has the interface. */
#pragma once

#include "agent_client/agent_client.h"

#define AGENT_SHORT_TIMEOUT_US INT64_C(3000000) /* for a heartbeat, a probe or opening an event stream */
#define AGENT_REASON_BYTES     1500

struct agent_client {
    struct agent_client_options options;
    struct http_client *http_client;

    /* --- agent_client.c --- */
    enum agent_client_state state;
    enum err failure; /* The error of the last call, or EA_OK. */
    char reason[AGENT_REASON_BYTES];

    /* --- call.c --- */
    unsigned responder; /* The agent that produced the last result. */
    struct retry_history history;
    struct mono write_ends;        /* When a checkpoint write with an unknown outcome should have finished. */
    struct http_request overtaken; /* A first attempt that continues after its copy has ended the call. */

    /* --- seek.c --- */
    struct http_request probe; /* Looks for a working agent behind a single address. */
    bool saw_standby;          /* True if the last result of a campaign came from a standby agent. */

    /* --- watch.c --- */
    struct agent_watch *watch; /* The active watch, or NULL. */

    /* --- heartbeat.c --- */
    /*
     * A shallow copy of the last heartbeat sent, kept for its callbacks. Do not read the string fields,
     * because the caller may have freed them.
     */
    struct election_heartbeat heartbeat;
    struct http_request heartbeat_request;
    bool warned_no_heartbeats; /* True once we have logged that heartbeats fail with 404. */
};

/* Records the result of a call, and reports a change to the log and to the client's owner. */
void agent_client_set_state(struct agent_client *client, enum agent_client_state state, enum err failure,
                            const char *reason);

/* If the event stream is connected to this agent, reopens it at the current one. */
void agent_watch_move_from(struct agent_client *client, unsigned server);

/* Handles the agent's response to a campaign, so that later campaigns leave an agent that is in standby. */
void agent_seek_active(struct agent_client *client, const struct http_request *http, bool is_standby);

/*
 * Handles an error response to `failed`. With a single address, it starts a probe that replaces the idle
 * connections if it reaches a working agent.
 */
void agent_seek_working(struct agent_client *client, const struct election_request *failed);
