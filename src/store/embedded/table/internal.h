/*
 * Inside the book: what its files share. Nobody else includes this.
 *
 *   lease_table.c             the rules
 *   index.c       where leases are: by (kind, name), in order of their names, by the time they end
 *   history.c      the history of an election
 *   candidates.c  who stood for it lately
 *   attachments.c leader metadata and checkpoints
 *   list.c        enumerating elections
 *   check.c       the structural invariants
 *
 * One allocation per election, names inside. What most elections never have (a history, losing candidates) is
 * a second one, the trail, made when first needed. An election without a leader whose history is kept is the
 * same object, in the map and on the list of vacant ones only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/hlc.h"
#include "base/map.h"
#include "base/wheel.h"
#include "core/checkpoints.h"
#include "core/names.h"
#include "store/embedded/table/lease_table.h"

#define HISTORY_CANDIDATES_MAX    64
#define HISTORY_CANDIDATE_KEPT_US INT64_C(60000000)

/* The path from the root of a kind's tree to a lease. The tree is balanced by seeded random numbers: with a
 * thousand million leases the chance of a path of this length is below 1e-30. */
#define TREE_DEPTH_MAX 256

struct table_kind {
    struct map_node node;     /* in book->kinds */
    struct table_entry *root; /* of the led elections, in byte order of their names */
    uint64_t n_active;
    uint64_t n_elections; /* led and vacant: the kind goes with the last one */
    void *slot;           /* the caller's, see book_hooks.count_changed */
    uint8_t name_bytes;
    char name[];
};

/* A candidate that is not the leader. */
struct recent_candidate {
    struct mono seen;
    struct wall seen_at;
    uint64_t order; /* of equal times the one seen later has the greater one */
    char *name;
    uint32_t hash;
    int32_t priority;
    uint8_t name_bytes;
};

/* What only some elections have. */
struct table_extras {
    struct buf events; /* encoded, oldest at `first` */
    size_t first;
    uint32_t n_events;
    uint32_t n_candidates;
    uint32_t candidates_cap;
    uint64_t order;
    struct recent_candidate *candidates;
    struct election_options options;
    struct buf metadata;      /* the current leader's */
    struct mono locked_until; /* until then only the last leader is elected */
};

struct table_entry {
    struct map_node node;     /* in book->leases */
    struct wheel_entry timer; /* fires at or before `expires`: an extension does not move it */
    struct table_kind *kind;
    struct table_extras *extras; /* NULL: none */
    uint64_t token;              /* vacant: of the last tenure */
    uint64_t write_sequence;     /* the caller's */
    struct mono expires;
    struct mono renewed; /* when its leader was last seen */
    struct wall renewed_at;
    struct wall elected_at;
    union {
        struct table_entry *left;  /* led: in kind->root */
        struct table_entry *newer; /* vacant: in book->n_vacant */
    };
    union {
        struct table_entry *right;
        struct table_entry *older;
    };
    int32_t term_ms;     /* of the last campaign or extension */
    int32_t recorded_ms; /* the longest promised to this tenure */
    int32_t priority;    /* of the leader */
    uint8_t election_bytes;
    uint8_t leader_bytes;
    uint8_t leader_cap;
    bool active : 1;
    bool
        grant_is_implicit : 1; /* the event that began this tenure is not in the trail: it follows from the fields */
    uint8_t renewals : 6; /* counted round, since several may come at one moment: see version_of() */
    char names[];         /* election, then leader (vacant: the last one) */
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
    size_t vacant_bytes;     /* of those on the list */
    size_t vacant_bytes_max; /* SIZE_MAX: no bound */
    struct table_entry *vacant_newest;
    struct table_entry *vacant_oldest;
    const char *frozen_reason; /* NULL: not */
    struct checkpoints checkpoints;
    struct lease_table_hooks hooks;
};

/* The moment of a decision. */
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
        .term_ms = lease->recorded_ms,
        .elected_at = lease->elected_at,
    };
}

/* --- list.c --- */

void lease_table_list(const struct lease_table *table, struct mono now, struct election_request *request);

/* --- attachments.c --- */

/* Replaces the metadata of a lease that is not on the vacant list. Empty deletes it. */
void attachments_set_metadata(struct lease_table *table, struct table_entry *lease, struct str text);

enum err attachments_set_checkpoint(struct lease_table *table, struct election_request *request,
                                    struct wall now);

/* --- index.c --- */

/* Led or vacant; NULL if nothing is known. */
struct table_entry *index_find(const struct lease_table *table, struct str kind, struct str election);

/* A new election, vacant and on no list yet; `leader` is written into it. */
struct table_entry *index_add(struct lease_table *table, struct str kind, struct str election,
                              struct str leader);

/* Writes another leader's name. The object may move: use what is returned. `lease` is neither led nor on the
 * list of vacant ones. */
struct table_entry *index_set_leader(struct lease_table *table, struct table_entry *lease, struct str leader);

/* Between led (in the order of names, on the wheel until `expires`) and neither. */
void index_activate(struct lease_table *table, struct table_entry *lease);
void index_deactivate(struct lease_table *table, struct table_entry *lease);

/* Calls the hook about a kind whose number of led elections has changed. */
void index_report_count(struct lease_table *table, struct table_kind *kind);

/* Between vacant (on the list) and neither; vacate() forgets the oldest beyond the bound, which may be
 * `lease` itself. */
void index_add_vacant(struct lease_table *table, struct table_entry *lease);
void index_remove_vacant(struct lease_table *table, struct table_entry *lease);

/* Forgets an election that is neither led nor on the list. */
void index_remove(struct lease_table *table, struct table_entry *lease);

struct table_kind *index_find_kind(const struct lease_table *table, struct str kind);

/* Visits led leases with names greater than `after` in order, until `visit` returns false. */
void index_walk(const struct table_kind *kind, struct str after,
                bool (*visit)(struct table_entry *lease, void *arg), void *arg);

/* --- history.c --- */

struct table_extras *extras_get(struct table_entry *lease);
void extras_free(struct table_extras *extras);
size_t extras_bytes(const struct table_extras *extras); /* the memory it takes; NULL: 0 */

/* Keeps an event, dropping the oldest beyond ELECTION_EVENTS_KEPT. */
void events_push(struct table_entry *lease, const struct election_event *event);

/* Makes the event that began the tenure part of the trail, before another one follows it. */
void events_store_grant(struct table_entry *lease);

void events_list(const struct table_entry *lease, struct arena *arena, struct election_info *info);

/* Walks the encoding and asserts that it is whole. */
void events_check(const struct table_extras *extras);

/* --- candidates.c --- */

/* A candidate that does not lead was seen. */
void candidates_see(struct lease_table *table, struct table_entry *lease, struct str name, int32_t priority,
                    struct mono seen, struct wall seen_at, struct mono now);

/* It leads now: takes it off the list. Its priority if it was remembered, else the default. */
int32_t candidates_take(struct lease_table *table, struct table_entry *lease, struct str name,
                        struct mono now);

void candidates_list(const struct table_entry *lease, struct mono now, struct arena *arena,
                     struct election_info *info);
