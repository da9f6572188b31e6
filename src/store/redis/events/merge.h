/*
 * Merges the notices of all nodes into one event per leader change, in order per election (DESIGN.md,
 * "Change notices"). Pure logic, single-threaded.
 *
 * A node publishes only its own commits. A change is reported once a majority has published it or a quorum
 * read confirms it. Notices can be lost, so a change published by a minority triggers a read after a short
 * delay. Expiry publishes nothing and is detected by a read at the lease deadline.
 *
 * Each node publishes in fencing token order. A notice that can no longer reach a majority belongs to a
 * failed grant and is discarded.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/wheel.h"
#include "core/election_map.h"
#include "core/event.h"

#define MERGE_ELECTIONS_MAX 262144 /* more are not followed */

/* "action\ttoken\twall\tkind\telection\tleader\tprevious\tterm": see notice() in scripts/common.lua. */
struct merge_notice {
    enum election_action action; /* ELECTED, HANDED_OVER or RESIGNED */
    uint64_t token;
    struct wall at;
    struct str kind;
    struct str election;
    struct str leader;
    struct str previous;
    int32_t term_ms; /* 0 for RESIGNED */
};

/* False: that is no notice of ours. */
bool merge_notice_read(struct str text, struct merge_notice *out);

/* What the quorum says. */
enum merge_result { MERGE_LED, MERGE_VACANT, MERGE_UNDECIDED };

struct merge_lease {
    enum merge_result result;
    struct str leader;
    uint64_t token;      /* 0: not known, or a foreign agent's */
    struct mono expires; /* 0: not known */
};

struct merge_now {
    struct mono mono;
    struct wall wall;
};

struct merge_item;

struct merge_hooks {
    /* Slices are valid during the call. */
    void (*event)(void *arg, const struct election_event *event);
    /* Asks the quorum who leads; merge_on_read() follows, perhaps within the call. False: not now. */
    bool (*read)(void *arg, struct merge_item *item, struct str kind, struct str election);
    /* Until when this tenure runs for certain, without asking anybody; 0: that is not known. */
    struct mono (*valid_until)(void *arg, struct str kind, struct str election, uint64_t token);
    void *arg;
    /* Changes of this election were dropped. NULL: not wanted. */
    void (*lagged)(void *arg, struct str kind, struct str election);
};

struct merge {
    unsigned quorum;
    unsigned nodes;
    struct merge_hooks hooks;
    struct election_map items;
    struct wheel wheel;
    struct wheel_entry sweep; /* after a node could be heard again: all are asked for */
    uint64_t sweep_cursor;
    struct mono sweep_at;
    uint64_t dropped; /* notices of elections over the bound */
};

void merge_init(struct merge *merge, unsigned nodes, uint64_t seed, const struct merge_hooks *hooks,
                struct mono now);
void merge_fini(struct merge *merge);

void merge_on_notice(struct merge *merge, struct merge_now now, unsigned node,
                     const struct merge_notice *notice);

/* Somebody learnt who leads, and will want to know how it goes on. Tells nothing that is not news. */
void merge_track(struct merge *merge, struct merge_now now, struct str kind, struct str election,
                 const struct merge_lease *lease);

void merge_on_read(struct merge *merge, struct merge_now now, struct merge_item *item,
                   const struct merge_lease *lease);

/* A node is listened to (again): what it published meanwhile is lost. */
void merge_on_subscribed(struct merge *merge, struct merge_now now);

void merge_timer(struct merge *merge, struct merge_now now);
struct mono merge_next(const struct merge *merge); /* MONO_NEVER: no timer */
