#include "store/record/rules.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "core/lease.h"
#include "core/message_texts.h"
#include "core/peer_message.h"
#include "core/write_order.h"
#include "store/record/holdoff.h"

#define US_PER_MS 1000

struct cas_decision {
    const struct cas_view *view;
    struct election_request *request;
    struct mono now;
    struct wall wall;
    struct cas_plan *plan;
    bool has_leader;
};

/* --- results --- */

static bool finish(const struct cas_decision *d, enum err err)
{
    d->request->err = err;
    return true;
}

static bool finish_with_lease(const struct cas_decision *d, enum err err)
{
    d->request->lease = view_lease(d->view, d->now);
    return finish(d, err);
}

static bool is_held_by(const struct cas_decision *d, struct str name)
{
    return d->has_leader && str_eq(view_leader(d->view), name);
}

/* --- plans --- */

/*
 * Returns the ID of one grant or renewal (its "version"), which is the time of that write. plan_duration()
 * ensures that this time changes with every renewal.
 */
static struct lease_version version_of(struct wall renewed)
{
    return (struct lease_version){.at = (uint64_t)renewed.us, .by = 1};
}

static int64_t next_token(const struct cas_decision *d)
{
    int64_t lower_bound = d->view->format->token_floor(d->wall, view_exists(d->view));
    return lower_bound > d->view->token_max ? lower_bound : d->view->token_max + 1;
}

static int64_t round_up_ms(const struct cas_view *view, int64_t us)
{
    int64_t unit_us = (int64_t)view->format->granularity_ms * US_PER_MS;
    return (us + unit_us - 1) / unit_us * view->format->granularity_ms;
}

/*
 * Fills in the plan's holder, options and duration. For a renewal or handover, `not_before` is the expiry of
 * the current lease. The planned lease lasts at least that long, because the leader may be relying on that
 * expiry (L3, E7).
 */
static void plan_duration(const struct cas_decision *d, struct mono not_before)
{
    struct cas_plan *plan = d->plan;
    const struct election_options *current = &d->view->options;
    plan->options = election_options_are_set(current) ? *current : d->request->options;
    plan->term_ms = (int32_t)round_up_ms(d->view, (int64_t)d->request->term_ms * US_PER_MS);
    plan->on_behalf = d->request->on_behalf;
    plan->metadata = d->request->metadata;
    plan->decided = d->now;
    plan->expires = lease_expiry(d->now, plan->term_ms, not_before);
    plan->duration_ms = round_up_ms(d->view, mono_sub(plan->expires, d->now));
    /*
     * Other processes detect a renewal by a change of the `renewed` timestamp. Add 1 us if the wall clock
     * still shows the stored value.
     */
    plan->renewed.us = d->wall.us + (d->wall.us == d->view->record.renewed.us ? 1 : 0);
    memcpy(plan->holder, d->request->candidate.p, d->request->candidate.n);
    plan->holder[d->request->candidate.n] = '\0';
}

static bool plan_grant(const struct cas_decision *d, enum election_action action, struct mono not_before)
{
    int64_t token = next_token(d);
    if (token > d->view->format->token_max) { /* the format cannot hold a greater token (T5) */
        d->request->reason = STR("fencing tokens of this election are exhausted; use another election name");
        return finish(d, EA_UNAVAILABLE);
    }
    *d->plan = (struct cas_plan){.kind = PLAN_GRANT, .action = action, .token = token, .acquired = d->wall};
    plan_duration(d, not_before);
    return false;
}

static bool plan_renewal(const struct cas_decision *d)
{
    *d->plan = (struct cas_plan){/* a renewal keeps the token (T3) */
                                 .kind = PLAN_RENEW,
                                 .token = (int64_t)d->view->token,
                                 .acquired = d->view->elected_at};
    d->plan->replaced = version_of(d->view->renewed_at);
    d->plan->shows_use = !d->request->on_behalf;
    plan_duration(d, d->view->expires);
    return false;
}

void plan_end(const struct cas_view *view, enum election_action action, struct wall wall,
              struct cas_plan *plan)
{
    *plan = (struct cas_plan){
        .kind = PLAN_END,
        .action = action,
        .token = (int64_t)view->token,
        .duration_ms = view->record.duration_ms,
        .acquired = view->elected_at,
        .renewed = wall,
        .options = view->options,
    };
}

