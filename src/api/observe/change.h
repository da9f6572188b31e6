/* An Observe event, encoded once for all observers. Immutable and reference-counted. */
#pragma once

#include <stdatomic.h>

#include "base/str.h"
#include "core/event.h"

/* What an observer is told besides the changes (enum election_action): the `action` of an ElectionEvent. */
#define CHANGE_LEADS    "leads"    /* the present state: who leads an election */
#define CHANGE_VACANT   "vacant"   /* the present state of one election: nobody leads */
#define CHANGE_COMPLETE "complete" /* the present state of several elections was told */
#define CHANGE_LAGGED   "lagged"   /* changes were left out: the present state follows */

/* A place in the order of changes, as clients know it: "TOKEN-NUMBER". */
struct change_id {
    uint64_t token;
    uint64_t number; /* 0: none */
};

struct observe_change {
    atomic_uint references;
    struct change_id id;
    struct str kind; /* empty: of no election */
    struct str election;
    struct str packed; /* the ElectionEvent for gRPC */
    struct str event;  /* the server-sent event */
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
    struct change_id id; /* number 0: clients don't learn one */
};

/* With one use, the caller's. */
struct observe_change *change_new(const struct change_fields *fields);

/* Any thread. The last drop frees it. */
void change_retain(struct observe_change *change);
void change_release(struct observe_change *change);

/* False: that is no id of ours. */
bool change_id_parse(struct str text, struct change_id *out);
