/*
 * A request to the elections, and its answer: the one struct that travels from a service through the store to
 * the rules (store/embedded/table/lease_table.h) and back. The caller's memory from submission until its `done` is called, exactly
 * once. Slices in the answer belong to who decided and are valid only during `done`.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/error.h"
#include "core/event.h"
#include "core/options.h"

enum election_op {
    OP_CAMPAIGN,
    OP_RENEW,
    OP_RESIGN,
    OP_HANDOVER,
    OP_GET,   /* who leads: leader, token, expires */
    OP_INFO,  /* everything known about one election */
    OP_LIST,  /* the led elections of one kind, in byte order of their names */
    OP_KINDS, /* like OP_LIST, with a kind in each row's `election`; may include kinds that have no leader */
    OP_SET_OPTIONS, /* replaces the election's options with `options`, whether or not it has a leader */
    OP_SET_CHECKPOINT, /* stores `checkpoint` durably; fails like OP_RENEW unless `candidate` (and `token`) leads */
    OP_GET_CHECKPOINT, /* returns the last checkpoint in info.checkpoint, or EA_NOT_FOUND */
    /* Like OP_LIST, for the elections of all kinds that have a checkpoint. Sorted by kind and name; `after` is "KIND/ELECTION". */
    OP_LIST_CHECKPOINTS,
    OP_COUNT
};

const char *election_op_name(enum election_op op); /* "campaign" */

static inline bool election_op_is_paged(enum election_op op)
{
    return op == OP_LIST || op == OP_KINDS || op == OP_LIST_CHECKPOINTS;
}

/* Why no leader can be elected at the moment. */
enum election_block {
    BLOCK_NONE,
    BLOCK_HOLD_OFF,   /* the store may have lost leases, and waits until they have expired */
    BLOCK_LOCK_DELAY, /* E10 */
    BLOCK_STANDBY,    /* reported by an agent, never by a store */
    BLOCK_COUNT
};

const char *election_block_name(enum election_block block); /* "hold_off"; empty for BLOCK_NONE */
enum election_block election_block_parse(struct str name);  /* BLOCK_NONE if it is not a name */

/* A checkpoint is a short text that a leader leaves for its successors. It outlives the lease. */
#define CHECKPOINT_BYTES_MAX 1024
#define CHECKPOINT_KEPT_MS   (INT64_C(35) * 24 * 3600 * 1000) /* at least this long after it was written */

/*
 * A tenure as one answer promised it: its grant has one, and each campaign and extension of its leader since another. Said by the
 * answers to those, and to handovers; only the store that made it can read it. All 0: none.
 */
struct lease_version {
    uint64_t at;
    uint64_t by;
};

static inline bool lease_version_is(struct lease_version a, struct lease_version b)
{
    return a.at == b.at && a.by == b.by;
}

/* A running tenure, as the store sees it. */
struct election_lease {
    struct str leader;
    uint64_t token;
    struct lease_version version;
    struct lease_version replaced; /* extend: the version that this renewal overwrote */
    struct mono expires;           /* by our clock; 0: the store does not know */
    int32_t term_ms;               /* of the last campaign or extension */
    struct wall elected_at;
    struct wall renewed_at;
    struct election_options options; /* of the election */
    struct str metadata;             /* the leader's; returned by get, info and a lost campaign */
};

struct election_candidate {
    struct str name;
    int32_t priority;
    struct wall last_seen;
    bool leading;
};

/* OP_INFO's answer; arrays in the request's arena. */
struct election_info {
    struct election_candidate *candidates; /* most recently seen first */
    size_t n_candidates;
    struct election_event *events; /* oldest first, at most ELECTION_EVENTS_KEPT */
    size_t n_events;
    struct election_options options;
    struct str checkpoint; /* OP_GET_CHECKPOINT only */
};

/* A sign of life: see store_heartbeat() in store/store.h. */
struct election_heartbeat {
    struct str kind;
    struct str election;
    struct str candidate;
    int32_t priority;
    bool stands;     /* false: it is no candidate for now, and only asks */
    int64_t live_us; /* who was silent for longer is not told of */
    /* `age_us`: since its last sign of life, by the clock of the server that tells. */
    void (*seen)(void *user, struct str candidate, int32_t priority, int64_t age_us);
    void (*done)(void *user); /* all have told, or will not; also inside the call. NULL: not wanted */
    void *user;
};

