#include "store/record/rules.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "core/lease.h"
#include "store/record/holdoff.h"

#define US_PER_MS 1000

struct question {
    const struct view *view;
    struct election_request *request;
    struct mono now;
    struct wall wall;
    struct plan *plan;
    bool led;
};

/* --- answers --- */

static bool answer(const struct question *q, enum err err)
{
    q->request->err = err;
    return true;
}

/* With who leads. */
static bool answer_tenure(const struct question *q, enum err err)
{
    q->request->lease = view_tenure(q->view, q->now);
    return answer(q, err);
}

static bool leads(const struct question *q, struct str name)
{
    return q->led && str_eq(view_leader(q->view), name);
}

/* --- plans --- */

/* `renewed` changes with every renewal: see hold(). */
static struct lease_version version_of(struct wall renewed)
{
    return (struct lease_version){.at = (uint64_t)renewed.us, .by = 1};
}

static int64_t next_token(const struct question *q)
{
    int64_t least = q->view->format->token_floor(q->wall, view_exists(q->view));
    return least > q->view->token_max ? least : q->view->token_max + 1;
}

static int64_t round_up_ms(const struct view *view, int64_t us)
{
    int64_t unit_us = (int64_t)view->format->granularity_ms * US_PER_MS;
    return (us + unit_us - 1) / unit_us * view->format->granularity_ms;
}

/* Fills in how long it is held: `not_before` is what somebody was promised already (L3, E7). */
static void hold(const struct question *q, struct mono not_before)
{
    struct plan *plan = q->plan;
    const struct election_options *kept = &q->view->options;
    plan->options = election_options_are_set(kept) ? *kept : q->request->options;
    plan->term_ms = (int32_t)round_up_ms(q->view, (int64_t)q->request->term_ms * US_PER_MS);
    plan->metadata = q->request->metadata;
    plan->decided = q->now;
    plan->expires = lease_expiry(q->now, plan->term_ms, not_before);
    plan->duration_ms = round_up_ms(q->view, mono_sub(plan->expires, q->now));
    /* Others take an unchanged record for one that was not renewed, whatever our wall clock does. */
    plan->renewed.us = q->wall.us + (q->wall.us == q->view->record.renewed.us ? 1 : 0);
    memcpy(plan->holder, q->request->candidate.p, q->request->candidate.n);
    plan->holder[q->request->candidate.n] = '\0';
}

static bool grant(const struct question *q, enum election_action action, struct mono not_before)
{
    int64_t token = next_token(q);
    if (token > q->view->format->token_max) { /* T5 */
        q->request->reason = STR("fencing tokens of this election are exhausted; use another election name");
        return answer(q, EA_UNAVAILABLE);
    }
    *q->plan = (struct plan){.kind = PLAN_GRANT, .action = action, .token = token, .acquired = q->wall};
    hold(q, not_before);
    return false;
}

static bool renew(const struct question *q)
{
    *q->plan = (struct plan){
        .kind = PLAN_RENEW, .token = (int64_t)q->view->token, .acquired = q->view->elected_at}; /* T3 */
    q->plan->replaced = version_of(q->view->renewed_at);
    hold(q, q->view->expires);
    return false;
}

void plan_end(const struct view *view, enum election_action action, struct wall wall, struct plan *plan)
{
    *plan = (struct plan){
        .kind = PLAN_END,
        .action = action,
        .token = (int64_t)view->token,
        .duration_ms = view->record.duration_ms,
        .acquired = view->elected_at,
        .renewed = wall,
        .options = view->options,
    };
}

