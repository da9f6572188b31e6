/*
 * The book: the elections one lane owns, and the rules by which they change. Deciding code: time comes in,
 * changes go out through the caller's hooks, nothing else is touched. One million elections cost at most 256
 * bytes each (names of 32 bytes), and no operation's cost grows with their number.
 *
 * A store adds what the book has not: durability, other lanes, waiting for a commit. The invariants
 * (../../../core/DESIGN.md) are asserted here.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/hlc.h"
#include "core/event.h"
#include "core/request.h"

struct lease_table;
struct table_entry; /* an election with a leader, as the hooks see it */

/* A tenure, in the form in which it is kept over a restart. */
struct stored_lease {
    struct str kind;
    struct str election;
    struct str leader;
    uint64_t token;
    int32_t term_ms; /* the longest of this tenure: after a restart it runs that long */
    struct wall elected_at;
};

/* What is known of an election besides its tenure, and is kept over a restart, if it has options. */
struct stored_election_options {
    struct str kind;
    struct str election;
    struct str leader; /* the last one, as long as it is locked */
    struct election_options options;
    struct mono locked_until; /* until then only that leader is elected; 0: it is not */
};

/* A text that is stored beside an election and survives a restart. */
struct stored_attachment {
    enum attachment_type { ATTACHMENT_METADATA = 1, ATTACHMENT_CHECKPOINT } type;
    struct str kind;
    struct str election;
    uint64_t
        stamp; /* metadata: the fencing token of its lease; checkpoint: when it was written, in microseconds */
    struct str text; /* empty: deleted */
};

struct lease_table_hooks {
    /* A tenure began, was replaced, or got a longer term than its record says: keep `record` (valid during
     * the call). */
    void (*put_lease)(void *arg, const struct stored_lease *record);
    /* The election has no leader any more. `awaited` is false for an expiry, which nobody waits for. */
    void (*delete_lease)(void *arg, struct str kind, struct str election, bool awaited);
    /* That of this election is so from now on (valid during the call); it is forgotten. Nobody waits for either. */
    void (*put_options)(void *arg, const struct stored_election_options *stored);
    void (*delete_options)(void *arg, struct str kind, struct str election);
    /* An attachment changed. It is valid during the call. */
    void (*put_attachment)(void *arg, const struct stored_attachment *attachment);
    void (*event)(void *arg, const struct election_event *event);
    /* The number of led elections of a kind changed. *slot is the caller's, one per kind, NULL at first; when
     * `active` is 0 the kind may be gone afterwards, so the caller clears it. */
    void (*count_changed)(void *arg, void **slot, struct str kind, uint64_t active);
    void *arg;
};

struct lease_table_options {
    struct mono now;
    uint64_t seed;        /* of hashes */
    uint64_t first_token; /* tokens are greater than this */
    size_t vacant_kept;   /* elections without a leader whose history is kept; oldest dropped first */
    size_t vacant_bytes;  /* and the memory of those besides the newest; 0: no bound */
    struct lease_table_hooks hooks; /* functions may be NULL */
};

/* Options are copied, hooks called on the thread of whoever calls the book; free ends no tenure and calls no hook. */
struct lease_table *lease_table_new(const struct lease_table_options *options);
void lease_table_free(struct lease_table *table);

/*
 * Decides one request at `now` and fills its answer (slices point into the book, or the arena, until the next
 * call on the book; OP_LIST's are all in the arena). `done` is not called. Expiry is exact: a lease whose
 * time has come counts as expired here even if lease_table_expire() has not seen it yet. `now` never goes back from
 * call to call.
 *
 * The outcome says what the answer depends on. A page of OP_LIST has at most LEASE_TABLE_PAGE_MAX rows, so that no
 * page makes others wait.
 */
#define LEASE_TABLE_PAGE_MAX 5000

struct lease_table_outcome {
    bool changed; /* a hook reported a change that must be durable before the response is sent */
    uint64_t *
        write_sequence; /* the lease's mark, for the caller: 0 at first; NULL if there is no lease. Stays valid
                       for the call only. */
};
void lease_table_decide(struct lease_table *table, struct mono now, struct wall wall,
                        struct election_request *request, struct lease_table_outcome *outcome);

/*
 * While a reason is given, what would call `put_lease`, or `delete_lease` with `awaited`, is refused: EA_UNAVAILABLE with
 * that reason, and nothing changes. Renewals within the recorded term, reads, losses and expiries go on. For
 * a store that cannot write. NULL ends it; the text stays the caller's and must outlive its answers.
 */
void lease_table_freeze(struct lease_table *table, const char *reason);

/*
 * Takes back a tenure that nobody was told of, since it could not be made durable: event `stepped_down`,
 * `delete_lease` with `awaited` false. False if that tenure is not there any more.
 */
bool lease_table_roll_back(struct lease_table *table, struct mono now, struct wall wall, struct str kind,
                           struct str election, uint64_t token);

/* Ends at most `limit` leases whose time has come. True if more are due. */
bool lease_table_expire(struct lease_table *table, struct mono now, struct wall wall, size_t limit);

/* When lease_table_expire() is due; MONO_NEVER if no lease is there. It may find nothing to end then (a lease that
 * was extended meanwhile), and has a new time afterwards. */
struct mono lease_table_next_expiry(const struct lease_table *table);

/* Puts a tenure back after a restart: it runs for its full term from now. False if the election is there
 * already. */
bool lease_table_restore(struct lease_table *table, struct mono now, const struct stored_lease *record);

/* After all tenures: what hooks->remember told before the restart. */
void lease_table_restore_options(struct lease_table *table, const struct stored_election_options *stored);

/* Restores what hooks->attach reported. Call it after the leases are restored. */
void lease_table_restore_attachment(struct lease_table *table, const struct stored_attachment *attachment);

/* The greatest token given out. */
uint64_t lease_table_last_token(const struct lease_table *table);

/* Visits every led election; for compaction and conformance tests. */
void lease_table_for_each(const struct lease_table *table,
                          void (*visit)(void *arg, const struct stored_lease *record), void *arg);

/* Walks everything and asserts the structural invariants; for tests. */
void lease_table_check(const struct lease_table *table);
