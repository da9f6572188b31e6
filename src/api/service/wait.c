#include "api/service/wait.h"

#include "api/service/control.h"
#include "base/mem.h"
#include "scheduler/waiter.h"

/* The store is being asked when the time is over: its answer is as good as any. */
#define ASKED_MS 5

/* A leader that has had its time, and all of its term, has had enough: its agent cannot be told. */
#define LATE_MS 2000

/* A handover reads the leader every second. A longer gap means that the agent was paused or the store was unreachable. */
#define GAP_MS   1500
#define GAPS_MAX 3

enum leaving { STAYS, TIME_OVER, CLIENT_GONE, AGENT_GOES, HELD };

struct waiting {
    struct waiter waiter;
    struct waiter_work work;
    struct list of_worker; /* api_worker.waiting */
    struct election_call *state;
    void (*decided)(struct election_request *request);
    struct loop_timer until;
    enum leaving leaving;
    bool may_campaign;  /* at the end of its time: nobody is before it */
    uint64_t token;     /* a handover: of the tenure that it began with; 0: that is not known yet */
    struct mono looked; /* a handover: when it last read the leader */
    unsigned gaps;
    bool resumed;   /* it was given more time after a gap */
    uint64_t named; /* the one that it is asked for; 0: any */
    struct mono
        patient; /* a handover: until then it waits also for what an agent has extended that did not know of it */
};

static struct waiting *waiting_of(struct waiter *waiter)
{
    return CONTAINER_OF(waiter, struct waiting, waiter);
}

/* It waits no more; the call goes on as one that never did. Its latency counts from `since`. */
static struct election_call *end(struct waiting *waiting, struct mono since)
{
    struct election_call *state = waiting->state;
    struct call *call = state->call;
    loop_timer_stop(call->worker->loop, &waiting->until);
    list_remove(&waiting->of_worker);
    call->on_gone = NULL;
    call->waited_us = mono_sub(since, call->arrived);
    state->request.done = waiting->decided;
    state->request.user = state;
    return state;
}

static void decided(struct waiter *waiter)
{
    struct waiting *waiting = waiting_of(waiter);
    waiting->decided(&end(waiting, waiter->request->start)->request);
}

static void ask_last(struct election_call *state, enum election_op op,
                     void (*done)(struct election_request *request))
{
    struct api_worker *worker = state->call->worker;
    state->request.op = op;
    state->request.done = done;
    state->request.start = loop_now(worker->loop);
    state->request.deadline = mono_add_ms(state->request.start, worker->api->options.operation_timeout_ms);
    store_submit(worker->store, worker->index, &state->request);
}

/* Its time was over before its turn had come. */
static void looked(struct election_request *request)
{
    struct election_call *state = request->user;
    request->op = OP_CAMPAIGN;
    const struct api_worker *worker = state->call->worker;
    if (request->err == EA_OK && str_eq(request->lease.leader, request->candidate) && !state->exclusive &&
        scheduler_allow(worker->api->scheduler, request, loop_now(worker->loop)).us == MONO_NEVER.us) {
        ask_last(state, OP_CAMPAIGN, state->waiting->decided); /* it leads already, and passes nobody */
        return;
    }
    if (request->err == EA_NOT_FOUND) { /* those before it are about to lead */
        election_request_clear(request, EA_OK, STR(""));
    }
    request->elected = false;
    state->waiting->decided(request);
}

/* A handover came to nothing: with who leads. */
static void told_leader(struct election_request *request)
{
    struct waiting *waiting = ((struct election_call *)request->user)->waiting;
    request->op = OP_HANDOVER;
    request->err = request->err == EA_OK || request->err == EA_NOT_FOUND ? EA_HELD : request->err;
    waiting->decided(request);
}

static void left(struct waiter *waiter)
{
    struct waiting *waiting = waiting_of(waiter);
    struct election_call *state = end(waiting, loop_now(waiting->state->call->worker->loop));
    switch (waiting->leaving) {
    case CLIENT_GONE:
        call_fail(state->call, EA_CANCELLED, STR(""));
        break;
    case AGENT_GOES:
        call_fail(state->call, EA_LEAVING, str_of(err_text(EA_LEAVING)));
        break;
    case STAYS:
    case TIME_OVER: /* a last campaign tells who leads now */
        if (control_refuses(state->call)) {
            break;
        }
        if (waiter->hands_over) {
            ask_last(state, OP_GET, told_leader);
        } else if (waiting->may_campaign) {
            ask_last(state, OP_CAMPAIGN, waiting->decided);
        } else {
            ask_last(state, OP_GET, looked);
        }
        break;
    case HELD:
        state->request.op = OP_HANDOVER;
        state->request.err = EA_HELD;
        waiting->decided(&state->request);
        break;
    }
}

static void leave(struct waiting *waiting, enum leaving reason)
{
    if (waiting->leaving == STAYS) {
        waiting->leaving = reason;
        waiter_leave(&waiting->waiter);
    }
}