/*
 * Plans a write that changes neither the leader nor the expiry. The lease is taken from the view, so it is
 * preserved even if the stored record has been deleted or rolled back.
 */
static void plan_unchanged_lease(const struct cas_decision *d, enum plan_kind kind,
                                 struct election_options options)
{
    const struct cas_view *view = d->view;
    const struct cas_record *record = &view->record;
    struct cas_plan *plan = d->plan;
    *plan = (struct cas_plan){
        .kind = kind,
        .action = record->last,
        .token = record->token,
        .duration_ms = record->duration_ms,
        .acquired = record->acquired,
        .renewed = record->renewed,
        .options = options,
        .decided = view->seen,
        .expires = view->expires,
        .term_ms = view->term_ms,
    };
    memcpy(plan->holder, record->holder, sizeof plan->holder);
    if (d->has_leader && (record->token != (int64_t)view->token || record->holder[0] == '\0')) {
        memcpy(plan->holder, view->leader, view->leader_bytes);
        plan->holder[view->leader_bytes] = '\0';
        plan->action = ACTION_ELECTED;
        plan->token = (int64_t)view->token;
        plan->duration_ms = round_up_ms(view, mono_sub(view->expires, d->now));
    } else if (!d->has_leader && record->holder[0] != '\0' && record->last != ACTION_COUNT) {
        /*
         * Remove the expired lease from the record. Otherwise a process that starts later would treat the
         * lease as active.
         */
        plan->holder[0] = '\0';
        plan->action = ACTION_EXPIRED;
        plan->renewed = d->wall;
    } else if (!d->has_leader && !view_exists(view)) {
        plan->token = next_token(d) - 1;
    }
}

void plan_write_back(const struct cas_view *view, struct mono now, struct wall wall, struct cas_plan *plan)
{
    plan_unchanged_lease(&(struct cas_decision){view, NULL, now, wall, plan, true}, PLAN_SIDE_WRITE,
                         view->options);
    plan->duration_ms = round_up_ms(view, mono_sub(view->expires, now));
}

/*
 * Plans a write that stores the options of a campaign that lost. Returns false if no write is needed, for
 * example because the election already has options. Also returns false if another program manages the lease.
 */
static bool plan_initial_options(const struct cas_decision *d)
{
    const struct cas_view *view = d->view;
    if (!election_options_are_set(&d->request->options) || election_options_are_set(&view->options) ||
        !view->is_managed || view->is_permanent || !view_exists(view)) {
        return false;
    }
    plan_unchanged_lease(d, PLAN_SIDE_WRITE, d->request->options);
    return true;
}

/* --- operations --- */

/*
 * Returns true if the lock delay keeps this candidate from being elected. The last leader and the target of a
 * handover are exempt (E10).
 */
static bool is_lock_delayed(const struct cas_decision *d)
{
    /*
     * The view's leader is the last leader only if the view's token is current. A higher token in the record
     * means that this process missed a later lease.
     */
    bool was_last_leader = (int64_t)d->view->token >= d->view->record.token &&
                           str_eq(view_leader(d->view), d->request->candidate);
    return !d->has_leader && mono_before(d->now, view_lock_delay_end(d->view)) && !d->request->by_handover &&
           !was_last_leader;
}

static bool decide_campaign(const struct cas_decision *d)
{
    if (is_lock_delayed(d)) {
        d->request->lease =
            (struct election_lease){.expires = view_lock_delay_end(d->view), .options = d->view->options};
        election_request_block(d->request, BLOCK_LOCK_DELAY, view_lock_delay_end(d->view));
        return finish(d, EA_OK);
    }
    d->request->elected = is_held_by(d, d->request->candidate) && !d->view->is_permanent;
    if (d->has_leader && !d->request->elected) {
        (void)finish_with_lease(d, EA_OK);
        return !plan_initial_options(d);
    }
    /*
     * If the candidate already leads, the campaign renews its lease. In two cases the candidate gets a new
     * lease instead:
     *  - The candidate has already resigned the stored lease (request->past, T4).
     *  - The stored token is 0, which is invalid (T5).
     */
    if (d->has_leader && d->view->token > d->request->past) {
        return plan_renewal(d);
    }
    return plan_grant(d, ACTION_ELECTED, d->now);
}

