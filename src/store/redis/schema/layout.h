/*
 * Determines a deployment's key layout (keys.h) from the `layout` field of the first node key. Deployments
 * older than that field are flat. The layout never changes: the first agent writes it to the first reachable
 * server, and every agent copies it to the others. The functions are stateless, and topology/layout_probe.c
 * does the I/O.
 */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* The layout that one server reports. */
enum layout_value {
    LAYOUT_UNKNOWN,
    LAYOUT_NONE, /* the server has no data from this store */
    LAYOUT_FLAT,
    LAYOUT_KIND, /* corresponds to REDIS_SHARED */
};

enum layout_step {
    LAYOUT_WAIT,
    LAYOUT_SCAN,    /* the deployment is new, so check whether other election agents use it */
    LAYOUT_WRITE,   /* store `layout` on `node`, unless it has one by then */
    LAYOUT_DECIDED, /* a majority agrees on `layout` */
};

struct layout_decision {
    enum layout_step step;
    enum layout_value layout;
    unsigned node;
};

/*
 * Chooses the next step from the values of the n nodes. `timed_out` means that the caller has stopped waiting
 * for unreachable nodes. `fresh` is the layout for a new deployment, or LAYOUT_UNKNOWN if that is not known
 * yet.
 */
struct layout_decision layout_decide(const enum layout_value *values, unsigned n, bool timed_out,
                                     enum layout_value fresh);

/*
 * Returns true if a key, given without the prefix and its slash, looks like a lease or state key of another
 * election agent. This is meaningful only on a deployment that this store has not used yet.
 */
bool layout_is_foreign(struct str key);

/* Converts the reply of layout.lua. */
enum layout_value layout_parse(struct str reply);
