#include "scheduler/waiter.h"

#include <assert.h>

#include "base/mem.h"
#include "scheduler/peers.h"

/* The store cannot decide, or does not say until when the leader leads. */
#define AGAIN_MS 1000
/* So long the first of a line relies on being told; and after the first has come for as long not at all, since a shared store
 * may not have begun to tell. What ends before it does is noticed by looking soon, and then ever more seldom. */
#define LOOK_MS 10000
#define SOON_MS 10
/* An expired tenure is over everywhere that much later: servers count in milliseconds. */
#define LATE_MS 2

/* So many of a lane ask the store at once. When thousands come together, because their agent died or an hour struck, what
 * is more would only make all answers late, those to leaders among them. */
#define ASKING_MAX 64

/* Waiters fail once the store has been down for 3 s, so that their clients can fail over to another agent. */
#define HEALTH_MS     500
#define OUTAGE_CHECKS 7

/* Waiters that one health check reports to other agents (store_note_candidate()). With more, each is reported less often. */
#define NOTES_MAX 100

static const struct sm_state states[WAITER_STATES] = {
    [WAITER_IDLE] = {"idle", SM_TO(WAITER_QUEUED) | SM_TO(WAITER_LEADING), false},
    [WAITER_QUEUED] = {"queued", SM_TO(WAITER_REQUESTING) | SM_TO(WAITER_IDLE), false},
    [WAITER_REQUESTING] = {"requesting",
                           SM_TO(WAITER_REQUESTING) | SM_TO(WAITER_QUEUED) | SM_TO(WAITER_SETTLING) |
                               SM_TO(WAITER_IDLE),
                           false},
    [WAITER_SETTLING] = {"settling", SM_TO(WAITER_RETURNING) | SM_TO(WAITER_IDLE), false},
    [WAITER_RETURNING] = {"returning", SM_TO(WAITER_IDLE), false},
    [WAITER_LEADING] = {"leading", SM_TO(WAITER_IDLE), false},
};

/* --- the end --- */

static void over(struct waiter *waiter, void (*tell)(struct waiter *waiter))
{
    loop_timer_stop(waiter->worker->loop, &waiter->work->timer);
    list_remove(&waiter->work->queued);
    queue_leave(waiter);
    queue_forget(waiter);
    peers_retract(waiter, waiter_is(waiter, WAITER_SETTLING) && !waiter->leaving);
    if (list_is_empty(&waiter->worker->waiters)) {
        loop_timer_stop(waiter->worker->loop, &waiter->worker->health);
    }
    sm_move(&waiter->state, WAITER_IDLE);
    tell(waiter); /* may free it */
}

/* --- asking the store --- */

static void asked(struct election_request *request);

static void submit(struct waiter *waiter, enum election_op op, void (*done)(struct election_request *request))
{
    struct scheduler_worker *worker = waiter->worker;
    struct election_request *request = waiter->request;
    if (waiter->scratch != NULL) {
        arena_reset(waiter->scratch);
    }
    sm_move(&waiter->state, op == OP_RESIGN ? WAITER_RETURNING : WAITER_REQUESTING);
    worker->asking++;
    request->op = op;
    request->start = loop_now(worker->loop);
    request->deadline = mono_add_ms(request->start, worker->scheduler->options.operation_timeout_ms);
    request->reason = STR("");
    request->done = done;
    request->user = waiter;
    store_submit(worker->store, worker->index, request);
}

/* A standby elects nobody: who waits there looks on. */
static bool is_active(const struct waiter *waiter)
{
    const struct scheduler_options *options = &scheduler_of(waiter)->options;
    return options->is_active(options->user);
}

/* The store has answered one: others may ask. */
static void answered(const struct waiter *waiter)
{
    struct scheduler_worker *worker = waiter->worker;
    worker->asking--;
    if (!list_is_empty(&worker->queue)) {
        loop_at_end(worker->loop, LOOP_STAGE_STORE, &worker->next);
    }
}

/* Takes what was left to it, campaigns if it may, else looks who leads. */
static void ask(struct waiter *waiter)
{
    struct scheduler_worker *worker = waiter->worker;
    list_remove(&waiter->work->queued);
    if (worker->asking >= ASKING_MAX) {
        loop_timer_stop(waiter->worker->loop, &waiter->work->timer);
        list_insert(&worker->queue, &waiter->work->queued);
        return;
    }
    struct queue_turn turn = queue_take_turn(waiter, is_active(waiter));
    loop_timer_stop(waiter->worker->loop, &waiter->work->timer);
    waiter->request->token = turn.offer;
    waiter->request->version = turn.version;
    waiter->request->named = turn.named;
    submit(waiter, turn.offer != 0 ? OP_HANDOVER : turn.campaigns ? OP_CAMPAIGN : OP_GET, asked);
}