static bool matches_lease(const struct cas_decision *d, struct str leader)
{
    uint64_t token = d->request->token;
    return is_held_by(d, leader) && !d->view->is_permanent && (token == 0 || token == d->view->token);
}

static bool decide_renew(const struct cas_decision *d)
{
    if (!d->has_leader) {
        return finish(d, EA_NOT_FOUND); /* a renewal never revives a lease (E4) */
    }
    return matches_lease(d, d->request->candidate) ? plan_renewal(d) : finish_with_lease(d, EA_HELD);
}

/*
 * A request can specify the exact grant or renewal that it applies to, in request->version. Returns true if
 * the request does so and the lease has since been renewed or replaced.
 */
static bool is_version_outdated(const struct cas_decision *d)
{
    return d->request->version.by != 0 &&
           !lease_version_equal(d->request->version, version_of(d->view->renewed_at));
}

static bool decide_resign(const struct cas_decision *d)
{
    if (!matches_lease(d, d->request->candidate) || is_version_outdated(d)) {
        return finish(d, EA_NOT_FOUND); /* a delayed resignation must not end a newer lease (E5) */
    }
    plan_end(d->view, ACTION_RESIGNED, d->wall, d->plan);
    d->plan->shows_use = d->request->token != 0; /* an operator who resumes specifies only the name */
    return false;
}

static bool decide_handover(const struct cas_decision *d)
{
    const struct election_request *request = d->request;
    bool from_fails = request->from.n > 0 && !is_held_by(d, request->from);
    bool token_fails = request->token != 0 && !(d->has_leader && request->token == d->view->token);
    bool version_fails = request->version.by != 0 && (!d->has_leader || is_version_outdated(d));
    if (from_fails || token_fails || version_fails || (d->has_leader && d->view->is_permanent)) {
        return finish_with_lease(d, EA_HELD); /* a delayed handover must not replace a newer leader (E6) */
    }
    return d->has_leader ? plan_grant(d, ACTION_HANDED_OVER, d->view->expires)
                         : plan_grant(d, ACTION_ELECTED, d->now);
}

static bool decide_get(const struct cas_decision *d)
{
    return finish_with_lease(d, d->has_leader ? EA_OK : EA_NOT_FOUND);
}

static bool decide_set_options(const struct cas_decision *d)
{
    plan_unchanged_lease(d, PLAN_SET, d->request->options);
    d->plan->sets_options = true;
    return false;
}

static bool decide_set_checkpoint(const struct cas_decision *d)
{
    if (!matches_lease(d, d->request->candidate)) {
        return finish_with_lease(d, d->has_leader ? EA_HELD : EA_NOT_FOUND);
    }
    plan_unchanged_lease(d, PLAN_SET, d->view->options);
    uint64_t position = d->view->record.token == d->plan->token ? d->view->record.position : 0;
    d->plan->is_overtaken = write_order_is_overtaken(position, d->request->sequence);
    if (d->plan->is_overtaken) {
        return false; /* The view can be stale, so a write must confirm the lease and the later value. */
    }
    d->plan->sets_checkpoint = true;
    d->plan->position = write_order_advance(position, d->request->sequence);
    d->plan->checkpoint = d->request->checkpoint;
    d->plan->shows_use = d->request->checkpoint.n > 0; /* an operator deletes, and a leader writes */
    return false;
}

static bool decide_get_checkpoint(const struct cas_decision *d)
{
    if (d->view->record.checkpoint.n == 0 || !(d->has_leader || view_exists(d->view))) {
        return finish(d, EA_NOT_FOUND);
    }
    d->request->info.checkpoint = d->view->record.checkpoint;
    return finish(d, EA_OK);
}

