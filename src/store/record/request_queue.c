/*
 * One election. At most one call to the back end is under way for it:
 *
 *            ┌──────── a request, or an expiry, that needs a write ────────┐
 *            │                                                            ▼
 *   entry_work() ──── an answer that must be true now ──► LOOK ──► entry_work()
 *            │                                              ▲             ▲
 *            └────────────────► WRITE ──conflict, unknown───┘             │
 *                                 └───────────── written, refused ────────┘
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/record/holdoff.h"
#include "store/record/internal.h"

/* Time limit of calls that no request waits for, short because requests queue behind them; and the pause before the next
 * try. */
#define OWN_MS   1000
#define PAUSE_MS 1000

/* Others may be first a few times. Then it is tried less and less often, as whoever is in the way may be no better. */
#define CONFLICTS_AT_ONCE 3
#define CONFLICT_US       INT64_C(20000)

#define TURN_MS   INT64_C(400)
#define US_PER_MS INT64_C(1000)

static struct mono now_of(const struct entry *entry)
{
    return loop_now(entry->store->loop);
}

static struct wall wall_of(const struct entry *entry)
{
    return loop_wall(entry->store->loop);
}

/* --- the queue --- */

static void unqueue(struct job *job)
{
    struct entry *entry = job->entry;
    loop_timer_stop(entry->store->loop, &job->deadline);
    *job->link = job->next;
    if (job->next != NULL) {
        job->next->link = job->link;
    } else {
        entry->end = job->link;
    }
    job->link = NULL;
    if (entry->writer == job) {
        entry->writer = NULL;
    }
}

static void refuse(struct job *job, struct str reason)
{
    unqueue(job);
    cas_refuse(job, EA_UNAVAILABLE, reason);
}

static void cancel_call(struct entry *entry)
{
    if (entry->call != CALL_NONE) {
        entry->store->backend->cancel(entry->store, &entry->io);
        entry->call = CALL_NONE;
    }
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct job *job = CONTAINER_OF(timer, struct job, deadline);
    struct entry *entry = job->entry;
    const struct cas_backend *backend = entry->store->backend;
    if (entry->call == CALL_WRITE && entry->writer == job) {
        if (backend->enforces_deadlines) {
            return; /* the call has the same deadline, and knows more */
        }
        cancel_call(entry);
        entry->unsure = true;
    }
    bool contended = mono_before(now_of(entry), entry->backoff) || entry->conflicts > CONFLICTS_AT_ONCE;
    refuse(job, str_of(contended ? backend->contention_text : backend->timeout_text));
    entry_work(entry);
}

void entry_take(struct entry *entry, struct job *job)
{
    struct loop *loop = entry->store->loop;
    job->entry = entry;
    job->came = ++entry->store->order;
    job->next = NULL;
    job->link = entry->end;
    *entry->end = job;
    entry->end = &job->next;
    job->deadline.fire = on_deadline;
    if (job->request->deadline.us != MONO_NEVER.us) {
        loop_timer_start(loop, &job->deadline, job->request->deadline);
    }
    entry_work(entry);
}

/* --- asking the back end --- */

static void begin_call(struct entry *entry, enum entry_call what, const char *operation, struct mono deadline)
{
    assert(entry->call == CALL_NONE);
    entry->call = what;
    entry->sent = ++entry->store->order;
    entry->sent_at = now_of(entry);
    entry->operation = operation;
    entry->io = (struct cas_call){
        .key = entry->key,
        .id = &entry->view.id,
        .deadline = deadline,
        .urgent = entry->first != NULL && entry->first->request->op == OP_RENEW,
    };
}

static void look(struct entry *entry, struct mono deadline)
{
    begin_call(entry, CALL_LOOK, "get", deadline);
    entry->store->backend->read(entry->store, &entry->io);
}

static void write_plan(struct entry *entry, struct job *writer, struct mono deadline)
{
    struct cas_record record;
    begin_call(entry, CALL_WRITE, view_exists(&entry->view) ? "update" : "create", deadline);
    entry->writer = writer;
    entry->io.changes_leader = entry->plan.kind == PLAN_GRANT || entry->plan.kind == PLAN_END;
    if (entry->plan.nonce == 0) { /* a repeated write (R4) keeps it */
        entry->plan.nonce = (uint32_t)rng_next(loop_rng(entry->store->loop)) | 1;
    }
    plan_write(&entry->plan, &entry->view, &record);
    entry->store->backend->write(entry->store, &entry->io, &record);
    cas_record_fini(&record);
}