static void ask_next(struct loop *loop, struct loop_task *task)
{
    struct scheduler_worker *worker = CONTAINER_OF(task, struct scheduler_worker, next);
    while (worker->asking < ASKING_MAX && !list_is_empty(&worker->queue)) {
        ask(CONTAINER_OF(worker->queue.next, struct waiter_work, queued)->waiter);
    }
}

static void timer_fire(struct loop *loop, struct loop_timer *timer)
{
    ask(CONTAINER_OF(timer, struct waiter_work, timer)->waiter);
}

/* Until it is called, or the leader's time is over. */
static void wait(struct waiter *waiter, struct mono until)
{
    sm_move(&waiter->state, WAITER_QUEUED);
    struct queue_outlook patience = queue_outlook(waiter);
    if (patience.hurries) { /* told while the store was asked */
        ask(waiter);
    } else if (patience.looks) {
        loop_timer_start(waiter->worker->loop, &waiter->work->timer, until);
    }
}

static struct mono soon(const struct waiter *waiter, int64_t ms)
{
    return mono_add_ms(loop_now(waiter->worker->loop), ms);
}

/* --- what came of it --- */

static void given_back(struct election_request *request)
{
    struct waiter *waiter = request->user;
    answered(waiter);
    over(waiter, waiter->callbacks->left);
}

/* Resigns a lease whose client has left. A lease that the candidate already had, or that was handed over to it, stays: the candidate
 * may be working under it, or under the token that it replaced, through another call. */
static void give_back(struct waiter *waiter)
{
    struct election_request *request = waiter->request;
    if (request->renewed || waiter->hands_over || waiter->work->takes_handover ||
        !queue_return_grant(waiter, request->lease.token)) {
        over(waiter, waiter->callbacks->left);
        return;
    }
    request->token = request->lease.token;
    request->version = request->lease.version; /* another agent may have told the candidate that it leads */
    submit(waiter, OP_RESIGN, given_back);
}

static void settle(struct loop *loop, struct loop_task *task)
{
    struct waiter *waiter = CONTAINER_OF(task, struct waiter_work, task)->waiter;
    if (waiter->work->turns++ == 0) {
        loop_at_end(loop, LOOP_STAGE_STORE, task); /* when everything that has come by now is read */
    } else if (waiter->leaving) {
        give_back(waiter);
    } else {
        over(waiter, waiter->callbacks->elected);
    }
}

static void won(struct waiter *waiter)
{
    struct election_request *request = waiter->request;
    request->lease.leader = request->candidate; /* the store's own text ends with its callback */
    request->renewed = request->op == OP_GET || (request->op == OP_CAMPAIGN && request->renewed);
    request->elected = true;
    request->op = waiter->hands_over ? OP_HANDOVER : OP_CAMPAIGN;
    sm_move(&waiter->state, WAITER_SETTLING);
    waiter->work->turns = 0;
    loop_at_start(waiter->worker->loop, &waiter->work->task);
}

static int64_t look_after_ms(const struct waiter *waiter)
{
    int64_t age_ms = mono_sub(loop_now(waiter->worker->loop), waiter->worker->since) / 1000;
    if (age_ms >= LOOK_MS) {
        return LOOK_MS;
    }
    return age_ms < SOON_MS ? SOON_MS : age_ms < AGAIN_MS ? age_ms : AGAIN_MS;
}

static void lost(struct waiter *waiter)
{
    struct mono expires = waiter->request->lease.expires;
    struct mono until = expires.us != 0 ? mono_add_ms(expires, LATE_MS) : soon(waiter, AGAIN_MS);
    if (waiter->spares) {
        queue_spare(waiter, waiter->request->lease.token);
    }
    if (waiter->callbacks->lost != NULL) {
        waiter->callbacks->lost(waiter);
    }
    if (waiter->leaving) {
        over(waiter, waiter->callbacks->left);
        return;
    }
    if (waiter->hands_over && waiter->drain_ms == 0) {
        queue_override(waiter, waiter->request->lease.token);
    }
    if (is_active(waiter) && !str_eq(waiter->request->lease.leader, waiter->request->candidate) &&
        queue_propose_options(waiter)) {
        submit(waiter, OP_CAMPAIGN, asked);
        return;
    }
    if (is_active(waiter)) {
        peers_announce(waiter, &waiter->request->lease);
    }
    bool is_locked = waiter->request->lease.leader.n == 0 && expires.us != 0;
    if (is_locked) { /* by lock_delay, which an operator may shorten */
        queue_locked(waiter, expires);
    }
    wait(waiter,
         mono_min(until, soon(waiter, waiter->hands_over || is_locked ? AGAIN_MS : look_after_ms(waiter))));
}

