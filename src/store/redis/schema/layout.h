/*
 * Determines a deployment's key layout (keys.h) from the `layout` field of the first node key. Deployments
 * older than that field are flat. The layout never changes: the first agent writes it to the first reachable
 * server, and every agent copies it to the others. Pure logic; topology/layout_probe.c does the I/O.
 */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* What a server says. */
enum layout_value {
    LAYOUT_UNKNOWN,
    LAYOUT_NONE, /* it remembers nothing of ours */
    LAYOUT_FLAT,
    LAYOUT_KIND, /* REDIS_SHARED */
};

enum layout_step {
    LAYOUT_WAIT,
    LAYOUT_SCAN,    /* the deployment is fresh: find out whether other agents' leases are there */
    LAYOUT_WRITE,   /* `layout` on `node`, unless it has one by now */
    LAYOUT_DECIDED, /* `layout` */
};

struct layout_decision {
    enum layout_step step;
    enum layout_value layout;
    unsigned node;
};

/* `values`: of the n nodes. `timed_out`: who has not been heard will not be for a while. `fresh`: what a fresh deployment gets,
 * LAYOUT_UNKNOWN until that is known. */
struct layout_decision layout_decide(const enum layout_value *values, unsigned n, bool timed_out,
                                     enum layout_value fresh);

/* Whether a key, without the prefix and its slash, is what another election agent leaves: a lease with its kind, or the agent's
 * state. Of a deployment without anything of ours. */
bool layout_is_foreign(struct str key);

/* Converts the reply of layout.lua. */
enum layout_value layout_parse(struct str reply);
