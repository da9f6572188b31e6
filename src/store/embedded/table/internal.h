/*
 * The data structures of the lease table, shared by its source files:
 *
 *   lease_table.c  the election rules
 *   index.c        finding entries by name, in name order and by expiry
 *   history.c      an entry's extras and history
 *   attachments.c  leader metadata and checkpoints
 *   list.c         the list operations
 *
 * Each election is one struct table_entry, allocated together with its names. Data that most elections never
 * need is in a second allocation, struct table_extras, which is created on first use.
 *
 * An entry is in one of three states. It is active while it has a lease, and vacant while it is on the list
 * of vacant elections. It is detached when it is neither, which happens only in the middle of an operation.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/hlc.h"
#include "base/map.h"
#include "base/tree.h"
#include "base/wheel.h"
#include "core/checkpoints.h"
#include "core/history.h"
#include "core/names.h"
#include "store/embedded/table/lease_table.h"

struct table_kind {
    struct map_node node;   /* in table->kinds */
    struct tree_node *root; /* the tree of active leases, ordered by election name */
    uint64_t n_active;
    /*
     * The number of elections of this kind, whether active or vacant. The struct is freed when it reaches 0.
     */
    uint64_t n_elections;
    void *slot; /* for use by the count_changed hook; the table never dereferences it */
    uint8_t name_bytes;
    char name[];
};

/* The data that only some elections have. */
struct table_extras {
    struct election_history history;
    struct election_options options;
    /* OP_SET_OPTIONS has set them, so the election is never evicted. Changes only outside the vacant list. */
    bool keeps_options;
    struct buf metadata; /* the current leader's metadata */
    /* The current lease's position (core/write_order.h), and the one to which an undone write returns. */
    uint64_t position;
    uint64_t previous_position;
    /* The end of the lock delay. Until then, only the last leader can be elected. */
    struct mono locked_until;
};

struct table_entry {
    struct map_node node; /* in table->leases */
    /*
     * The expiry timer. Renewals do not reschedule it, to keep them cheap, so it may fire before `expires`.
     */
    struct wheel_entry timer;
    struct table_kind *kind;
    struct table_extras *extras; /* NULL until it is first needed */
    uint64_t token; /* the fencing token of the current lease, or of the last one if the election is vacant */
    /* the sequence number of the write batch that holds this lease's last change; set by worker.c */
    uint64_t write_sequence;
    struct mono expires;
    struct mono renewed; /* when the lease was last granted or renewed */
    struct wall renewed_at;
    struct wall elected_at;
    union {
        struct tree_node by_name; /* while active: in the kind's tree */
        struct {                  /* while vacant: the neighbors in the list of vacant elections */
            struct table_entry *newer;
            struct table_entry *older;
        };
    };
    int32_t term_ms; /* the term of the last campaign or renewal */
    /* the longest term that this lease has had, which is the term that is stored on disk */
    int32_t persisted_term_ms;
    int32_t priority; /* the leader's priority */
    uint8_t election_bytes;
    uint8_t leader_bytes;
    uint8_t leader_cap;
    bool active : 1;
    /*
     * True if the lease's `elected` event is not stored in the history yet, and must be derived from this
     * entry.
     */
    bool grant_is_implicit : 1;
    /*
     * Counts renewals modulo 64, so that two within one microsecond still get different lease_version values.
     */
    uint8_t renewals : 6;
    char names[]; /* the election's name, followed by the name of the current or last leader */
};

struct lease_table {
    struct map leases;
    struct map kinds;
    struct wheel wheel;
    struct hlc hlc;
    uint64_t seed;
    size_t n_active;
    size_t n_vacant;
    size_t vacant_kept;
    size_t vacant_bytes;     /* the memory used by the entries on the vacant list */
    size_t vacant_bytes_max; /* the limit on vacant_bytes, or SIZE_MAX if there is none */
    struct table_entry *vacant_newest;
    struct table_entry *vacant_oldest;
    /* NULL while the store can write. Otherwise, the error message for requests that need a write. */
    const char *frozen_reason;
    struct checkpoints checkpoints;
    struct checkpoints
        kept_options; /* a copy of the options that OP_SET_OPTIONS has set, ordered for lists */
    struct lease_table_hooks hooks;
};

/* The time at which a request is executed, on the monotonic clock and on the wall clock. */
struct decision_time {
    struct mono mono;
    struct wall wall;
};