bool rules_decide(const struct cas_view *view, struct election_request *request, struct mono now,
                  struct wall wall, struct cas_plan *plan)
{
    static bool (*const operations[OP_COUNT])(const struct cas_decision *d) = {
        [OP_CAMPAIGN] = decide_campaign,
        [OP_RENEW] = decide_renew,
        [OP_RESIGN] = decide_resign,
        [OP_HANDOVER] = decide_handover,
        [OP_GET] = decide_get,
        [OP_INFO] = decide_get,
        [OP_SET_OPTIONS] = decide_set_options,
        [OP_SET_CHECKPOINT] = decide_set_checkpoint,
        [OP_GET_CHECKPOINT] = decide_get_checkpoint,
    };
    struct cas_decision d = {view, request, now, wall, plan, view_has_active_lease(view, now)};
    assert(operations[request->op] != NULL);
    election_request_clear(request, EA_OK, STR(""));
    if (view->record.invalid != NULL) {
        request->reason = str_of(view->record.invalid);
        return finish(&d, EA_UNAVAILABLE);
    }
    struct mono until = holdoff_until(view, request, now);
    if (mono_before(now, until)) {
        election_request_block(request, BLOCK_HOLD_OFF, until);
        request->reason = arena_format(request->arena,
                                       "election is in its " HOLD_OFF_TEXT
                                       ": the database may have lost leases in a crash, "
                                       "failover or restore; retry in %" PRId64 " ms",
                                       round_up_ms(view, mono_sub(until, now)));
        return finish(&d, EA_UNAVAILABLE);
    }
    return operations[request->op](&d);
}

bool rules_allow_retry(const struct unknown_write *write, const struct cas_record *record,
                       const struct election_request *request, const struct cas_plan *plan)
{
    if (!write->exists || request->err == EA_UNAVAILABLE || strcmp(write->version, record->version) == 0) {
        return true;
    }
    if (write->kind == PLAN_GRANT) {
        /* With the same token, a campaign either renews its own grant or has lost to another one. */
        bool keeps_lease = request->op == OP_CAMPAIGN && record->holder[0] != '\0' &&
                           (plan == NULL || plan->kind != PLAN_GRANT);
        return record->token < write->token || (record->token == write->token && keeps_lease);
    }
    if (write->kind == PLAN_END) {
        return plan != NULL && plan->token == write->token;
    }
    return request->op != OP_SET_CHECKPOINT ||
           (plan != NULL && (plan->is_overtaken || str_eq(record->checkpoint, plan->checkpoint)));
}

/* --- applying a plan --- */

static bool confirms_lease(const struct cas_plan *plan)
{
    return plan->kind == PLAN_GRANT || plan->kind == PLAN_RENEW;
}

static void add_change(struct cas_record *record, struct cas_change change)
{
    if (record->n_recent == CAS_CHANGES_KEPT) {
        bool is_step_down = str_eq(record->recent[2].holder, STR(STEP_DOWN_NAME));
        record->stepped_down = is_step_down ? record->recent[0].holder : STR("");
        memmove(&record->recent[0], &record->recent[1], --record->n_recent * sizeof change);
    }
    record->recent[record->n_recent++] = change;
    record->changes++;
}

/* Called when an unused lease ends. */
static void remove_unused_term(struct cas_record *record)
{
    record->terms_ms[0] = record->used_term_ms;
    if (record->used_term_ms == 0) {
        memmove(&record->terms_ms[0], &record->terms_ms[1],
                (CAS_TERMS_KEPT - 1) * sizeof record->terms_ms[0]);
        record->terms_ms[CAS_TERMS_KEPT - 1] = 0;
    }
    record->is_unused = false;
}

/* Updates the terms that determine the length of a hold-off. `record` starts as a copy of the view's. */
static void add_term(struct cas_record *record, const struct cas_plan *plan, const struct cas_view *view)
{
    bool is_grant = plan->kind == PLAN_GRANT;
    bool is_vacant = plan->holder[0] == '\0';
    int64_t ms = is_vacant ? 0 : plan->term_ms;
    /* A lost write may have been the holder's first renewal (H6). */
    bool is_complete = view_exists(view) && !view->record.inherited;
    /* A drained leader has a term of its own. Its last checkpoint and its resignation do not use the drain's. */
    bool is_used = plan->shows_use && (record->used_term_ms == 0 || plan->kind == PLAN_RENEW);
    record->is_unused = record->is_unused && is_complete && !is_used;
    if (is_grant && view->record.token == plan->token) {
        return; /* the write is repeated (R4), and one nonce must stand for one record (R11) */
    }
    bool ends_unused = record->is_unused && (is_grant || is_vacant);
    if (ends_unused) {
        remove_unused_term(record);
    }
    if (is_grant) {
        memmove(&record->terms_ms[1], &record->terms_ms[0],
                (CAS_TERMS_KEPT - 1) * sizeof record->terms_ms[0]);
        record->terms_ms[0] = 0;
        /*
         * Store the duration, not the term. After a handover the duration can be longer, because it includes
         * the time that the old lease had left. The rest of an unused lease is covered by H5 alone.
         */
        if (!ends_unused) {
            ms = plan->duration_ms < INT32_MAX ? plan->duration_ms : INT32_MAX;
        }
    } else if (!ends_unused && view->longest_ms > cas_record_longest_ms(record) && view->longest_ms > ms) {
        /* the back end lost the write that stored this longer term, so store it again */
        ms = view->longest_ms;
        is_complete = false;
    }
    if (plan->on_behalf && !record->is_unused && (is_grant || is_complete)) {
        record->is_unused = true;
        record->used_term_ms = record->terms_ms[0];
    }
    if (ms > record->terms_ms[0]) {
        record->terms_ms[0] = (int32_t)ms;
    }
}

