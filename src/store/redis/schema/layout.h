/*
 * Determines a deployment's key layout (keys.h) from the `layout` field that each node stores in
 * PREFIX/info/node. Deployments older than that field are flat. The layout never changes: the first agent
 * writes it to the first reachable server, and every agent copies it to the others. The functions are
 * stateless, and topology/layout_probe.c does the I/O.
 */
#pragma once

#include "base/str.h"

/* The layout that one server reports. */
enum layout_value {
    LAYOUT_UNKNOWN,
    LAYOUT_NONE, /* the server has no data from this store */
    LAYOUT_FLAT,
    LAYOUT_KIND, /* the setting `redis.key_layout: kind`; corresponds to REDIS_SHARED in enum redis_layout */
};

enum layout_step {
    LAYOUT_WAIT,
    LAYOUT_SCAN,    /* the deployment is new, so scan it for keys of third-party election agents */
    LAYOUT_EMPTY,   /* the deployment is new, and another process will choose its layout */
    LAYOUT_WRITE,   /* store `layout` on `node`, unless another agent stores one first */
    LAYOUT_DECIDED, /* a majority agrees on `layout` */
};

struct layout_decision {
    enum layout_step step;
    enum layout_value layout;
    unsigned node;
};

/*
 * Chooses the next step in determining the layout, given what each of the `n` nodes has reported. `timed_out`
 * means that the caller has stopped waiting for unreachable nodes. `layout_if_new` is the layout to use if the
 * deployment is new, LAYOUT_UNKNOWN if that is not known yet, or LAYOUT_NONE to store none.
 */
struct layout_decision layout_decide(const enum layout_value *values, unsigned n, bool timed_out,
                                     enum layout_value layout_if_new);

/*
 * Returns true if a key looks like a lease or state key of a third-party election agent. Pass the key without
 * the leading "PREFIX/". The result is meaningful only on a deployment that this store has not used yet.
 */
bool layout_is_foreign(struct str key);

/* Parses the layout name that layout.lua returns. An empty reply means that the server stores none. */
enum layout_value layout_parse(struct str reply);
