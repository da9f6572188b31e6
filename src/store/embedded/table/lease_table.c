/*
 * The election rules. core/DESIGN.md specifies them, and defines the invariants that are cited here by
 * number.
 *
 * Each operation has one decide_*() function, which performs all checks before its first change, so a
 * rejected request changes nothing (E8). Every lease starts in begin_lease(). Every lease ends in
 * end_lease(), unless transfer_lease() replaces it in a handover.
 */
#include "store/embedded/table/lease_table.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "core/lease.h"
#include "store/embedded/table/internal.h"

#define US_PER_MS 1000

/* The state of one request while it is being decided. */
struct table_decision {
    struct lease_table *table;
    struct decision_time now;
    struct election_request *request;
    struct lease_table_outcome *outcome;
    struct table_entry *lease; /* NULL if the table has no entry for the election */
};

struct lease_table *lease_table_new(const struct lease_table_options *options)
{
    struct lease_table *table = mem_zalloc(sizeof *table);
    map_init(&table->leases);
    map_init(&table->kinds);
    wheel_init(&table->wheel, options->now);
    checkpoints_init(&table->checkpoints, options->seed);
    table->checkpoints.budget = options->checkpoint_budget;
    checkpoints_init(&table->kept_options, options->seed);
    table->seed = options->seed;
    table->vacant_kept = options->vacant_kept;
    table->vacant_bytes_max = options->vacant_bytes > 0 ? options->vacant_bytes : SIZE_MAX;
    table->hooks = options->hooks;
    assert(options->first_token < HLC_LIMIT); /* tokens stay below 2^53 (T5) */
    table->hlc.last = options->first_token;
    return table;
}

/*
 * Frees an entry without unlinking it from the indexes. Unlinking a million leases would delay shutdown by
 * seconds.
 */
static void free_lease(struct map_node *node, void *arg)
{
    struct table_entry *lease = CONTAINER_OF(node, struct table_entry, node);
    extras_free(lease->extras);
    mem_free(lease);
}

static void free_kind(struct map_node *node, void *arg)
{
    mem_free(CONTAINER_OF(node, struct table_kind, node));
}

void lease_table_free(struct lease_table *table)
{
    if (table == NULL) {
        return;
    }
    for (uint64_t cursor = 0; (cursor = map_scan(&table->leases, cursor, free_lease, NULL)) != 0;) {
    }
    for (uint64_t cursor = 0; (cursor = map_scan(&table->kinds, cursor, free_kind, NULL)) != 0;) {
    }
    map_fini(&table->leases);
    map_fini(&table->kinds);
    checkpoints_fini(&table->checkpoints);
    checkpoints_fini(&table->kept_options);
    mem_free(table);
}

/* --- describing a lease to hooks and in results --- */

static struct election_options options_of(const struct table_entry *lease)
{
    return lease->extras != NULL ? lease->extras->options : (struct election_options){0};
}

static struct lease_version version_of(const struct table_entry *lease)
{
    return (struct lease_version){.at = (uint64_t)lease->renewed.us, .by = 1 + (uint64_t)lease->renewals};
}

static struct election_lease describe_lease(const struct table_entry *lease)
{
    return (struct election_lease){
        .options = options_of(lease),
        .metadata = lease_metadata(lease),
        .leader = lease_leader(lease),
        .token = lease->token,
        .version = version_of(lease),
        .expires = lease->expires,
        .term_ms = lease->term_ms,
        .elected_at = lease->elected_at,
        .renewed_at = lease->renewed_at,
    };
}

static void report_put(struct lease_table *table, const struct table_entry *lease)
{
    if (table->hooks.put_lease != NULL) {
        struct stored_lease record = lease_to_stored(lease);
        table->hooks.put_lease(table->hooks.arg, &record);
    }
}

static void report_delete(struct lease_table *table, const struct table_entry *lease, bool awaited)
{
    if (table->hooks.delete_lease != NULL) {
        table->hooks.delete_lease(table->hooks.arg, lease_kind(lease), lease_election(lease), awaited);
    }
}

