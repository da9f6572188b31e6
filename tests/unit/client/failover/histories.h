/* What a node has been through before a test begins. None of it may change how the node behaves afterward. */
#pragma once

#include <stddef.h>

#include "client/failover/failover.h"

struct history {
    const char *name;
    void (*play)(struct failover *f, struct mono *now);
};

extern const struct history histories[];
extern const size_t n_histories;

/*
 * Plays the history on a follower, with fencing tokens below 5, and advances `now`. The node then follows a
 * vacant election with its original settings, and is about to campaign.
 */
void history_replay(const struct history *history, struct failover *f, struct mono *now);
