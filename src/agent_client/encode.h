/*
 * Encodes election requests for the agent's HTTP API, into buffers that the caller owns. Stateless; any
 * thread.
 */
#pragma once

#include "base/buf.h"
#include "base/hlc.h"
#include "base/random.h"
#include "core/request.h"

/* How long a process that is stopping waits for the response to a withdrawal. */
#define AGENT_WITHDRAW_TIMEOUT_MS 1000

/* Request fields that the agent handles itself instead of passing them to its store. Zero values are omitted. */
struct agent_request_fields {
    int64_t wait_ms;   /* Campaign: how long the agent may wait for the lease before responding. */
    int64_t waited_ms; /* How long a campaign has already been waiting, or a list has been running. */
    /*
     * Campaign: if a lease already exists under this candidate name, treat it as another process's lease and
     * do not renew it.
     */
    bool exclusive;
    uint64_t campaign_id; /* Campaign: its ID. Resignation: the ID of the campaign to withdraw. */
    bool preemptible; /* Renewal: send the priority, so that the agent can report a preferred candidate. */
    int64_t retries;  /* Renewal: the number of retries while the store is unavailable. */
    int64_t retry_interval_ms; /* Renewal: the delay between retries while the store is unavailable. */
    int64_t drain_ms;          /* Handover: how long the current leader has to stop its work. */
    bool in_background;        /* Handover: the agent may respond as soon as the drain has begun. */
};

static inline uint64_t agent_new_campaign_id(struct rng *rng)
{
    return 1 + rng_next(rng) % (HLC_LIMIT - 1);
}

/* Appends "/<root>/<kind>/<election>", percent-encoded. An empty election is omitted. */
void agent_request_path(struct buf *path, const char *root, struct str kind, struct str election);

/*
 * Appends the path and the JSON body, if any, and returns the HTTP method. OP_LIST and OP_KINDS are not
 * supported. For the other lists, `after` is the page token.
 */
const char *agent_request_encode(const struct election_request *request,
                                 const struct agent_request_fields *fields, struct buf *path,
                                 struct buf *json);
