/*
 * Events. A store emits one for every change of leader (DESIGN.md, "Events, candidates and options"). An
 * event borrows its strings, so they are valid only during the callback that receives it.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/str.h"

/* Each action and its public name, which appears in the API and in the metric label `reason`. */
#define ELECTION_ACTIONS(EVENT)       \
    EVENT(ELECTED, "elected")         \
    EVENT(RESIGNED, "resigned")       \
    EVENT(HANDED_OVER, "handed_over") \
    EVENT(EXPIRED, "expired")         \
    EVENT(STEPPED_DOWN, "stepped_down")

enum election_action {
#define EVENT(name, text) ACTION_##name,
    ELECTION_ACTIONS(EVENT)
#undef EVENT
        ACTION_COUNT
};

/* Returns the public name of an action, such as "handed_over". */
const char *election_action_name(enum election_action action);

#define ELECTION_EVENTS_KEPT 100

struct election_event {
    struct wall at;
    enum election_action action;
    struct str kind;
    struct str election;
    struct str leader; /* The leader whose lease began (elected, handed_over) or ended (all other actions). */
    /* The leader before `leader`, or empty if unknown. Set only for the actions elected and handed_over. */
    struct str previous;
    uint64_t token; /* The fencing token of `leader`. */
    /* The new leader's metadata, for elected and handed_over. An election's history omits it. */
    struct str metadata;
};