static void found_nobody(struct waiter *waiter)
{
    if (waiter->hands_over) { /* which may have conditions */
        waiter->callbacks->lost(waiter);
    }
    if (waiter->leaving) {
        over(waiter, waiter->callbacks->left);
        return;
    }
    wait(waiter, mono_min(queue_vacant(waiter, is_active(waiter)), soon(waiter, AGAIN_MS)));
}

/* A leader that campaigns again renews its lease out of turn, unless it has been asked to step down. */
static bool may_renew(const struct waiter *waiter)
{
    return !waiter->exclusive && is_active(waiter) &&
           scheduler_allow(scheduler_of(waiter), waiter->request, loop_now(waiter->worker->loop)).us ==
               MONO_NEVER.us;
}

static bool has_outage(const struct waiter *waiter)
{
    const struct scheduler_worker *worker = waiter->worker;
    return worker->down_checks >= OUTAGE_CHECKS &&
           !store_shard_is_up(worker->store, worker->index, waiter->bid.kind, waiter->bid.election);
}

static void asked(struct election_request *request)
{
    struct waiter *waiter = request->user;
    bool campaigned = request->op == OP_CAMPAIGN;
    bool took = request->op == OP_HANDOVER;
    bool is_ours = request->err == EA_OK && str_eq(request->lease.leader, request->candidate);
    const struct scheduler_options *options = &scheduler_of(waiter)->options;
    answered(waiter);
    if (request->blocked == BLOCK_HOLD_OFF) {
        uv_mutex_lock(&scheduler_of(waiter)->lock);
        waiter->work->held_off = mono_max(waiter->work->held_off, request->blocked_until);
        uv_mutex_unlock(&scheduler_of(waiter)->lock);
    }
    if (options->on_attempt != NULL && !waiter->hands_over && !took) {
        options->on_attempt(options->user, request, loop_now(waiter->worker->loop));
    }
    if (request->err == EA_OK && campaigned && request->elected && !(waiter->exclusive && request->renewed)) {
        if (request->renewed && !waiter->leaving) {
            scheduler_keep_grant(scheduler_of(waiter), request);
        }
        won(waiter);
    } else if (is_ours && (took || waiter->hands_over)) {
        won(waiter);
    } else if (waiter->leaving) {
        over(waiter, waiter->callbacks->left);
    } else if (is_ours && !campaigned && may_renew(waiter)) {
        submit(waiter, OP_CAMPAIGN, asked); /* it leads already, and passes nobody */
    } else if (request->err == EA_OK) {
        lost(waiter);
    } else if (request->err == EA_HELD && took) {
        sm_move(&waiter->state, WAITER_QUEUED);
        ask(waiter); /* somebody was quicker */
    } else if (request->err == EA_NOT_FOUND && !campaigned) {
        found_nobody(waiter);
    } else if (request->err == EA_UNAVAILABLE && !has_outage(waiter)) {
        wait(waiter, soon(waiter, AGAIN_MS));
    } else {
        over(waiter, waiter->callbacks->failed);
    }
}

/* --- the lane --- */

/* Delivers one notice at a time, because a callback may free the waiter. */
static void deliver(struct loop *loop, struct loop_message *message)
{
    struct scheduler_worker *worker = CONTAINER_OF(message, struct scheduler_worker, message);
    uv_mutex_lock(&worker->scheduler->lock);
    worker->posted = false;
    while (!list_is_empty(&worker->called)) {
        struct waiter *waiter = CONTAINER_OF(worker->called.next, struct waiter, called);
        unsigned notices = waiter->notices;
        waiter->notices = (uint8_t)(notices & (notices - 1));
        if (waiter->notices == 0) {
            list_remove(&waiter->called);
        }
        uv_mutex_unlock(&worker->scheduler->lock);
        if (notices != 0) {
            waiter->callbacks->notify(waiter, (enum waiter_notice)__builtin_ctz(notices));
        } else if (waiter_is(waiter, WAITER_QUEUED) && list_is_empty(&waiter->work->queued)) {
            ask(waiter);
        }
        uv_mutex_lock(&worker->scheduler->lock);
    }
    uv_mutex_unlock(&worker->scheduler->lock);
}