/* A write that leaves the lease as the view shows it, also if the record was deleted or rolled back. */
static void keep_lease(const struct question *q, enum plan_kind kind, struct election_options options)
{
    const struct view *view = q->view;
    const struct cas_record *record = &view->record;
    struct plan *plan = q->plan;
    *plan = (struct plan){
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
    if (q->led && (record->token != (int64_t)view->token || record->holder[0] == '\0')) {
        memcpy(plan->holder, view->leader, view->leader_bytes);
        plan->holder[view->leader_bytes] = '\0';
        plan->action = ACTION_ELECTED;
        plan->token = (int64_t)view->token;
        plan->duration_ms = round_up_ms(view, mono_sub(view->expires, q->now));
    } else if (!q->led && record->holder[0] != '\0' && record->last != ACTION_COUNT) {
        plan->holder[0] = '\0'; /* a process that starts later would take the lease for a running one */
        plan->action = ACTION_EXPIRED;
        plan->renewed = q->wall;
    } else if (!q->led && !view_exists(view)) {
        plan->token = next_token(q) - 1;
    }
}

void plan_write_back(const struct view *view, struct mono now, struct wall wall, struct plan *plan)
{
    keep_lease(&(struct question){view, NULL, now, wall, plan, true}, PLAN_NOTE, view->options);
    plan->duration_ms = round_up_ms(view, mono_sub(view->expires, now));
}

/* Who loses names options, and the election has none. Leases that others hold are not touched for it. */
static bool note(const struct question *q)
{
    const struct view *view = q->view;
    if (!election_options_are_set(&q->request->options) || election_options_are_set(&view->options) ||
        !view->ours || view->forever || !view_exists(view)) {
        return false;
    }
    keep_lease(q, PLAN_NOTE, q->request->options);
    return true;
}

/* --- operations --- */

/* Nobody leads, and the work of the last leader may not have ended yet (E10). */
static bool is_locked(const struct question *q)
{
    /* If the record has a higher token, this process missed the last lease and does not know its leader. */
    bool was_last_leader = (int64_t)q->view->token >= q->view->record.token &&
                           str_eq(view_leader(q->view), q->request->candidate);
    return !q->led && mono_before(q->now, view_locked(q->view)) && !q->request->named && !was_last_leader;
}

static bool campaign(const struct question *q)
{
    if (is_locked(q)) {
        q->request->lease =
            (struct election_lease){.expires = view_locked(q->view), .options = q->view->options};
        election_request_block(q->request, BLOCK_LOCK_DELAY, view_locked(q->view));
        return answer(q, EA_OK);
    }
    q->request->elected = leads(q, q->request->candidate) && !q->view->forever;
    if (q->led && !q->request->elected) {
        (void)answer_tenure(q, EA_OK);
        return !note(q);
    }
    if (q->led && q->view->token > q->request->past) { /* T4; a token of 0 is nobody's (T5) */
        return renew(q);
    }
    return grant(q, ACTION_ELECTED, q->now);
}

static bool is_that_tenure(const struct question *q, struct str leader)
{
    uint64_t token = q->request->token;
    return leads(q, leader) && !q->view->forever && (token == 0 || token == q->view->token);
}

static bool extend(const struct question *q)
{
    if (!q->led) {
        return answer(q, EA_NOT_FOUND); /* E4 */
    }
    return is_that_tenure(q, q->request->candidate) ? renew(q) : answer_tenure(q, EA_HELD);
}

/* Since the version that is named. */
static bool was_promised(const struct question *q)
{
    return q->request->version.by != 0 &&
           !lease_version_is(q->request->version, version_of(q->view->renewed_at));
}

static bool resign(const struct question *q)
{
    if (!is_that_tenure(q, q->request->candidate) || was_promised(q)) {
        return answer(q, EA_NOT_FOUND); /* E5 */
    }
    plan_end(q->view, ACTION_RESIGNED, q->wall, q->plan);
    return false;
}

static bool handover(const struct question *q)
{
    const struct election_request *request = q->request;
    bool from_fails = request->from.n > 0 && !leads(q, request->from);
    bool token_fails = request->token != 0 && !(q->led && request->token == q->view->token);
    bool version_fails = request->version.by != 0 && (!q->led || was_promised(q));
    if (from_fails || token_fails || version_fails || (q->led && q->view->forever)) {
        return answer_tenure(q, EA_HELD); /* E6 */
    }
    return q->led ? grant(q, ACTION_HANDED_OVER, q->view->expires) : grant(q, ACTION_ELECTED, q->now);
}

static bool look(const struct question *q)
{
    return answer_tenure(q, q->led ? EA_OK : EA_NOT_FOUND);
}

static bool set_options(const struct question *q)
{
    keep_lease(q, PLAN_SET, q->request->options);
    return false;
}

static bool set_checkpoint(const struct question *q)
{
    if (!is_that_tenure(q, q->request->candidate)) {
        return answer_tenure(q, q->led ? EA_HELD : EA_NOT_FOUND);
    }
    keep_lease(q, PLAN_SET, q->view->options);
    q->plan->checkpoint = q->request->checkpoint;
    return false;
}

static bool get_checkpoint(const struct question *q)
{
    if (q->view->record.checkpoint.n == 0 || !(q->led || view_exists(q->view))) {
        return answer(q, EA_NOT_FOUND);
    }
    q->request->info.checkpoint = q->view->record.checkpoint;
    return answer(q, EA_OK);
}

bool rules_decide(const struct view *view, struct election_request *request, struct mono now,
                  struct wall wall, struct plan *plan)
{
    static bool (*const operations[OP_COUNT])(const struct question *q) = {
        [OP_CAMPAIGN] = campaign,
        [OP_RENEW] = extend,
        [OP_RESIGN] = resign,
        [OP_HANDOVER] = handover,
        [OP_GET] = look,
        [OP_INFO] = look,
        [OP_SET_OPTIONS] = set_options,
        [OP_SET_CHECKPOINT] = set_checkpoint,
        [OP_GET_CHECKPOINT] = get_checkpoint,
    };
    struct question q = {view, request, now, wall, plan, view_is_led(view, now)};
    assert(operations[request->op] != NULL);
    election_request_clear(request, EA_OK, STR(""));
    if (view->record.invalid != NULL) {
        request->reason = str_of(view->record.invalid);
        return answer(&q, EA_UNAVAILABLE);
    }
    struct mono until = holdoff_until(view, request, now);
    if (mono_before(now, until)) {
        election_request_block(request, BLOCK_HOLD_OFF, until);
        request->reason =
            arena_format(request->arena,
                         "election is in its hold-off: the database may have lost leases in a crash, "
                         "failover or restore; retry in %" PRId64 " ms",
                         round_up_ms(view, mono_sub(until, now)));
        return answer(&q, EA_UNAVAILABLE);
    }
    return operations[request->op](&q);
}

/* --- what becomes of a plan --- */

static bool confirms_lease(const struct plan *plan)
{
    return plan->kind == PLAN_GRANT || plan->kind == PLAN_RENEW;
}

static void add_change(struct cas_record *record, struct cas_change change)
{
    if (record->n_recent == CAS_CHANGES_KEPT) {
        memmove(&record->recent[0], &record->recent[1], --record->n_recent * sizeof change);
    }
    record->recent[record->n_recent++] = change;
    record->changes++;
}

static void add_term(struct cas_record *record, const struct plan *plan, const struct view *view)
{
    int64_t ms = plan->term_ms;
    if (plan->kind == PLAN_GRANT) {
        memmove(&record->terms_ms[1], &record->terms_ms[0],
                (CAS_TERMS_KEPT - 1) * sizeof record->terms_ms[0]);
        record->terms_ms[0] = 0;
        ms = plan->duration_ms < INT32_MAX ? plan->duration_ms
                                           : INT32_MAX; /* a handover includes the old lease */
    } else if (view->longest_ms > cas_record_longest_ms(record) && view->longest_ms > ms) {
        ms = view->longest_ms; /* the record was rolled back */
    }
    record->terms_ms[0] = ms > record->terms_ms[0] ? (int32_t)ms : record->terms_ms[0];
}

void plan_write(const struct plan *plan, const struct view *view, struct cas_record *record)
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
    next.settled = plan->kind == PLAN_GRANT || (old->settled && !old->inherited);
    next.nonce = plan->nonce;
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
    if (plan->checkpoint.n > 0) {
        next.checkpoint = plan->checkpoint;
    }
    if (changed && next.last != ACTION_COUNT) {
        add_change(&next, (struct cas_change){next.last, plan->token, str_of(plan->holder), plan->renewed});
    }
    *record = (struct cas_record){.owned = NULL};
    cas_record_copy(record, &next);
}

bool plan_is_there(const struct plan *plan, const struct cas_record *record)
{
    return strcmp(plan->holder, record->holder) == 0 && plan->token == record->token &&
           plan->acquired.us == record->acquired.us && plan->renewed.us == record->renewed.us &&
           (record->nonce == 0 || record->nonce == plan->nonce);
}

void plan_done(const struct plan *plan, struct view *view)
{
    if (plan->holder[0] == '\0' || !plan_is_there(plan, &view->record)) {
        return; /* or the view has seen what came after already */
    }
    view->mine = confirms_lease(plan);
    view->expires = plan->expires; /* a note prolongs nothing */
    view->term_ms = plan->term_ms;
    view->seen = plan->decided;
    if (confirms_lease(plan)) {
        view->confirmed_token = (uint64_t)plan->token;
        view->confirmed_until = mono_add_ms(plan->decided, plan->term_ms);
    }
}

void plan_answer(const struct plan *plan, struct election_request *request)
{
    request->err = EA_OK;
    request->reason = str_from(NULL, 0);
    request->elected = request->op == OP_CAMPAIGN;
    request->renewed = plan->kind == PLAN_RENEW;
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