/* Passes the election's options and lock delay to the put_options hook. lease->extras must not be NULL. */
static void report_options(struct lease_table *table, const struct table_entry *lease)
{
    if (table->hooks.put_options != NULL) {
        struct stored_election_options stored = {
            .kind = lease_kind(lease),
            .election = lease_election(lease),
            .leader = lease_leader(lease),
            .options = lease->extras->options,
            .locked_until = lease->extras->locked_until,
            .is_kept = lease->extras->keeps_options,
        };
        table->hooks.put_options(table->hooks.arg, &stored);
    }
}

static void report_event(struct lease_table *table, const struct table_entry *lease,
                         enum election_action action, struct wall at, struct str previous)
{
    if (table->hooks.event == NULL) {
        return;
    }
    struct election_event event = {
        .at = at,
        .action = action,
        .kind = lease_kind(lease),
        .election = lease_election(lease),
        .leader = lease_leader(lease),
        .previous = previous,
        .token = lease->token,
        .metadata = lease_metadata(lease),
    };
    table->hooks.event(table->hooks.arg, &event);
}

/* --- starting and ending leases --- */

static bool is_active(const struct table_entry *lease)
{
    return lease != NULL && lease->active;
}

static bool is_held_by(const struct table_entry *lease, struct str name)
{
    return is_active(lease) && str_eq(lease_leader(lease), name);
}

/* Adds the outgoing leader to the recent candidates, unless its last renewal is too old. */
static void record_former_leader(struct table_entry *lease, struct mono now)
{
    if (mono_sub(now, lease->renewed) < HISTORY_CANDIDATE_KEPT_US) {
        election_history_put(&extras_get(lease)->history, lease_leader(lease), lease->priority,
                             lease->renewed, lease->renewed_at, now);
    }
}

/*
 * Ends a lease and emits its event. Every lease ends here, except in a handover (E2). The caller must then
 * either start a new lease in the entry or put the entry on the vacant list.
 */
static void end_lease(struct lease_table *table, struct table_entry *lease, struct mono now, struct wall at,
                      enum election_action action)
{
    assert(lease->active);
    extras_store_grant(lease);
    struct election_event event = {
        .at = at, .action = action, .leader = lease_leader(lease), .token = lease->token};
    election_history_add_event(&extras_get(lease)->history, &event);
    lease->extras->locked_until = (struct mono){0};
    attachments_set_metadata(table, lease, STR(""));
    attachments_set_position(table, lease, 0);
    record_former_leader(lease, now);
    index_deactivate(table, lease);
    report_event(table, lease, action, at, (struct str){NULL, 0});
}

/*
 * Makes an election vacant after end_lease(). Returns its entry, or NULL if the table keeps no vacant
 * elections and has freed it.
 */
static struct table_entry *vacate_election(struct lease_table *table, struct table_entry *lease, bool awaited)
{
    report_delete(table, lease, awaited);
    index_report_count(table, lease->kind);
    index_add_vacant(table, lease);
    return table->vacant_kept > 0 ? lease : NULL;
}

static struct table_entry *expire_lease(struct lease_table *table, struct table_entry *lease,
                                        struct decision_time now)
{
    assert(!mono_before(now.mono, lease->expires)); /* a lease never ends before its expiry (L5) */
    struct wall at = {now.wall.us - mono_sub(now.mono, lease->expires)};
    end_lease(table, lease, now.mono, at, ACTION_EXPIRED);
    if (lease->extras->options.lock_delay_ms > 0) {
        lease->extras->locked_until = mono_add_ms(lease->expires, lease->extras->options.lock_delay_ms);
        report_options(table, lease);
    }
    return vacate_election(table, lease, false);
}

static void reject(struct election_request *request, const char *reason)
{
    request->err = EA_UNAVAILABLE;
    request->reason = str_of(reason);
}