void plan_build_record(const struct cas_plan *plan, const struct cas_view *view, struct cas_record *record)
{
    const struct cas_record *old = &view->record;
    struct cas_record next = *old;
    bool changed = old->token != plan->token || strcmp(old->holder, plan->holder) != 0;
    memcpy(next.holder, plan->holder, sizeof plan->holder);
    next.token = plan->token;
    next.duration_ms = plan->duration_ms;
    next.term_ms = plan->term_ms;
    add_term(&next, plan, view);
    next.acquired = plan->acquired;
    next.renewed = plan->renewed;
    next.options = plan->options;
    next.keeps_options =
        election_options_are_set(&plan->options) && (plan->sets_options || old->keeps_options);
    next.settled = plan->kind == PLAN_GRANT || (old->settled && !old->inherited);
    next.nonce = plan->nonce;
    next.renews = 0;
    next.inherited = false;
    next.age_us = 0;
    if (plan->kind != PLAN_RENEW) {
        next.last = plan->action;
    } else if (changed || !view_exists(view)) {
        next.last = ACTION_ELECTED;
    }
    if (plan->metadata.n > 0 || plan->kind == PLAN_GRANT || plan->holder[0] == '\0') {
        next.metadata = plan->metadata;
    }
    next.position = changed ? 0 : old->position;
    if (plan->sets_checkpoint) {
        next.checkpoint = plan->checkpoint;
        next.position = plan->position;
    }
    if (changed && next.last != ACTION_COUNT) {
        add_change(&next, (struct cas_change){next.last, plan->token, str_of(plan->holder), plan->renewed});
    }
    *record = (struct cas_record){.owned = NULL};
    cas_record_copy(record, &next);
}

bool plan_matches(const struct cas_plan *plan, const struct cas_record *record)
{
    return strcmp(plan->holder, record->holder) == 0 && plan->token == record->token &&
           plan->acquired.us == record->acquired.us && plan->renewed.us == record->renewed.us &&
           (record->nonce == 0 || record->nonce == plan->nonce);
}

void plan_apply(const struct cas_plan *plan, struct cas_view *view)
{
    if (plan->holder[0] == '\0' || !plan_matches(plan, &view->record)) {
        return; /* the write ended the lease, or the view has already seen a later write */
    }
    view->confirmed_here = confirms_lease(plan);
    view->expires = plan->expires; /* if the write kept the lease as is, this is the old expiry */
    view->term_ms = plan->term_ms;
    view->seen = plan->decided;
    if (confirms_lease(plan)) {
        view->confirmed_token = (uint64_t)plan->token;
        view->confirmed_until = mono_add_ms(plan->decided, plan->term_ms);
    }
}

void plan_fill_result(const struct cas_plan *plan, struct election_request *request)
{
    request->err = EA_OK;
    request->reason = str_from(NULL, 0);
    request->elected = request->op == OP_CAMPAIGN;
    request->renewed = plan->kind == PLAN_RENEW;
    request->is_overtaken = plan->is_overtaken;
    request->lease = (struct election_lease){.token = 0};
    request->info.options = plan->options;
    if (confirms_lease(plan)) {
        request->lease = (struct election_lease){
            .leader = request->candidate,
            .token = (uint64_t)plan->token,
            .version = version_of(plan->renewed),
            .replaced = plan->replaced,
            .expires = plan->expires,
            .term_ms = plan->term_ms,
            .elected_at = plan->acquired,
            .renewed_at = plan->renewed,
            .options = plan->options,
        };
    }
}
