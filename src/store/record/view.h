/*
 * A view is one election as this process knows it: the last record seen, and the lease's expiry on the local
 * clock. The view derives events by comparing successive versions of the record (DESIGN.md, R1 to R3).
 *
 * Deleting or rolling back a record does not end its lease. The view keeps the lease until it expires, and a
 * renewal writes it again.
 *
 * The functions perform no I/O. The caller owns the view and uses it on one thread.
 */
#pragma once

#include "core/history.h"
#include "store/record/record.h"

/*
 * An epoch is a period during which the back end keeps every write. A new epoch begins whenever writes may
 * have been lost.
 */
struct cas_epoch {
    /*
     * True if the epoch began with a possible loss of writes, such as a failover. Always false for a new
     * store, and for a back end that does not detect such losses.
     */
    bool follows_loss;
    struct mono began;
    int64_t holdoff_ms; /* the minimum length of the hold-off */
};

struct cas_view {
    struct election_id id;
    const struct cas_format *format;
    struct cas_epoch epoch;
    struct cas_record record;
    /* The uid of the most recently deleted record. Updates with this uid arrived late and are ignored. */
    char deleted_uid[CAS_VERSION_BYTES];
    char deleted_version[CAS_VERSION_BYTES]; /* the last known version of that record */
    struct mono written; /* an upper bound on when the record was written, on the local clock */
    /* the longest term of the recent leases, including those whose writes were lost in a failover */
    int32_t longest_ms;
    int32_t used_longest_ms; /* longest_ms before the lease became unused (H6) */
    /* the latest deadline of any lease from an earlier epoch; the hold-off lasts at least until then (H5) */
    struct mono inherited_until;
    /*
     * These two fields describe the last grant or renewal that this process wrote: its fencing token, and the
     * time at which its term ends.
     */
    uint64_t confirmed_token;
    struct mono confirmed_until;
    struct mono updated; /* when the back end last reported the record or its absence */
    int64_t token_max;   /* the greatest token that this process has seen */

    bool has_leader;
    /*
     * True if the lease has no expiry and lasts as long as its record exists, as with the elector's
     * --strategy=owner. Requests never renew, resign or hand over such a lease.
     */
    bool is_permanent;
    bool is_managed;     /* true if Election Agent granted the lease, and false if another program wrote it */
    bool confirmed_here; /* the record's last write was a grant or renewal by this process */
    char leader[NAME_BYTES_MAX];
    size_t leader_bytes;
    uint64_t token;
    struct mono expires;
    int32_t term_ms;
    struct wall elected_at;
    struct wall renewed_at;
    struct mono seen; /* when the leader last renewed, as far as this process knows */
    int32_t priority;
    struct election_options options;
    /*
     * When the last lease expired, which is the start of the lock delay. 0 if the election has a leader, or
     * if the last lease ended without expiring.
     */
    struct mono expired_at;

    struct election_history history;
    void (*on_event)(void *arg, const struct election_event *event);
    /* called when observers have missed events and must read the election again */
    void (*on_lagged)(void *arg, const struct cas_view *view);
    void *arg;
};

/* Initializes the view of an election whose record has not been seen yet. The names are copied. */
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

/*
 * Returns when the lock delay ends, or 0 if no lock delay applies. The delay starts when the lease expires.
 * During the delay, only the last leader can be elected.
 */
struct mono view_lock_delay_end(const struct cas_view *view);

/*
 * Updates the view with a version of the record, and emits the resulting events. During the initial load, the
 * leader that the record shows is not reported as an event. A record that is older than the view's, or
 * already deleted, is ignored.
 */
void view_update(struct cas_view *view, const struct cas_record *record, bool is_initial_load,
                 struct mono now, struct wall wall);

/*
 * Like view_update(), for a record that a back-end call returned. `sent` is when the call began.
 *
 * Returns true if the back end was rolled back, for example restored from a backup. A rollback is detected
 * when the call returns an older record than the view already had at `sent`. The view then accepts the older
 * record, but keeps its lease if that is still active.
 */
bool view_update_from_response(struct cas_view *view, const struct cas_record *record, struct mono sent,
                               struct mono now, struct wall wall);

/* Updates the view after the record with this uid was deleted. A NULL uid matches any record. */
void view_record_deleted(struct cas_view *view, const char *uid, struct mono now, struct wall wall);

/*
 * Sets the view's epoch, and marks the cached record as possibly stale (`inherited`). If epoch.follows_loss
 * is set, the cached lease will expire when the hold-off ends.
 */
void view_begin_epoch(struct cas_view *view, struct cas_epoch epoch);

/*
 * Returns when the hold-off ends for a request with this term. Returns a time far in the past if the back end
 * has lost no writes (epoch.follows_loss is false) and no lease was inherited.
 */
struct mono view_holdoff_end(const struct cas_view *view, int32_t term_ms);

/*
 * Ends the lease and emits `expired`, if the lease's expiry has passed. The caller must have checked with the
 * back end that the lease was not renewed.
 */
void view_expire(struct cas_view *view, struct mono now, struct wall wall);

/* Returns the active lease, or a zeroed one if there is none. The strings point into the view. */
struct election_lease view_lease(const struct cas_view *view, struct mono now);