/* Returns true if the store can write. Otherwise rejects the request. */
static bool require_writable(const struct table_decision *d)
{
    if (d->table->frozen_reason != NULL) {
        reject(d->request, d->table->frozen_reason);
        return false;
    }
    return true;
}

/*
 * Issues the fencing token for a new lease. Returns 0 and rejects the request if the store cannot write or
 * the tokens are exhausted (T5). Call it before changing anything.
 */
static uint64_t next_token(const struct table_decision *d)
{
    if (!require_writable(d)) {
        return 0;
    }
    uint64_t last = d->table->hlc.last;
    uint64_t token = hlc_next(&d->table->hlc, d->now.wall);
    if (token == 0) {
        reject(d->request, "the range of fencing tokens is exhausted");
        return 0;
    }
    assert(token > last && token < HLC_LIMIT);           /* tokens increase and stay in range (T1, T5) */
    assert(d->lease == NULL || token > d->lease->token); /* no token is reused (T1, T2) */
    return token;
}

/*
 * Starts a lease for the request's candidate. If d->lease is not NULL, the caller must already have
 * deactivated that entry or removed it from the vacant list.
 */
static struct table_entry *begin_lease(struct table_decision *d, uint64_t token, struct mono expires,
                                       int32_t persisted_term_ms)
{
    const struct election_request *request = d->request;
    struct lease_table *table = d->table;
    struct table_entry *lease = d->lease != NULL
                                    ? index_set_leader(table, d->lease, request->candidate)
                                    : index_add(table, request->kind, request->election, request->candidate);
    assert(mono_before(d->now.mono, expires));
    lease->token = token;
    lease->write_sequence = 0;
    lease->renewals = 0;
    lease->expires = expires;
    lease->term_ms = request->term_ms;
    lease->persisted_term_ms = persisted_term_ms;
    lease->renewed = d->now.mono;
    lease->renewed_at = d->now.wall;
    lease->elected_at = d->now.wall;
    index_activate(table, lease);
    d->lease = lease;
    d->outcome->changed = true;
    report_put(table, lease);
    attachments_set_metadata(table, lease, request->metadata);
    attachments_set_position(table, lease, 0);
    return lease;
}

/* Sets the election's options, unless it already has some. The first campaign that specifies options wins. */
static void set_initial_options(struct lease_table *table, struct table_entry *lease,
                                const struct election_options *options)
{
    if (election_options_are_set(options) &&
        !(lease->extras != NULL && election_options_are_set(&lease->extras->options))) {
        extras_get(lease)->options = *options;
        report_options(table, lease);
    }
}

/* Ends the lock delay, because the election has a leader again. */
static void clear_lock_delay(struct lease_table *table, struct table_entry *lease)
{
    if (lease->extras != NULL && lease->extras->locked_until.us != 0) {
        lease->extras->locked_until = (struct mono){0};
        report_options(table, lease);
    }
}

/*
 * Grants a new lease and emits `elected`. If d->lease is not NULL, the caller must already have deactivated
 * that entry or removed it from the vacant list.
 */
static void grant(struct table_decision *d, uint64_t token, int32_t priority)
{
    const struct election_request *request = d->request;
    char name[UINT8_MAX];
    struct str previous = {name, 0};
    assert(request != NULL);
    if (d->lease != NULL) {
        previous.n = d->lease->leader_bytes;
        memcpy(name, lease_leader(d->lease).p, previous.n);
    }
    struct mono expires = lease_expiry(d->now.mono, request->term_ms, d->now.mono);
    struct table_entry *lease = begin_lease(d, token, expires, request->term_ms);
    lease->grant_is_implicit = true;
    lease->priority = priority;
    clear_lock_delay(d->table, lease);
    set_initial_options(d->table, lease, &request->options);
    index_report_count(d->table, lease->kind);
    report_event(d->table, lease, ACTION_ELECTED, d->now.wall, previous);
    d->request->lease = describe_lease(lease);
}

