/*
 * An election as this process knows it: the last record seen, the lease deadline on the local clock, and the events that follow
 * from one version of the record to the next (DESIGN.md, R1 to R3). Pure logic.
 *
 * A record that is deleted or rolled back takes nothing from its leader. The view keeps the lease until it expires, and a renewal
 * writes it again.
 */
#pragma once

#include "store/record/history.h"
#include "store/record/record.h"

/* A period in which the back end has lost no write. */
struct cas_epoch {
    bool follows_loss; /* false for a new store and for a back end without epochs */
    struct mono began;
    int64_t holdoff_ms; /* the minimum hold-off */
};

struct cas_view {
    struct election_id id;
    const struct cas_format *format;
    struct cas_epoch epoch;
    struct cas_record record;
    char deleted_uid[CAS_VERSION_BYTES]; /* uid of the record that was deleted last */
    struct mono written;                 /* the record was not written later than this */
    int32_t longest_ms;                  /* of the last leases, including those that a failover has lost */
    uint64_t confirmed_token; /* of the last grant or renewal that was acknowledged to this process */
    struct mono confirmed_until;
    struct mono updated; /* when it was heard last what the record is, or that there is none */
    int64_t token_max;   /* ever seen here */

    bool has_leader;
    /* Its holder has it as long as it exists (an elector's strategy `owner`): not ours to change. */
    bool is_permanent;
    bool is_managed;     /* an agent began this tenure */
    bool confirmed_here; /* we wrote the record last */
    char leader[NAME_BYTES_MAX];
    size_t leader_bytes;
    uint64_t token;
    struct mono expires;
    int32_t term_ms;
    struct wall elected_at;
    struct wall renewed_at;
    struct mono seen; /* when its leader was last heard of */
    int32_t priority;
    struct election_options options;
    struct mono
        expired_at; /* not led: when the last lease expired, which starts the lock delay; 0: it did not expire */

    struct cas_history history;
    void (*on_event)(void *arg, const struct election_event *event);
    void (*on_lagged)(void *arg, const struct cas_view *view); /* see store_options.on_lagged */
    void *arg;
};

/* Of an election whose record has not been seen; names are copied. */
void view_init(struct cas_view *view, const struct election_id *id, const struct cas_format *format);
void view_fini(struct cas_view *view);

static inline struct str view_kind(const struct cas_view *view)
{
    return str_from(view->id.kind, view->id.kind_bytes);
}

static inline struct str view_election(const struct cas_view *view)
{
    return str_from(view->id.election, view->id.election_bytes);
}

static inline struct str view_leader(const struct cas_view *view)
{
    return str_from(view->leader, view->leader_bytes);
}

static inline bool view_exists(const struct cas_view *view)
{
    return view->record.version[0] != '\0';
}

static inline bool view_has_active_lease(const struct cas_view *view, struct mono now)
{
    return view->has_leader && (view->is_permanent || mono_before(now, view->expires));
}

/* Until when nobody but the last leader, which is over, is to be elected. */
struct mono view_lock_delay_end(const struct cas_view *view);

/*
 * The record was seen so. `is_initial_load`: it was there before we were, so what it shows is no event. Old news (an older
 * version, or an object that was deleted) are ignored.
 */
void view_update(struct cas_view *view, const struct cas_record *record, bool is_initial_load,
                 struct mono now, struct wall wall);

/*
 * As view_update(), of what was asked for at `call_order`: if nothing was heard since, it is true whatever its version says. True if
 * it is older than what was known: the back end was restored from a backup. That takes nothing from a leader; it goes on from there.
 */
bool view_update_from_response(struct cas_view *view, const struct cas_record *record, struct mono sent,
                               struct mono now, struct wall wall);

/* There is no record any more; uid NULL: whichever it was. */
void view_record_deleted(struct cas_view *view, const char *uid, struct mono now, struct wall wall);

/* From now on the record counts as inherited, and its lease expires with the hold-off. */
void view_begin_epoch(struct cas_view *view, struct cas_epoch epoch);

/* The end of the hold-off for a request with this term; far in the past if the epoch has none. */
struct mono view_holdoff_end(const struct cas_view *view, int32_t term_ms);

/* Ends a tenure whose time is over: the caller has made sure that the record is still the same. */
void view_expire(struct cas_view *view, struct mono now, struct wall wall);

/* Who leads, for an answer; all zero if nobody does. Slices point into the view. */
struct election_lease view_lease(const struct cas_view *view, struct mono now);