static void remove_record(struct entry *entry, struct mono deadline)
{
    begin_call(entry, CALL_REMOVE, "delete", deadline);
    entry->store->backend->remove(entry->store, &entry->io, entry->view.record.version);
}

/* --- answering --- */

/* The back end was asked after the request came; and an end of a tenure by time was seen after it. */
static bool is_fresh(const struct entry *entry, const struct job *job)
{
    bool over = entry->view.led && !view_is_led(&entry->view, now_of(entry));
    return entry->fresh > job->came && !(over && mono_before(entry->fresh_at, entry->view.expires));
}

/* What was decided without a write. */
static void answer(struct entry *entry, struct job *job)
{
    entry->conflicts = 0;
    struct election_request *request = job->request;
    bool held_off = request->blocked == BLOCK_HOLD_OFF;
    if (request->op == OP_CAMPAIGN && (request->err == EA_OK || held_off)) {
        cas_candidate_lost(entry, request);
    } else if (request->op == OP_INFO && (request->err != EA_UNAVAILABLE || held_off)) {
        cas_info_complete(entry, request);
    }
    unqueue(job);
    cas_answer(job);
}

/* The plan was carried out. */
static void succeed(struct entry *entry)
{
    struct job *job = entry->writer;
    plan_done(&entry->plan, &entry->view);
    entry->store->leased_until = mono_max(entry->store->leased_until, entry->view.confirmed_until);
    if (job == NULL || entry->plan.kind == PLAN_NOTE) {
        return; /* what lost is answered by what the record says now */
    }
    if (job->request->op == OP_CAMPAIGN && plan_is_there(&entry->plan, &entry->view.record)) {
        entry->view.priority = job->request->priority;
    }
    plan_answer(&entry->plan, job->request);
    unqueue(job);
    cas_answer(job);
}

/* --- what came of a call --- */

static void tell_trouble(struct entry *entry, const char *reason)
{
    struct cas_store *store = entry->store;
    if (strcmp(store->trouble, reason) != 0) {
        (void)snprintf(store->trouble, sizeof store->trouble, "%s", reason);
        log_warning(store->store.ops->name, "store request failed", LOG_TEXT("why", reason));
    }
    if (store->backend->on_failure != NULL) {
        store->backend->on_failure(store);
    }
}

static void see(struct entry *entry, const struct cas_record *record)
{
    entry->fresh = entry->sent;
    entry->fresh_at = entry->sent_at;
    entry->store->trouble[0] = '\0';
    if (record != NULL) {
        if (view_see_answer(&entry->view, record, entry->sent_at, now_of(entry), wall_of(entry))) {
            entry->store->backend->on_rollback(entry->store);
        }
    } else {
        view_see_gone(&entry->view, NULL, now_of(entry), wall_of(entry));
    }
}

/* Whether the write of unknown outcome was done shows in the record. */
static void resolve(struct entry *entry, const struct cas_record *record)
{
    const struct plan *plan = &entry->plan;
    entry->unsure = false;
    if (record == NULL || plan->kind == PLAN_SET || plan->kind == PLAN_NOTE || !plan_is_there(plan, record)) {
        entry->writer = NULL; /* decides again */
    } else if (entry->writer == NULL) {
        plan_done(plan, &entry->view);
        /* A handover stays: its old leader may still be acting (E7). */
        entry->undo = plan->kind == PLAN_GRANT && plan->action == ACTION_ELECTED;
    } else if (entry->store->backend->reads_are_durable) {
        succeed(entry);
    } else {
        write_plan(entry, entry->writer, entry->writer->request->deadline); /* R4 */
    }
}

static void rest_for_a_while(struct entry *entry, const struct cas_result *result)
{
    int64_t us =
        result->retry_after_us > PAUSE_MS * US_PER_MS ? result->retry_after_us : PAUSE_MS * US_PER_MS;
    entry->resume = mono_add_us(now_of(entry), us);
}

static void looked(struct entry *entry, const struct cas_result *result)
{
    if (result->outcome == CAS_DONE) {
        const struct cas_record *record = result->record;
        see(entry, record);
        entry->doubt = false;
        if (entry->unsure) {
            resolve(entry, record);
        }
        return;
    }
    tell_trouble(entry, result->reason);
    rest_for_a_while(entry, result);
    if (entry->first != NULL && !mono_before(entry->io.deadline, entry->first->request->deadline)) {
        refuse(entry->first, str_of(result->reason));
    }
    if (entry->unsure && !mono_before(now_of(entry), entry->plan.expires)) {
        entry->unsure = false; /* what may have been granted has ended by itself */
    }
}