/*
 * Grants a lease in a vacant or unknown election. If `priority` is NULL, the candidate's last known priority
 * is used. Returns false if the request was rejected.
 */
static bool grant_vacant(struct table_decision *d, const int32_t *priority)
{
    uint64_t token = next_token(d);
    if (token == 0) {
        return false;
    }
    int32_t known_priority = PRIORITY_DEFAULT;
    if (d->lease != NULL) {
        index_remove_vacant(d->table, d->lease);
        known_priority = extras_take_candidate(d->lease, d->request->candidate, d->now.mono);
    }
    grant(d, token, priority != NULL ? *priority : known_priority);
    return true;
}

/*
 * Restarts the term of the current lease. The token does not change (T3), and no event is emitted. Returns
 * false if the request was rejected.
 */
static bool renew(struct table_decision *d)
{
    struct table_entry *lease = d->lease;
    int32_t term_ms = d->request->term_ms;
    if (term_ms > lease->persisted_term_ms && !require_writable(d)) {
        return false;
    }
    struct lease_version replaced = version_of(lease);
    lease->term_ms = term_ms;
    /* a renewal never shortens the lease (L3) */
    lease->expires = lease_expiry(d->now.mono, term_ms, lease->expires);
    lease->renewals = (lease->renewals + 1) & 0x3f;
    lease->renewed = d->now.mono;
    lease->renewed_at = d->now.wall;
    if (term_ms > lease->persisted_term_ms) {
        /* persist the longer term, because a restart restores the lease for that long (S3) */
        lease->persisted_term_ms = term_ms;
        d->outcome->changed = true;
        report_put(d->table, lease);
    }
    /*
     * If the store cannot write, skip the new metadata but still renew, so that the leader does not lose its
     * lease.
     */
    struct str metadata = d->request->metadata;
    if (metadata.n > 0 && d->table->frozen_reason == NULL && !str_eq(metadata, lease_metadata(lease))) {
        attachments_set_metadata(d->table, lease, metadata);
    }
    d->request->lease = describe_lease(lease);
    d->request->lease.replaced = replaced;
    return true;
}

/* --- operations --- */

/*
 * Returns true if the lock delay keeps this candidate from being elected. The last leader and the target of a
 * handover are exempt (E10).
 */
static bool is_lock_delayed(const struct table_decision *d)
{
    const struct table_entry *lease = d->lease;
    return lease != NULL && lease->extras != NULL && mono_before(d->now.mono, lease->extras->locked_until) &&
           !d->request->by_handover && !str_eq(lease_leader(lease), d->request->candidate);
}

static void decide_campaign(struct table_decision *d)
{
    struct election_request *request = d->request;
    struct table_entry *lease = d->lease;
    request->renewed = false;
    if (!is_active(lease) && is_lock_delayed(d)) {
        request->lease =
            (struct election_lease){.expires = lease->extras->locked_until, .options = options_of(lease)};
        election_request_block(request, BLOCK_LOCK_DELAY, lease->extras->locked_until);
        return;
    }
    if (!is_active(lease)) {
        request->elected = grant_vacant(d, &request->priority);
        return;
    }
    set_initial_options(d->table, lease, &request->options);
    if (!is_held_by(lease, request->candidate)) {
        election_history_put(&extras_get(lease)->history, request->candidate, request->priority, d->now.mono,
                             d->now.wall, d->now.mono);
        request->lease = describe_lease(lease);
        return;
    }
    if (lease->token > request->past) {
        request->elected = renew(d);
        request->renewed = request->elected;
        if (request->elected) {
            lease->priority = request->priority;
        }
        return;
    }
    /*
     * The candidate has sent a resignation for its current lease (request->past), but the lease is still
     * active. That resignation can still arrive. Grant a new lease with a new token, which the late
     * resignation cannot end (T4).
     */
    uint64_t token = next_token(d);
    if (token == 0) {
        return;
    }
    end_lease(d->table, lease, d->now.mono, d->now.wall, ACTION_RESIGNED);
    (void)extras_take_candidate(lease, request->candidate, d->now.mono);
    grant(d, token, request->priority);
    request->elected = true;
}

