/*
 * A request to a store, and its result. One struct election_request describes every operation. The caller
 * fills in the input fields and passes it to store_submit() (store/store.h). The store fills in the result
 * fields and calls `done` exactly once, on the thread that submitted the request.
 *
 * The caller owns the request and its input strings, and must keep them valid until `done` is called. Strings
 * in the result may belong to the store, so they are valid only during `done`.
 *
 * DESIGN.md specifies each operation, and the invariants that comments cite by number, such as (E5).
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
    OP_GET,  /* returns the current lease */
    OP_INFO, /* returns the lease, options, recent candidates and recent events */
    OP_LIST, /* lists the elections of one kind that have a leader, in byte order of their names */
    /*
     * Lists kinds, with paging as in OP_LIST. Each row has a kind in its `election` field. Kinds without any
     * leader may be included.
     */
    OP_KINDS,
    OP_SET_OPTIONS, /* replaces the election's options with `options`, whether or not it has a leader */
    /* Stores `checkpoint` durably. Fails like OP_RENEW unless `candidate` holds the lease. */
    OP_SET_CHECKPOINT,
    OP_GET_CHECKPOINT, /* returns the last checkpoint in info.checkpoint, or EA_NOT_FOUND */
    /*
     * Lists the elections of all kinds that have a checkpoint, sorted by kind and name. Paging is as in
     * OP_LIST, but `after` is "KIND/ELECTION".
     */
    OP_LIST_CHECKPOINTS,
    OP_COUNT
};

/* Returns the operation's name for logs and metrics, such as "campaign". */
const char *election_op_name(enum election_op op);

static inline bool election_op_is_paged(enum election_op op)
{
    return op == OP_LIST || op == OP_KINDS || op == OP_LIST_CHECKPOINTS;
}

/* The reason why no leader can be elected at the moment. */
enum election_block {
    BLOCK_NONE,
    BLOCK_HOLD_OFF,   /* The store may have lost leases, and waits until they would have expired. */
    BLOCK_LOCK_DELAY, /* A lease has expired, and the election's lock_delay is still running (E10). */
    BLOCK_STANDBY,    /* The agent is in standby. Only an agent reports this, never a store. */
    BLOCK_COUNT
};

/* Returns the public name, such as "hold_off", or "" for BLOCK_NONE. */
const char *election_block_name(enum election_block block);
enum election_block election_block_parse(struct str name); /* Returns BLOCK_NONE if the name is unknown. */

/* A checkpoint is a short text that a leader leaves for its successors. It outlives the lease. */
#define CHECKPOINT_BYTES_MAX 1024
/* A checkpoint is kept for at least this long after it was written. */
#define CHECKPOINT_KEPT_MS (INT64_C(35) * 24 * 3600 * 1000)

/*
 * Identifies one grant or renewal of a lease. Every successful campaign, renewal and handover returns a new
 * version. The two numbers are opaque to all but the store that issued them, except that by == 0 means that
 * there is no version.
 */
struct lease_version {
    uint64_t at;
    uint64_t by;
};

static inline bool lease_version_equal(struct lease_version a, struct lease_version b)
{
    return a.at == b.at && a.by == b.by;
}

/* An active lease, as the store reports it. */
struct election_lease {
    struct str leader;
    uint64_t token;
    struct lease_version version;
    struct lease_version replaced; /* After a renewal, the ID of the preceding grant or renewal. */
    /* When the lease expires on this process's clock, or 0 if the store does not know. */
    struct mono expires;
    int32_t term_ms; /* The term of the last campaign or renewal. */
    struct wall elected_at;
    struct wall renewed_at;
    struct election_options options; /* The options in force for the election. */
    struct str metadata; /* The leader's metadata. Returned by OP_GET, OP_INFO and a lost campaign. */
};

struct election_candidate {
    struct str name;
    int32_t priority;
    struct wall last_seen;
    bool leading;
};

/* The result of OP_INFO. The arrays are in the request's arena. */
struct election_info {
    struct election_candidate *candidates; /* most recently seen first */
    size_t n_candidates;
    struct election_event *events; /* oldest first, at most ELECTION_EVENTS_KEPT */
    size_t n_events;
    struct election_options options;
    struct str checkpoint; /* set only by OP_GET_CHECKPOINT */
};

/* A candidate's heartbeat, and the callbacks that receive the live candidates. See store_heartbeat(). */
struct election_heartbeat {
    struct str kind;
    struct str election;
    struct str candidate;
    int32_t priority;
    bool is_candidate;  /* If false, the sender is not recorded as a candidate and only reads the list. */
    int64_t max_age_us; /* Candidates whose last heartbeat is older than this are omitted. */
    /*
     * Called for each live candidate. `age_us` is the age of its last heartbeat, measured by the server that
     * reports it.
     */
    void (*seen)(void *user, struct str candidate, int32_t priority, int64_t age_us);
    /*
     * Optional. Called when every server has responded or failed, possibly before store_heartbeat() returns.
     */
    void (*done)(void *user);
    void *user;
};