static void wrote(struct entry *entry, const struct cas_result *result)
{
    if (result->outcome == CAS_DONE) {
        see(entry, result->record);
        entry->undo = false;
        entry->conflicts = 0;
        succeed(entry);
    } else if (result->outcome == CAS_UNKNOWN) {
        entry->unsure = true;
    } else if (result->outcome == CAS_CONFLICT) {
        entry->writer = NULL;
        entry->doubt = true; /* somebody was first */
        entry->undo = false;
        if (++entry->conflicts > CONFLICTS_AT_ONCE) {
            unsigned doublings = entry->conflicts - CONFLICTS_AT_ONCE - 1;
            int64_t us = CONFLICT_US << (doublings < 5 ? doublings : 5);
            entry->backoff = mono_add_us(now_of(entry), rng_range(loop_rng(entry->store->loop), us / 2, us));
        }
        return;
    }
    if (result->outcome != CAS_DONE && (!entry->unsure || !mono_before(now_of(entry), entry->io.deadline))) {
        entry->undo = false;
        rest_for_a_while(entry, result);
        tell_trouble(entry, result->reason);
        if (entry->writer != NULL) {
            refuse(entry->writer, str_of(result->reason));
        }
    }
    if (!entry->unsure) {
        entry->writer = NULL;
    }
}

void cas_call_done(struct cas_call *call, const struct cas_result *result)
{
    struct entry *entry = CONTAINER_OF(call, struct entry, io);
    struct cas_store *store = entry->store;
    enum entry_call what = entry->call;
    entry->call = CALL_NONE;
    (void)loop_refresh(store->loop); /* R2: the record may have been written after this turn began */
    if (store->options.on_operation != NULL) {
        bool answered = result->outcome == CAS_DONE || result->outcome == CAS_CONFLICT;
        store->options.on_operation(store->options.user, 0, store->store.ops->name, entry->operation,
                                    answered, mono_sub(now_of(entry), entry->sent_at));
    }
    entry->working = true; /* callbacks may submit requests for this election */
    if (what == CALL_LOOK) {
        looked(entry, result);
    } else if (what == CALL_WRITE) {
        wrote(entry, result);
    } else if (result->outcome == CAS_DONE) {
        see(entry, NULL);
    } else {
        entry->doubt = true;
        rest_for_a_while(entry, result);
    }
    entry->working = false;
    entry_work(entry);
}

/* --- deciding what to do --- */

static bool over_of(const struct entry *entry)
{
    return entry->view.led && !view_is_led(&entry->view, now_of(entry));
}

/* A tenure that is over by time. One that an agent began is ended in its record, so that everybody, and we after a
 * restart, knows; of others we only make sure. */
static void end_by_time(struct entry *entry)
{
    struct mono deadline = mono_add_ms(now_of(entry), OWN_MS);
    if (!over_of(entry)) {
        entry->due = false;
    } else if (entry->view.ours) {
        struct wall expired = {wall_of(entry).us - mono_sub(now_of(entry), entry->view.expires)};
        plan_end(&entry->view, ACTION_EXPIRED, expired, &entry->plan);
        write_plan(entry, NULL, deadline);
    } else if (mono_before(entry->fresh_at, entry->view.expires)) {
        look(entry, deadline);
    } else {
        view_end(&entry->view, now_of(entry), wall_of(entry));
    }
}

static bool is_full(const struct entry *entry)
{
    return !view_exists(&entry->view) && !entry->view.led && retention_is_full(entry->store);
}

/* True: it is answered without a write. */
static bool decides(struct entry *entry, struct job *job)
{
    bool answered = rules_decide(&entry->view, job->request, now_of(entry), wall_of(entry), &entry->plan);
    if (answered || entry->plan.kind != PLAN_NOTE) {
        return answered;
    }
    bool again = job->noted;
    job->noted = true;
    return again;
}

static void decide_first(struct entry *entry)
{
    struct job *job = entry->first;
    struct election_request *request = job->request;
    struct mono now = now_of(entry);
    if (!mono_before(now, request->deadline)) { /* S5 */
        refuse(job, STR(DEADLINE_TEXT));
    } else if (!decides(entry, job)) {
        if (is_full(entry)) {
            unqueue(job);
            cas_refuse(job, EA_FULL, str_of(entry->store->backend->full_text));
        } else {
            write_plan(entry, job, request->deadline);
        }
    } else if (!is_fresh(entry, job)) {
        look(entry, request->deadline);
    } else {
        answer(entry, job);
    }
}