/* Fails the request unless its candidate holds the lease. */
static bool require_leader(struct table_decision *d)
{
    struct election_request *request = d->request;
    if (!is_active(d->lease)) {
        request->err = EA_NOT_FOUND; /* a renewal never revives a lease (E4) */
    } else if (!is_held_by(d->lease, request->candidate) ||
               (request->token != 0 && request->token != d->lease->token)) {
        request->err = EA_HELD;
        request->lease = describe_lease(d->lease);
    }
    return request->err == EA_OK;
}

static void decide_renew(struct table_decision *d)
{
    if (require_leader(d)) {
        (void)renew(d);
    }
}

static void decide_resign(struct table_decision *d)
{
    struct election_request *request = d->request;
    if (!is_held_by(d->lease, request->candidate) ||
        (request->token != 0 && request->token != d->lease->token) ||
        (request->version.by != 0 && !lease_version_equal(request->version, version_of(d->lease)))) {
        request->err = EA_NOT_FOUND; /* a delayed resignation must not end a newer lease (E5) */
        return;
    }
    if (!require_writable(d)) {
        return;
    }
    end_lease(d->table, d->lease, d->now.mono, d->now.wall, ACTION_RESIGNED);
    d->outcome->changed = true;
    d->lease = vacate_election(d->table, d->lease, true);
}

/*
 * Replaces the current lease with one for the request's candidate in a single step, so that no other
 * candidate can win in between (E6). The new lease lasts at least as long as the old one, whose leader may
 * still be acting (E7).
 */
static void transfer_lease(struct table_decision *d, uint64_t token)
{
    struct election_request *request = d->request;
    struct lease_table *table = d->table;
    struct table_entry *lease = d->lease;
    int64_t left_ms = (mono_sub(lease->expires, d->now.mono) + US_PER_MS - 1) / US_PER_MS;
    int32_t persisted_term_ms = left_ms > request->term_ms ? (int32_t)left_ms : request->term_ms;
    struct mono expires = lease_expiry(d->now.mono, request->term_ms, lease->expires);
    char name[UINT8_MAX];
    struct str previous = {name, lease->leader_bytes};
    memcpy(name, lease_leader(lease).p, previous.n);

    extras_store_grant(lease);
    if (!str_eq(previous, request->candidate)) {
        record_former_leader(lease, d->now.mono);
        lease->priority = extras_take_candidate(lease, request->candidate, d->now.mono);
    }
    index_deactivate(table, lease);
    lease = begin_lease(d, token, expires, persisted_term_ms);
    struct election_event event = {.at = d->now.wall,
                                   .action = ACTION_HANDED_OVER,
                                   .leader = lease_leader(lease),
                                   .previous = previous,
                                   .token = token};
    election_history_add_event(&extras_get(lease)->history, &event);
    report_event(table, lease, ACTION_HANDED_OVER, d->now.wall, previous);
    request->lease = describe_lease(lease);
}

static void decide_handover(struct table_decision *d)
{
    struct election_request *request = d->request;
    bool active = is_active(d->lease);
    if ((request->from.n > 0 && !is_held_by(d->lease, request->from)) ||
        (request->token != 0 && !(active && d->lease->token == request->token)) ||
        (request->version.by != 0 &&
         !(active && lease_version_equal(request->version, version_of(d->lease))))) {
        request->err = EA_HELD;
        if (active) {
            request->lease = describe_lease(d->lease);
        }
        return;
    }
    if (!active) {
        (void)grant_vacant(d, NULL);
        return;
    }
    uint64_t token = next_token(d);
    if (token != 0) {
        transfer_lease(d, token);
    }
}

static void decide_get(struct table_decision *d)
{
    if (is_active(d->lease)) {
        d->request->lease = describe_lease(d->lease);
    } else {
        d->request->err = EA_NOT_FOUND;
    }
}