struct election_leader {
    struct str election;
    struct str leader;
    uint64_t token;
    struct str metadata;
    /* OP_LIST_CHECKPOINTS only. It does not set `token` and `metadata`. `leader` is empty if the election is vacant. */
    struct str kind;
    struct str checkpoint;
};

/* OP_LIST's answer; everything in the request's arena. */
struct election_list {
    struct election_leader *leaders;
    size_t n;
    bool more; /* there are names behind the last one */
};

struct election_request {
    /* --- the question: set by the caller, unchanged until done --- */
    enum election_op op;
    struct str kind;
    struct str election;  /* not for OP_LIST */
    struct str candidate; /* campaign: who stands; extend, resign: the leader; handover: the new one */
    struct str from;      /* handover: must be the present holder; empty: no condition (an override) */
    uint64_t token;       /* extend, resign, handover: only this tenure of the present holder; 0: any */
    /* resign, handover: only if nothing was promised to the leader since; none: whatever was. What a candidate was not told of
     * is given back so, and what one leaves that cannot say whether it has stopped: it may have asked elsewhere meanwhile, and
     * been told there that it leads. */
    struct lease_version version;
    uint64_t past; /* campaign: the highest token the candidate has given up; never led again */
    int32_t term_ms;
    int32_t priority;                /* campaign */
    bool named;                      /* campaign: by a handover, which no lock_delay holds back (E10) */
    struct election_options options; /* campaign: the election's from now on, if it has none; all 0: none */
    /* campaign, extend, handover: stored with the lease that `candidate` wins or renews. Empty: a renewal keeps what is stored. */
    struct str metadata;
    struct str checkpoint; /* OP_SET_CHECKPOINT: 1 to CHECKPOINT_BYTES_MAX bytes */
    struct str after;      /* OP_LIST: names greater than this one */
    uint32_t page_size;    /* OP_LIST: at most so many; > 0 */
    struct mono start;     /* when the request arrived: validity counts from here */
    struct mono deadline;  /* the answer comes by then, EA_UNAVAILABLE if need be */
    struct arena *arena;   /* for answers with arrays, and for `reason` */
    void (*done)(struct election_request *request);
    void *user;

    /*
     * --- the answer ---
     *
     * EA_OK           campaign: see `elected`; `lease` is who leads, in both cases; with no leader, and not elected:
     *                 nobody may be until tenure.expires (lock_delay). extend, handover, get,
     *                 info: tenure. info: tenure.leader is empty if nobody leads and something is remembered.
     * EA_HELD         extend: by another, in `lease`; or, with a token, another tenure of the same name.
     *                 handover: a condition (`from`, `token`, `version`) does not hold.
     * EA_NOT_FOUND    extend, get: nobody holds it; resign: not the holder, another tenure, or another version of it;
     *                 info: nothing is known.
     * EA_UNAVAILABLE  the store could not decide; nothing is known about the outcome. `reason` in words.
     * EA_FULL         the store is at its limit.
     */
    enum err err;
    struct str reason;
    bool elected;
    bool renewed; /* with `elected`: the tenure ran before, and goes on */
    /* Set by a campaign, by OP_INFO, and by any request that a hold-off fails with EA_UNAVAILABLE, whatever `err` is. */
    enum election_block blocked;
    struct mono blocked_until; /* 0: no end is known */
    struct election_lease lease;
    struct election_info info;
    struct election_list list;

    /* --- the store's, from submit to done --- */
    struct election_request *next;
    struct mono decided; /* when the outcome was decided */
    unsigned worker;
    uint64_t scratch[6];
};

/* The answer is `err` and `reason` (empty: no words), and nothing else yet. */
void election_request_clear(struct election_request *request, enum err err, struct str reason);

static inline void election_request_block(struct election_request *request, enum election_block block,
                                          struct mono until)
{
    request->blocked = block;
    request->blocked_until = until;
}

/* N1, L4: what reaches a store has been checked by the service; only a bug ends here. Any thread. */
void election_request_assert_checked(const struct election_request *request, unsigned n_workers,
                                     int64_t max_term_ms);
