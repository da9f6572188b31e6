/*
 * Turns the pub/sub messages of the Redis nodes into one event per leader change, in order per election
 * (DESIGN.md, "Change notices"). The module does no I/O. The caller owns the struct and uses it on one
 * thread.
 *
 * Each node publishes a message, called a notice, when it commits a change. The change is reported once a
 * majority has published it, or once reading the lease from the quorum confirms it. Notices can be lost, so a
 * change that only a minority has published triggers such a read after a short delay. Nodes publish nothing
 * when a lease expires, so expiry is detected by a read at the lease deadline.
 *
 * Each node publishes in fencing token order. A change that a majority can no longer publish belongs to a
 * failed grant and is discarded.
 */
#pragma once

#include <stdint.h>

#include "base/wheel.h"
#include "core/election_map.h"
#include "core/event.h"

/* the maximum number of elections tracked; changes in any others are not reported */
#define MERGE_ELECTIONS_MAX 262144

/*
 * A message that a node publishes when it commits a change. Its tab-separated fields are action, token, time,
 * kind, election, leader, previous leader and term.
 */
struct merge_notice {
    enum election_action action; /* ACTION_ELECTED, ACTION_HANDED_OVER or ACTION_RESIGNED */
    uint64_t token;
    struct wall at;
    struct str kind;
    struct str election;
    struct str leader;
    struct str previous;
    int32_t term_ms; /* the lease's term, or 0 for a resignation */
};

/* Parses a notice. Returns false if the text is some other message. */
bool merge_notice_read(struct str text, struct merge_notice *out);

/* The result of reading an election's lease from the quorum. */
enum merge_result { MERGE_HAS_LEADER, MERGE_VACANT, MERGE_UNDECIDED };

struct merge_lease {
    enum merge_result result;
    struct str leader;
    uint64_t token;      /* 0 if it is unknown, or if a third-party agent granted the lease */
    struct mono expires; /* 0 if it is unknown */
};

struct merge_now {
    struct mono mono;
    struct wall wall;
};

struct merge_item;

struct merge_hooks {
    /* Reports a leader change. The event's strings are valid only during the call. */
    void (*event)(void *arg, const struct election_event *event);
    /*
     * Starts reading the lease from the quorum. The result must be passed to merge_on_read(), possibly within
     * this call. Returns false if a read cannot be started now.
     */
    bool (*read)(void *arg, struct merge_item *item, struct str kind, struct str election);
    /*
     * Returns the time until which this worker already knows the lease to be valid, so that no read is needed
     * before then. Returns 0 if the worker has no such information.
     */
    struct mono (*valid_until)(void *arg, struct str kind, struct str election, uint64_t token);
    void *arg;
    /* Optional. Reports that some changes of this election were dropped. */
    void (*lagged)(void *arg, struct str kind, struct str election);
};

struct merge {
    unsigned quorum;
    unsigned nodes;
    struct merge_hooks hooks;
    struct election_map items;
    struct wheel wheel;
    /* the timer that rereads every election after a pub/sub connection is restored */
    struct wheel_entry sweep;
    uint64_t sweep_cursor;
    struct mono sweep_at;
    uint64_t dropped; /* the number of notices ignored because of MERGE_ELECTIONS_MAX */
};

void merge_init(struct merge *merge, unsigned nodes, uint64_t seed, const struct merge_hooks *hooks,
                struct mono now);
void merge_fini(struct merge *merge);

void merge_on_notice(struct merge *merge, struct merge_now now, unsigned node,
                     const struct merge_notice *notice);

/*
 * Starts tracking a lease that a client request has read, so that its end will be reported. If the election
 * is already tracked with an older lease, the change is reported: immediately if that lease has ended, and
 * otherwise once the notices arrive or another read confirms it.
 */
void merge_track(struct merge *merge, struct merge_now now, struct str kind, struct str election,
                 const struct merge_lease *lease);

void merge_on_read(struct merge *merge, struct merge_now now, struct merge_item *item,
                   const struct merge_lease *lease);

/*
 * Call this whenever a pub/sub connection to a node is established. Changes may have been missed while it was
 * down, so all tracked elections are read again.
 */
void merge_on_subscribed(struct merge *merge, struct merge_now now);

void merge_timer(struct merge *merge, struct merge_now now);
struct mono merge_next(const struct merge *merge); /* returns when merge_timer() is next due, or MONO_NEVER */