/* One step; false when there is nothing to do, or a call is under way. */
static bool step(struct entry *entry)
{
    struct mono soon = mono_add_ms(now_of(entry), OWN_MS);
    if (entry->call != CALL_NONE) {
        return false;
    }
    if (mono_before(now_of(entry), entry->backoff)) {
        bool hopeless = entry->first != NULL && !mono_before(entry->backoff, entry->first->request->deadline);
        if (hopeless) {
            refuse(entry->first, str_of(entry->store->backend->contention_text));
        }
        return hopeless;
    }
    if (entry->first == NULL && mono_before(now_of(entry), entry->resume)) {
        return false;
    }
    entry->undo = entry->undo && (entry->unsure || plan_is_there(&entry->plan, &entry->view.record));
    if (entry->unsure || entry->doubt) {
        look(entry, entry->first != NULL ? entry->first->request->deadline : soon);
    } else if (entry->undo) {
        plan_end(&entry->view, ACTION_STEPPED_DOWN, wall_of(entry), &entry->plan);
        write_plan(entry, NULL, soon);
    } else if (entry->first != NULL) {
        decide_first(entry);
    } else if (holdoff_wants_write_back(&entry->view, now_of(entry))) {
        plan_write_back(&entry->view, now_of(entry), wall_of(entry), &entry->plan);
        write_plan(entry, NULL, soon);
    } else if (entry->due) {
        end_by_time(entry);
    } else if (!mono_before(now_of(entry), retention_due(entry))) {
        remove_record(entry, soon);
    } else {
        return false;
    }
    return true;
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct entry *entry = CONTAINER_OF(timer, struct entry, timer);
    entry->due = over_of(entry);
    entry_work(entry);
}

/* The timer, the count, and whether the entry is still of use. */
static void rest(struct entry *entry)
{
    struct loop *loop = entry->store->loop;
    struct view *view = &entry->view;
    bool over = over_of(entry);
    bool left =
        over || entry->unsure || entry->undo || entry->doubt; /* it could not be ended, or found out */
    cas_cache_led(entry, view->led && !over);
    retention_update(entry);
    if (entry->first != NULL && entry->call == CALL_NONE) { /* only when it is held off */
        loop_timer_start(loop, &entry->timer, entry->backoff);
    } else if (left && entry->call == CALL_NONE) {
        loop_timer_start(loop, &entry->timer,
                         mono_max(mono_max(entry->resume, entry->backoff), now_of(entry)));
    } else if (view->led && !view->forever && !over) {
        /* What another agent wrote last is first its own to end. */
        int64_t turn_us =
            view->mine ? 0 : rng_range(loop_rng(loop), TURN_MS / 2 * US_PER_MS, TURN_MS * US_PER_MS);
        loop_timer_start(loop, &entry->timer, mono_add_us(view->expires, turn_us));
    } else if (entry->call == CALL_NONE) {
        loop_timer_start(loop, &entry->timer,
                         mono_max(mono_max(entry->resume, entry->backoff), retention_due(entry)));
    } else {
        loop_timer_stop(loop, &entry->timer);
    }
    if (!view_exists(view) && !view->led && entry->first == NULL && entry->call == CALL_NONE && !left) {
        cas_cache_forget(entry);
    }
}

void entry_work(struct entry *entry)
{
    if (entry->working || entry->store->closing) {
        return;
    }
    entry->working = true;
    while (step(entry)) {
    }
    entry->working = false;
    rest(entry);
}

/* --- life --- */

struct entry *entry_new(struct cas_store *store, const struct election_id *id, const char *key)
{
    struct entry *entry = mem_zalloc(sizeof *entry + strlen(key) + 1);
    memcpy(entry->key, key, strlen(key) + 1);
    list_init(&entry->by_age);
    entry->store = store;
    view_init(&entry->view, id, store->backend->format);
    view_begin_epoch(&entry->view, store->epoch);
    entry->end = &entry->first;
    entry->timer.fire = on_timer;
    return entry;
}

void entry_free(struct entry *entry)
{
    assert(entry->first == NULL && entry->call == CALL_NONE);
    loop_timer_stop(entry->store->loop, &entry->timer);
    cas_cache_led(entry, false);
    retention_forget(entry);
    view_fini(&entry->view);
    mem_free(entry);
}

void entry_begin_epoch(struct entry *entry)
{
    cancel_call(entry);
    entry->writer = NULL;
    entry->unsure = false;
    entry->undo = false;
    entry->fresh = 0;
    view_begin_epoch(&entry->view, entry->store->epoch);
}

void entry_close(struct entry *entry)
{
    cancel_call(entry);
    while (entry->first != NULL) {
        refuse(entry->first, STR(CAS_CLOSING_TEXT));
    }
}
