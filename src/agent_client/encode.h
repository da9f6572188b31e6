/* Encodes election requests for the agent's HTTP API. */
#pragma once

#include "base/buf.h"
#include "core/request.h"

/* Request fields that the agent handles itself instead of passing them to its store. Zero values are omitted. */
struct agent_request_fields {
    int64_t wait_ms;           /* campaign: long poll */
    int64_t waited_ms;         /* campaign: duration of the candidacy so far */
    bool exclusive;            /* campaign: never adopt a lease of another process with the same name */
    bool preemptible;          /* renewal: send the priority, so that the response can name a successor */
    int64_t retries;           /* renewal */
    int64_t retry_interval_ms; /* renewal */
    int64_t drain_ms;          /* handover */
};

/* Appends "/ROOT/KIND/ELECTION", escaped. An empty election is omitted. */
void agent_request_path(struct buf *path, const char *root, struct str kind, struct str election);

/* Appends the path and the body, if any, and returns the HTTP method. Not for paged operations. */
const char *agent_request_encode(const struct election_request *request,
                                 const struct agent_request_fields *fields, struct buf *path,
                                 struct buf *json);