/* One row of a list. */
struct election_leader {
    struct str election;
    struct str leader;
    uint64_t token;
    struct str metadata;
    /*
     * Only OP_LIST_CHECKPOINTS sets the next two fields. It does not set `token` and `metadata`, and leaves
     * `leader` empty if the election is vacant.
     */
    struct str kind;
    struct str checkpoint;
};

/* One page of a list. The rows and their strings are in the request's arena. */
struct election_list {
    struct election_leader *leaders;
    size_t n;
    bool more; /* more rows follow this page */
};

struct election_request {
    /* --- Input. The caller sets these fields and must not change them until `done`. --- */
    enum election_op op;
    struct str kind;
    struct str election; /* Unused by the list operations. */
    /* The candidate that campaigns, renews or resigns. In a handover, the new leader. */
    struct str candidate;
    struct str from; /* A handover fails unless this candidate holds the lease. Empty means no condition. */
    /*
     * A renewal, resignation or handover fails unless the lease has this fencing token. 0 means no condition.
     */
    uint64_t token;
    /*
     * Identifies a grant or renewal. If set, a resignation or handover fails when the lease has been renewed
     * since then (E5). An agent sets it when it releases a lease on its own, for example a grant that it
     * could not deliver. The check protects a client that has meanwhile renewed the lease through another
     * agent.
     */
    struct lease_version version;
    /*
     * The highest fencing token that the candidate has resigned or handed over. A campaign by the current
     * leader normally renews its lease. If the lease's token is not above `past`, the campaign gets a new
     * lease and token instead, because a resignation of the old lease may still be in flight (T4).
     */
    uint64_t past;
    int32_t term_ms;
    int32_t priority; /* Used by a campaign. A lower number is preferred. */
    /* True if the candidate is the target of a handover, which exempts its campaign from lock_delay (E10). */
    bool by_handover;
    /* A campaign sets these options if the election has none yet. OP_SET_OPTIONS always sets them. */
    struct election_options options;
    /*
     * The leader metadata to store with the lease that `candidate` wins, renews or receives by handover. If
     * it is empty, a renewal keeps the stored metadata.
     */
    struct str metadata;
    struct str checkpoint; /* For OP_SET_CHECKPOINT, 1 to CHECKPOINT_BYTES_MAX bytes. */
    struct str after;      /* A list returns only names that sort after this one. */
    uint32_t page_size;    /* The maximum number of rows in a list. Must be positive. */
    struct mono start;     /* When the request arrived. The lease deadline counts from this time. */
    /* The store completes the request by this time, with EA_UNAVAILABLE if necessary. */
    struct mono deadline;
    struct arena *arena; /* Holds the arrays and copied strings of the result. */
    void (*done)(struct election_request *request);
    void *user;

    /*
     * --- Result. The store sets these fields before it calls `done`. ---
     *
     * `err` is one of:
     *
     *   EA_OK           The operation succeeded, and `lease` is the current lease, if there is one. A lost
     *                   campaign also returns EA_OK, with `elected` false. If it lost to a lock delay,
     *                   lease.leader is empty and lease.expires is the end of the delay.
     *   EA_HELD         A renewal found another leader or another token, or the `from`, `token` or `version`
     *                   of a handover did not match. `lease` is the current lease, if there is one.
     *   EA_NOT_FOUND    A renewal or OP_GET found no leader, a resignation did not match the current lease,
     *                   or OP_INFO found no trace of the election.
     *   EA_UNAVAILABLE  The store is unavailable, and the request may or may not have taken effect.
     *   EA_FULL         The store has reached a size limit.
     *
     * `reason` explains the last two.
     */
    enum err err;
    struct str reason;
    bool elected;
    bool renewed; /* True if the candidate already held the lease, so that its campaign only renewed it. */
    /*
     * The reason why no leader can be elected at the moment, or BLOCK_NONE. Campaigns and OP_INFO report it
     * whether or not they succeed. Other requests report it only when they fail because of a hold-off.
     */
    enum election_block blocked;
    struct mono blocked_until; /* When the cause in `blocked` ends, or 0 if that is unknown. */
    struct election_lease lease;
    struct election_info info;
    struct election_list list;

    /* --- Bookkeeping. The store uses these fields between submission and `done`. --- */
    struct election_request *next;
    struct mono decided; /* When the store decided the outcome. */
    unsigned worker;
    uint64_t scratch[6];
};

/* Sets `err` and `reason`, which may be empty, and clears the rest of the result. */
void election_request_clear(struct election_request *request, enum err err, struct str reason);

static inline void election_request_block(struct election_request *request, enum election_block block,
                                          struct mono until)
{
    request->blocked = block;
    request->blocked_until = until;
}

/*
 * Asserts that the request's names and term are valid (N1, L4). Stores call this on entry. Client input has
 * been validated earlier, so a failure here is a bug in the caller.
 */
void election_request_assert_checked(const struct election_request *request, unsigned n_workers,
                                     int64_t max_term_ms);
