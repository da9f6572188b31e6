/*
 * The lease table holds the elections that one worker owns, and applies the election rules (core/DESIGN.md)
 * to them. It performs no I/O: the caller passes in the time and learns of changes through hooks. The
 * embedded store adds persistence and multiple workers.
 *
 * An election takes at most 256 bytes with names of 32 bytes. Reads and renewals take constant time, and
 * grants take logarithmic time.
 *
 * The table owns copies of all strings. It is not thread-safe, and calls its hooks on the caller's thread.
 * Arguments of a hook are valid only during the call.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/hlc.h"
#include "core/checkpoints.h"
#include "core/event.h"
#include "core/request.h"

struct lease_table;
struct table_entry;

/* The part of a lease that is persisted. */
struct stored_lease {
    struct str kind;
    struct str election;
    struct str leader;
    uint64_t token;
    /* The longest term of this lease. After a restart, the lease runs for this long again. */
    int32_t term_ms;
    struct wall elected_at;
};

/* The persisted state of an election that has options: the options, and a lock delay in progress. */
struct stored_election_options {
    struct str kind;
    struct str election;
    struct str leader; /* The last leader, which is exempt from the lock delay. */
    struct election_options options;
    struct mono locked_until; /* The end of the lock delay, or 0 if there is none. */
    bool is_kept;             /* OP_SET_OPTIONS has set them. */
};

/*
 * Leader metadata, a checkpoint, or the position of a lease's checkpoint writes (core/write_order.h) in decimal. Each
 * is a text that is stored with an election and survives a restart.
 */
struct stored_attachment {
    enum attachment_type { ATTACHMENT_METADATA = 1, ATTACHMENT_CHECKPOINT, ATTACHMENT_POSITION } type;
    struct str kind;
    struct str election;
    uint64_t stamp;  /* For metadata and a position, the fencing token of the lease. */
    struct str text; /* Empty if the attachment was deleted. */
};

struct lease_table_hooks {
    /*
     * Called when a lease begins, is replaced, or gets a longer term. The table's owner should persist
     * `record`.
     */
    void (*put_lease)(void *arg, const struct stored_lease *record);
    /*
     * Called when a lease ends without a successor. `awaited` is true for a resignation, whose response waits
     * until the deletion is persisted, and false for an expiry or a rollback.
     */
    void (*delete_lease)(void *arg, struct str kind, struct str election, bool awaited);
    /*
     * put_options reports that an election's options or lock delay changed. delete_options reports that an
     * election with options was evicted.
     */
    void (*put_options)(void *arg, const struct stored_election_options *stored);
    void (*delete_options)(void *arg, struct str kind, struct str election);
    /* Called when leader metadata or a checkpoint changes. */
    void (*put_attachment)(void *arg, const struct stored_attachment *attachment);
    void (*event)(void *arg, const struct election_event *event);
    /*
     * Called when the number of active leases of a kind changes. `slot` is storage for one pointer per kind,
     * for the hook's own use. It starts as NULL. When `active` is 0, the hook must reset it to NULL, because
     * the table may free the kind next.
     */
    void (*count_changed)(void *arg, void **slot, struct str kind, uint64_t active);
    void *arg;
};

struct lease_table_options {
    struct mono now;
    uint64_t seed;
    uint64_t first_token; /* All fencing tokens will be greater than this. */
    size_t vacant_kept;   /* How many vacant elections keep their history. The oldest is evicted first. */
    /*
     * The memory limit for vacant elections, or 0 for no limit. The newest one is kept even if it exceeds the
     * limit.
     */
    size_t vacant_bytes;
    struct checkpoint_budget *checkpoint_budget; /* Optional. It must outlive the table. */
    struct lease_table_hooks hooks;              /* Each hook is optional. */
};

/*
 * Create and free a lease table. The options are copied. Freeing calls no hook, so it does not delete the
 * persisted leases.
 */
struct lease_table *lease_table_new(const struct lease_table_options *options);
void lease_table_free(struct lease_table *table);

/* The most rows in one page of OP_LIST. The limit keeps a list from delaying other requests. */
#define LEASE_TABLE_PAGE_MAX 5000

/* Tells the caller which writes must be durable before it sends the response. */
struct lease_table_outcome {
    /* True if the request changed persistent state. The caller must write that change before it responds. */
    bool changed;
    /*
     * Points to a number that the table keeps with the lease on the caller's behalf. The caller stores the
     * sequence number of the lease's last write there. The number starts at 0 for a new lease.
     *
     * The pointer is NULL if the election has no active lease. It is valid until the next call on the table.
     */
    uint64_t *write_sequence;
};

/*
 * Executes one request and fills in its result, but does not call `done`. Strings in the result are valid
 * until the next call on the table, except that lists, candidates and events are in the request's arena. A
 * lease that is past its expiry counts as expired, even if lease_table_expire() has not removed it yet. `now`
 * must never decrease between calls.
 */
void lease_table_decide(struct lease_table *table, struct mono now, struct wall wall,
                        struct election_request *request, struct lease_table_outcome *outcome);

/*
 * Freezes the table. Call this function when the store cannot write. Pass a NULL `reason` to unfreeze it.
 *
 * In a frozen table, a request that needs a write fails with EA_UNAVAILABLE and `reason`, and changes
 * nothing. Reads, losing campaigns and expiries still work. So do renewals whose term is at most the
 * persisted term.
 *
 * `reason` is not copied, so it must outlive the results that point to it.
 */
void lease_table_freeze(struct lease_table *table, const char *reason);

/*
 * Ends a lease whose grant could not be persisted and was never acknowledged. Emits `stepped_down` and calls
 * the delete_lease hook. Returns false if the lease with this token has already ended.
 */
bool lease_table_roll_back(struct lease_table *table, struct mono now, struct wall wall, struct str kind,
                           struct str election, uint64_t token);

/* Processes at most `limit` expiry timers that are due. Returns true if more are due. */
bool lease_table_expire(struct lease_table *table, struct mono now, struct wall wall, size_t limit);

/*
 * Returns when lease_table_expire() should be called next, or MONO_NEVER if there are no leases. That call
 * may find that the lease has been renewed, and then only reschedules its timer.
 */
struct mono lease_table_next_expiry(const struct lease_table *table);

/*
 * Restores a persisted lease after a restart. It runs for its full term from `now` (S3). Returns false if the
 * election already exists.
 */
bool lease_table_restore(struct lease_table *table, struct mono now, const struct stored_lease *record);

/*
 * Restores an election's persisted options and lock delay at startup. Call it after the leases are restored.
 */
void lease_table_restore_options(struct lease_table *table, const struct stored_election_options *stored);

/* Restores persisted leader metadata or a checkpoint at startup. Call it after the leases are restored. */
void lease_table_restore_attachment(struct lease_table *table, const struct stored_attachment *attachment);

/*
 * Call this when an OP_SET_CHECKPOINT request completes. If it has failed, the previous checkpoint can return (see
 * checkpoints_settle()). A job's record would otherwise count an attempt that never started.
 */
void lease_table_settle_checkpoint(struct lease_table *table, const struct election_request *request);

/* Returns the greatest fencing token issued so far. */
uint64_t lease_table_last_token(const struct lease_table *table);
