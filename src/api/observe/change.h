/*
 * An Observe event, encoded once for all observers. It is immutable and reference-counted, so any thread may
 * use it.
 */
#pragma once

#include <stdatomic.h>
#include <string.h>

#include "base/str.h"
#include "core/event.h"

/*
 * Values of ElectionEvent.action that do not report a leader change. enum election_action defines the
 * remaining values.
 */
#define CHANGE_LEADS    "leads"    /* Part of a snapshot: the election has this leader. */
#define CHANGE_VACANT   "vacant"   /* Part of a snapshot: the election has no leader. */
#define CHANGE_COMPLETE "complete" /* Ends the snapshot of several elections. */
#define CHANGE_LAGGED   "lagged"   /* Changes were skipped, and a new snapshot follows. */

/*
 * A position in this agent's sequence of leader changes: the change's fencing token and its sequence number.
 * Clients see it as the event ID "TOKEN-NUMBER".
 */
struct change_id {
    uint64_t token;
    uint64_t number; /* 0 if there is no ID. */
};

/*
 * The ID of every event in an unfinished snapshot, from which no agent can resume. Omitting the ID is not
 * enough: a client would then reconnect with an older ID or with none, and keep its partial state.
 */
#define CHANGE_ID_PARTIAL ((struct change_id){0, 1})

struct observe_change {
    atomic_uint references;
    struct change_id id;
    struct str kind;
    struct str election;
    struct str packed; /* The ElectionEvent as protobuf, for gRPC. */
    struct str event;  /* The ElectionEvent as a server-sent event, for HTTP. */
    char bytes[];
};

struct change_fields {
    const char *action;
    struct wall at;
    struct str kind;
    struct str election;
    struct str leader;
    struct str previous;
    struct str metadata;
    uint64_t token;
    struct change_id id;
};

/* Returns a new change with one reference, which belongs to the caller. */
struct observe_change *change_new(const struct change_fields *fields);
/* The same for a copy of `change` that has another ID. Returns NULL if `change` cannot be decoded. */
struct observe_change *change_with_id(const struct observe_change *change, struct change_id id);

/* Releasing the last reference frees the change. */
void change_retain(struct observe_change *change);
void change_release(struct observe_change *change);

/* Returns false if `text` is not a valid event ID. */
bool change_id_parse(struct str text, struct change_id *out);

/* Copies `s` to *at, advances *at past it and returns the copy. */
static inline struct str change_copy_str(char **at, struct str s)
{
    struct str copy = {*at, s.n};
    if (s.n > 0) {
        memcpy(*at, s.p, s.n);
    }
    *at += s.n;
    return copy;
}