static void until_fire(struct loop *loop, struct loop_timer *timer)
{
    struct waiting *waiting = CONTAINER_OF(timer, struct waiting, until);
    if (!waiter_is(&waiting->waiter, WAITER_QUEUED)) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), ASKED_MS));
    } else if (waiting->looked.us != 0 && !waiting->resumed &&
               mono_before(mono_add_ms(waiting->looked, GAP_MS), loop_now(loop))) {
        waiting->resumed = true; /* do not give up on stale information */
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), LATE_MS));
    } else {
        waiting->may_campaign = !waiting->state->exclusive && waiter_may_campaign(&waiting->waiter);
        leave(waiting, TIME_OVER);
    }
}

static void gone(struct call *call)
{
    struct election_call *state = call->state;
    leave(state->waiting, CLIENT_GONE);
}

static bool meets_conditions(const struct election_request *request, uint64_t token)
{
    return (request->from.n == 0 || str_eq(request->from, request->lease.leader)) &&
           (token == 0 || token == request->lease.token);
}

/* A handover looks who leads: whom it is asked to replace, at first. */
static void look(struct waiter *waiter)
{
    struct waiting *waiting = waiting_of(waiter);
    const struct election_request *request = waiter->request;
    const struct election_lease *tenure = &request->lease;
    bool is_bound = request->from.n > 0 || waiting->named != 0;
    bool is_first = waiting->token == 0;
    bool goes_on = tenure->token == waiting->token || tenure->token == 0;
    if (is_bound && !(is_first ? meets_conditions(request, waiting->named) : goes_on)) {
        waiting->leaving = HELD;
        waiter->leaving = true;
        return;
    }
    struct mono now = loop_now(waiting->state->call->worker->loop);
    struct mono enough = mono_add_ms(mono_max(now, tenure->expires), LATE_MS);
    if (is_first) {
        waiting->token = tenure->token;
    }
    /* During a gap, other agents stop enforcing the handover and the leader may have renewed. */
    if (waiting->patient.us == 0 ||
        (mono_before(mono_add_ms(waiting->looked, GAP_MS), now) && waiting->gaps++ < GAPS_MAX)) {
        waiting->patient = mono_add_ms(enough, waiter->drain_ms);
    }
    waiting->looked = now;
    if (mono_before(now, waiting->patient)) {
        loop_timer_start(waiting->state->call->worker->loop, &waiting->until,
                         mono_max(waiting->patient, enough));
    }
}

static const struct waiter_callbacks campaign_callbacks = {
    .elected = decided, .failed = decided, .left = left};
static const struct waiter_callbacks handover_callbacks = {
    .elected = decided, .lost = look, .failed = decided, .left = left};

static void enqueue(struct election_call *state)
{
    struct call *call = state->call;
    struct api_worker *worker = call->worker;
    if (atomic_load(&worker->api->draining)) {
        call_fail(call, EA_LEAVING, str_of(err_text(EA_LEAVING)));
        return;
    }
    struct waiting *waiting = state->waiting;
    const struct waiter_bid bid = waiter_bid_of(&state->request);
    bool hands_over = state->request.op == OP_HANDOVER;
    waiter_init(&waiting->waiter, scheduler_worker(worker->api->scheduler, worker->index),
                hands_over ? &handover_callbacks : &campaign_callbacks, &bid);
    waiting->waiter.request = &state->request;
    waiting->waiter.work = &waiting->work;
    waiting->waiter.exclusive = hands_over || state->exclusive;
    call->ex->lasts = true;
    list_insert(&worker->waiting, &waiting->of_worker);
    waiting->until.fire = until_fire;
    if (hands_over) { /* what was begun goes on without the one who asked for it */
        waiting->waiter.hands_over = true;
        waiting->waiter.drain_ms = state->drain_ms;
        waiting->named = state->request.token;
        loop_timer_start(worker->loop, &waiting->until, /* unless the store says who leads */
                         mono_add_ms(call->arrived, worker->api->options.operation_timeout_ms));
    } else {
        call->on_gone = gone;
        loop_timer_start(worker->loop, &waiting->until, mono_add_ms(call->arrived, state->wait_ms));
    }
    waiter_begin(&waiting->waiter, state->waited_ms);
}

static void on_conditions_read(struct election_request *request)
{
    struct election_call *state = request->user;
    if (request->err == EA_OK && meets_conditions(request, request->token)) {
        request->op = OP_HANDOVER;
        election_request_clear(request, EA_OK, STR(""));
        enqueue(state);
    } else {
        told_leader(request);
    }
}

void wait_begin(struct election_call *state, void (*on_decided)(struct election_request *request))
{
    struct election_request *request = &state->request;
    state->waiting = arena_zalloc(state->call->arena, sizeof *state->waiting);
    state->waiting->state = state;
    state->waiting->decided = on_decided;
    /* A queued handover immediately drains the leader and blocks its renewals, so its conditions are checked first. */
    if (request->op == OP_HANDOVER && (request->from.n > 0 || request->token != 0)) {
        request->user = state;
        ask_last(state, OP_GET, on_conditions_read);
    } else {
        enqueue(state);
    }
}

void wait_drain(struct api_worker *worker)
{
    for (struct list *at = worker->waiting.next; at != &worker->waiting;) {
        struct waiting *waiting = CONTAINER_OF(at, struct waiting, of_worker);
        at = at->next;
        leave(waiting, AGENT_GOES);
    }
}