static void decide_info(struct table_decision *d)
{
    if (d->lease == NULL) {
        d->request->err = EA_NOT_FOUND;
        return;
    }
    if (d->lease->active) {
        d->request->lease = describe_lease(d->lease);
    } else if (d->lease->extras != NULL && mono_before(d->now.mono, d->lease->extras->locked_until)) {
        election_request_block(d->request, BLOCK_LOCK_DELAY, d->lease->extras->locked_until);
    }
    d->request->info.options = options_of(d->lease);
    extras_list_history(d->lease, d->now.mono, d->request);
}

/* Adds an election that has no leader. The caller must put it on the vacant list. */
static struct table_entry *add_leaderless(struct lease_table *table, struct str kind, struct str election,
                                          struct str last_leader)
{
    struct table_entry *lease = index_add(table, kind, election, last_leader);
    if (table->hlc.last == 0) {
        table->hlc.last = 1;
    }
    /*
     * The election may have existed before it was evicted. The table's last token is at least as great as any
     * token that the election had then.
     */
    lease->token = table->hlc.last;
    return lease;
}

static void decide_set_options(struct table_decision *d)
{
    const struct election_request *request = d->request;
    if (!require_writable(d)) {
        return;
    }
    if (d->lease == NULL) {
        d->lease = add_leaderless(d->table, request->kind, request->election, STR(""));
    } else if (!d->lease->active) {
        index_remove_vacant(d->table, d->lease);
    }
    struct table_extras *extras = extras_get(d->lease);
    if (mono_before(d->now.mono, extras->locked_until)) {
        extras->locked_until =
            mono_add_ms(extras->locked_until, request->options.lock_delay_ms - extras->options.lock_delay_ms);
    }
    extras->options = request->options;
    extras->keeps_options = election_options_are_set(&request->options);
    checkpoints_put_options(&d->table->kept_options, request->kind, request->election, &request->options);
    d->outcome->changed = true;
    report_options(d->table, d->lease);
    if (!d->lease->active) {
        index_add_vacant(d->table, d->lease);
    }
    /*
     * Clearing d->lease makes outcome->write_sequence NULL. The caller then does not treat this write as a
     * change of the lease, so renewals do not wait for the write to reach the disk.
     */
    d->lease = NULL;
}

static void decide_set_checkpoint(struct table_decision *d)
{
    if (require_leader(d) && require_writable(d)) {
        d->request->err = attachments_set_checkpoint(d->table, d->lease, d->request);
        d->outcome->changed = d->request->err == EA_OK;
    }
    /*
     * Clear d->lease for the same reason as in decide_set_options(): renewals must not wait for this write.
     */
    d->lease = NULL;
}

static void decide_get_checkpoint(struct table_decision *d)
{
    d->request->err = checkpoints_get(&d->table->checkpoints, d->request);
}

void lease_table_decide(struct lease_table *table, struct mono now, struct wall wall,
                        struct election_request *request, struct lease_table_outcome *outcome)
{
    static void (*const operations[OP_COUNT])(struct table_decision *d) = {
        [OP_CAMPAIGN] = decide_campaign,
        [OP_RENEW] = decide_renew,
        [OP_RESIGN] = decide_resign,
        [OP_HANDOVER] = decide_handover,
        [OP_GET] = decide_get,
        [OP_INFO] = decide_info,
        [OP_SET_OPTIONS] = decide_set_options,
        [OP_SET_CHECKPOINT] = decide_set_checkpoint,
        [OP_GET_CHECKPOINT] = decide_get_checkpoint,
    };
    *outcome = (struct lease_table_outcome){.changed = false};
    election_request_clear(request, EA_OK, (struct str){NULL, 0});
    if (election_op_is_paged(request->op)) {
        lease_table_list(table, now, request);
        return;
    }
    struct table_decision d = {
        .table = table,
        .now = {now, wall},
        .request = request,
        .outcome = outcome,
        .lease = index_find(table, request->kind, request->election),
    };
    if (is_active(d.lease) && !mono_before(now, d.lease->expires)) {
        /* the lease has expired, but its timer has not fired yet (L5) */
        d.lease = expire_lease(table, d.lease, d.now);
    }
    operations[request->op](&d);
    outcome->write_sequence = is_active(d.lease) ? &d.lease->write_sequence : NULL;
}