/* A reported waiter moves to the end of the list, so that all get their turn. */
static void note_candidates(struct scheduler_worker *worker)
{
    struct mono now = loop_now(worker->loop);
    unsigned noted = 0;
    for (struct list *at = worker->waiters.next; at != &worker->waiters && noted < NOTES_MAX;) {
        struct waiter_work *work = CONTAINER_OF(at, struct waiter_work, of_worker);
        at = at->next;
        if (!work->waiter->hands_over && !mono_before(now, work->note_at)) {
            noted++;
            work->note_at = mono_add_ms(now, STORE_NOTE_MS);
            store_note_candidate(worker->store, worker->index, work->waiter->request);
            uv_mutex_lock(&worker->scheduler->lock);
            list_move(&worker->waiters, &work->of_worker);
            uv_mutex_unlock(&worker->scheduler->lock);
        }
    }
}

static void check_health(struct loop *loop, struct loop_timer *timer)
{
    struct scheduler_worker *worker = CONTAINER_OF(timer, struct scheduler_worker, health);
    struct store_status status;
    store_status(worker->store, &status);
    worker->down_checks = status.state == STORE_DOWN ? worker->down_checks + 1 : 0;
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), HEALTH_MS));
    if (status.state == STORE_UP && store_is_shared(worker->store)) {
        note_candidates(worker);
    }
    /* Only this lane changes its list. A waiter with an operation in flight fails when that does. */
    for (struct list *at = worker->waiters.next;
         at != &worker->waiters && worker->down_checks >= OUTAGE_CHECKS;) {
        struct waiter *waiter = CONTAINER_OF(at, struct waiter_work, of_worker)->waiter;
        at = at->next;
        if (waiter_is(waiter, WAITER_QUEUED) && has_outage(waiter)) {
            election_request_clear(waiter->request, EA_UNAVAILABLE, str_of(status.reason));
            over(waiter, waiter->callbacks->failed);
        }
    }
}

void waiter_worker_init(struct scheduler_worker *worker)
{
    worker->message.deliver = deliver;
    worker->next.run = ask_next;
    worker->health.fire = check_health;
    list_init(&worker->waiters);
    list_init(&worker->called);
    list_init(&worker->queue);
}

/* --- coming and going --- */

void waiter_init(struct waiter *waiter, struct scheduler_worker *worker,
                 const struct waiter_callbacks *callbacks, const struct waiter_bid *bid)
{
    *waiter = (struct waiter){.worker = worker, .callbacks = callbacks, .bid = *bid};
    sm_init(&waiter->state, states, WAITER_STATES, WAITER_IDLE);
    list_init(&waiter->called);
}

void waiter_begin(struct waiter *waiter, int64_t waited_ms)
{
    struct scheduler_worker *worker = waiter->worker;
    *waiter->work = (struct waiter_work){.waiter = waiter, .timer.fire = timer_fire, .task.run = settle};
    waiter->free = false;
    waiter->chosen = false;
    waiter->offer = 0;
    waiter->calm = 0;
    waiter->leaving = false;
    waiter->since = soon(waiter, -waited_ms);
    list_init(&waiter->work->queued);
    sm_move(&waiter->state, WAITER_QUEUED);
    if (worker->since.us == 0) {
        worker->since = loop_now(worker->loop);
    }
    if (list_is_empty(&worker->waiters)) {
        worker->down_checks = 0;
        loop_timer_start(worker->loop, &worker->health, soon(waiter, HEALTH_MS));
    }
    store_subscribe(waiter->worker->store, STORE_EVENTS | STORE_MESSAGES);
    queue_join(waiter);
    ask(waiter);
}

void waiter_leave(struct waiter *waiter)
{
    assert(!waiter_is(waiter, WAITER_IDLE) && !waiter_is(waiter, WAITER_LEADING));
    waiter->leaving = true;
    if (waiter_is(waiter, WAITER_QUEUED)) {
        over(waiter, waiter->callbacks->left);
    } else {
        queue_abandon(waiter);
        queue_leave(waiter); /* the next one need not wait for the answer */
    }
}

bool waiter_may_campaign(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool may = line_is_first(&waiter->place) &&
               !mono_before(loop_now(waiter->worker->loop), queue_yields_until(waiter)) &&
               !remote_blocks(&scheduler->remote_handovers, waiter->request, loop_now(waiter->worker->loop));
    uv_mutex_unlock(&scheduler->lock);
    return may;
}