static inline struct str lease_election(const struct table_entry *lease)
{
    return (struct str){lease->names, lease->election_bytes};
}

static inline struct str lease_leader(const struct table_entry *lease)
{
    return (struct str){lease->names + lease->election_bytes, lease->leader_bytes};
}

static inline struct str lease_kind(const struct table_entry *lease)
{
    return (struct str){lease->kind->name, lease->kind->name_bytes};
}

static inline struct str lease_metadata(const struct table_entry *lease)
{
    return lease->extras != NULL ? buf_str(&lease->extras->metadata) : STR("");
}

static inline struct stored_lease lease_to_stored(const struct table_entry *lease)
{
    return (struct stored_lease){
        .kind = lease_kind(lease),
        .election = lease_election(lease),
        .leader = lease_leader(lease),
        .token = lease->token,
        .term_ms = lease->persisted_term_ms,
        .elected_at = lease->elected_at,
    };
}

/* --- list.c --- */

void lease_table_list(const struct lease_table *table, struct mono now, struct election_request *request);

/* --- attachments.c --- */

/* Replaces the metadata of an entry that is not on the vacant list. An empty text deletes it. */
void attachments_set_metadata(struct lease_table *table, struct table_entry *lease, struct str text);

/* Sets the position of the checkpoint writes under the entry's lease. Each lease starts and ends with 0. */
void attachments_set_position(struct lease_table *table, struct table_entry *lease, uint64_t position);

enum err attachments_set_checkpoint(struct lease_table *table, struct table_entry *lease,
                                    struct election_request *request);

/* --- index.c --- */

/* Returns the election's entry, whether active or vacant, or NULL if there is none. */
struct table_entry *index_find(const struct lease_table *table, struct str kind, struct str election);

/*
 * Adds an entry for a new election, with `leader` as its leader's name. The entry is detached: the caller
 * must either activate it or put it on the vacant list.
 */
struct table_entry *index_add(struct lease_table *table, struct str kind, struct str election,
                              struct str leader);

/*
 * Changes the leader's name in an entry that is detached (neither active nor on the vacant list). The entry
 * may be reallocated, so the caller must use the returned pointer.
 */
struct table_entry *index_set_leader(struct lease_table *table, struct table_entry *lease, struct str leader);

/*
 * index_activate() marks an entry as having a leader, adds it to its kind's tree and starts its expiry timer.
 * The entry must not be on the vacant list. index_deactivate() reverses these steps.
 */
void index_activate(struct lease_table *table, struct table_entry *lease);
void index_deactivate(struct lease_table *table, struct table_entry *lease);

/* Reports the kind's number of active leases to the count_changed hook. */
void index_report_count(struct lease_table *table, struct table_kind *kind);

/*
 * index_add_vacant() puts an inactive entry on the list of vacant elections. If the list then exceeds its
 * limits, the oldest entries are freed, possibly including `lease` itself. index_remove_vacant() takes an
 * entry off the list without freeing it.
 */
void index_add_vacant(struct lease_table *table, struct table_entry *lease);
void index_remove_vacant(struct lease_table *table, struct table_entry *lease);

/* Removes an entry from the table and frees it. It must be neither active nor on the vacant list. */
void index_remove(struct lease_table *table, struct table_entry *lease);

struct table_kind *index_find_kind(const struct lease_table *table, struct str kind);

/* Visits the active leases whose election name sorts after `after`, in order, until `visit` returns false. */
void index_walk(const struct table_kind *kind, struct str after,
                bool (*visit)(struct table_entry *lease, void *arg), void *arg);

/* --- history.c --- */

struct table_extras *extras_get(struct table_entry *lease);
void extras_free(struct table_extras *extras);
size_t extras_bytes(const struct table_extras *extras); /* Returns the memory used, or 0 for NULL. */

/*
 * Adds the current lease's `elected` event to the history, if it is not stored there yet. Call this before
 * adding any later event.
 */
void extras_store_grant(struct table_entry *lease);

/*
 * Removes a candidate from the election's history and returns its priority. Returns PRIORITY_DEFAULT if the
 * history does not contain the candidate.
 */
int32_t extras_take_candidate(struct table_entry *lease, struct str name, struct mono now);

/* Fills in the candidates and events of an OP_INFO result. */
void extras_list_history(const struct table_entry *lease, struct mono now, struct election_request *request);