/* --- operations without a request --- */

void lease_table_freeze(struct lease_table *table, const char *reason)
{
    table->frozen_reason = reason;
}

bool lease_table_roll_back(struct lease_table *table, struct mono now, struct wall wall, struct str kind,
                           struct str election, uint64_t token)
{
    struct table_entry *lease = index_find(table, kind, election);
    if (!is_active(lease) || lease->token != token) {
        return false;
    }
    end_lease(table, lease, now, wall, ACTION_STEPPED_DOWN);
    (void)vacate_election(table, lease, false);
    return true;
}

bool lease_table_expire(struct lease_table *table, struct mono now, struct wall wall, size_t limit)
{
    for (; limit > 0; limit--) {
        struct wheel_entry *entry = wheel_pop(&table->wheel, now);
        if (entry == NULL) {
            break;
        }
        struct table_entry *lease = CONTAINER_OF(entry, struct table_entry, timer);
        if (mono_before(now, lease->expires)) {
            /* The lease was renewed after the timer was set. */
            wheel_start(&table->wheel, &lease->timer, lease->expires);
        } else {
            (void)expire_lease(table, lease, (struct decision_time){now, wall});
        }
    }
    return !mono_before(now, wheel_next(&table->wheel));
}

struct mono lease_table_next_expiry(const struct lease_table *table)
{
    return wheel_next(&table->wheel);
}

bool lease_table_restore(struct lease_table *table, struct mono now, const struct stored_lease *record)
{
    if (index_find(table, record->kind, record->election) != NULL) {
        return false;
    }
    bool observed = hlc_observe(&table->hlc, record->token);
    /* The token is valid, and later tokens will exceed it (T5, S4). */
    assert(observed && record->token > 0 && record->term_ms > 0);
    (void)observed;
    struct table_entry *lease = index_add(table, record->kind, record->election, record->leader);
    lease->token = record->token;
    /* Renewals are not persisted, so the lease gets its full term again (S3). */
    lease->expires = lease_expiry(now, record->term_ms, now);
    lease->term_ms = record->term_ms;
    lease->persisted_term_ms = record->term_ms;
    lease->priority = PRIORITY_DEFAULT;
    lease->renewed = now;
    lease->renewed_at = record->elected_at;
    lease->elected_at = record->elected_at;
    index_activate(table, lease);
    index_report_count(table, lease->kind);
    return true;
}

void lease_table_restore_options(struct lease_table *table, const struct stored_election_options *stored)
{
    struct table_entry *lease = index_find(table, stored->kind, stored->election);
    assert(election_options_are_set(&stored->options));
    if (stored->is_kept) {
        checkpoints_put_options(&table->kept_options, stored->kind, stored->election, &stored->options);
    }
    if (is_active(lease)) {
        extras_get(lease)->options = stored->options;
        lease->extras->keeps_options = stored->is_kept;
    } else if (lease == NULL) {
        /*
         * The stored name of the last leader is written when a lock delay starts, but not at every leader
         * change. Restore the name only together with a lock delay, because otherwise it may be outdated.
         */
        bool is_delayed = stored->locked_until.us != 0;
        lease = add_leaderless(table, stored->kind, stored->election, is_delayed ? stored->leader : STR(""));
        extras_get(lease)->options = stored->options;
        lease->extras->keeps_options = stored->is_kept;
        lease->extras->locked_until = stored->locked_until;
        index_add_vacant(table, lease);
    }
}

uint64_t lease_table_last_token(const struct lease_table *table)
{
    return table->hlc.last;
}
