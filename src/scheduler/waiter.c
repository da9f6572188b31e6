#include "scheduler/waiter.h"

#include <assert.h>

#include "api/service/control.h"
#include "base/mem.h"
#include "scheduler/queue.h"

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

static struct stand_lane *lane_of(const struct stand *stand)
{
    return &stands_of(stand)->lanes[stand->lane->index];
}

/* --- the end --- */

static void over(struct stand *stand, void (*tell)(struct stand *stand))
{
    if (stand->hands_over && stand->drain_ms > 0) {
        stand_tell_done(stand);
    }
    loop_timer_stop(stand->lane->loop, &stand->work->timer);
    list_remove(&stand->work->queued);
    stands_step_out(stand);
    stands_forget_gone(stand);
    stand->state = STAND_OVER;
    tell(stand); /* may free it */
}

/* --- asking the store --- */

static void asked(struct election_request *request);

static void submit(struct stand *stand, enum election_op op, void (*done)(struct election_request *request))
{
    struct api_lane *lane = stand->lane;
    struct election_request *request = stand->request;
    if (stand->scratch != NULL) {
        arena_reset(stand->scratch);
    }
    stand->state = STAND_ASKING;
    lane_of(stand)->asking++;
    request->op = op;
    request->start = loop_now(lane->loop);
    request->deadline = mono_add_ms(request->start, lane->api->options.operation_timeout_ms);
    request->why = STR("");
    request->done = done;
    request->user = stand;
    store_submit(lane->store, lane->index, request);
}

/* A standby elects nobody: who waits there looks on. */
static bool is_active(const struct stand *stand)
{
    return control_state(stand->lane->api) == CONTROL_ACTIVE;
}

/* The store has answered one: others may ask. */
static void answered(const struct stand *stand)
{
    struct stand_lane *lane = lane_of(stand);
    lane->asking--;
    if (!list_is_empty(&lane->queue)) {
        loop_at_end(lane->lane->loop, LOOP_STAGE_STORE, &lane->next);
    }
}

/* Takes what was left to it, campaigns if it may, else looks who leads. */
static void ask(struct stand *stand)
{
    struct stand_lane *lane = lane_of(stand);
    list_remove(&stand->work->queued);
    if (lane->asking >= ASKING_MAX) {
        loop_timer_stop(stand->lane->loop, &stand->work->timer);
        list_insert(&lane->queue, &stand->work->queued);
        return;
    }
    struct stand_turn turn = stands_take_turn(stand, is_active(stand));
    loop_timer_stop(stand->lane->loop, &stand->work->timer);
    stand->request->token = turn.offer;
    stand->request->version = turn.version;
    stand->request->named = turn.named;
    submit(stand, turn.offer != 0 ? OP_HANDOVER : turn.campaigns ? OP_CAMPAIGN : OP_GET, asked);
}

static void ask_next(struct loop *loop, struct loop_task *task)
{
    struct stand_lane *lane = CONTAINER_OF(task, struct stand_lane, next);
    while (lane->asking < ASKING_MAX && !list_is_empty(&lane->queue)) {
        ask(CONTAINER_OF(lane->queue.next, struct stand_work, queued)->stand);
    }
}

static void timer_fire(struct loop *loop, struct loop_timer *timer)
{
    ask(CONTAINER_OF(timer, struct stand_work, timer)->stand);
}

/* Until it is called, or the leader's time is over. */
static void wait(struct stand *stand, struct mono until)
{
    stand->state = STAND_WAITING;
    struct stand_patience patience = stands_patience(stand);
    if (patience.hurries) { /* told while the store was asked */
        ask(stand);
    } else if (patience.looks) {
        loop_timer_start(stand->lane->loop, &stand->work->timer, until);
    }
}

static struct mono soon(const struct stand *stand, int64_t ms)
{
    return mono_add_ms(loop_now(stand->lane->loop), ms);
}

/* --- what came of it --- */

static void given_back(struct election_request *request)
{
    struct stand *stand = request->user;
    answered(stand);
    over(stand, stand->hears->left);
}

/* Nobody is there to hear of it. What the candidate had before stays: somebody else may rely on it. And what was handed
 * over is its candidate's, whoever asked for it. */
static void give_back(struct stand *stand)
{
    struct election_request *request = stand->request;
    if (request->renewed || stand->hands_over || !stands_give_back(stand, request->tenure.token)) {
        over(stand, stand->hears->left);
        return;
    }
    request->token = request->tenure.token;
    request->version = request->tenure.version; /* another agent may have told the candidate that it leads */
    submit(stand, OP_RESIGN, given_back);
}

static void settle(struct loop *loop, struct loop_task *task)
{
    struct stand *stand = CONTAINER_OF(task, struct stand_work, task)->stand;
    if (stand->work->turns++ == 0) {
        loop_at_end(loop, LOOP_STAGE_STORE, task); /* when everything that has come by now is read */
    } else if (stand->leaving) {
        give_back(stand);
    } else {
        over(stand, stand->hears->elected);
    }
}

/* Its candidate leads already, by what an old call of it is giving back. */
static bool is_returned(const struct stand *stand)
{
    const struct election_request *request = stand->request;
    return request->renewed && !stand->leaving && !stands_count_on(stands_of(stand), request);
}

static void won(struct stand *stand)
{
    struct election_request *request = stand->request;
    request->tenure.leader = request->candidate; /* the store's own text ends with its callback */
    request->renewed = request->op == OP_GET || (request->op == OP_CAMPAIGN && request->renewed);
    request->elected = true;
    request->op = stand->hands_over ? OP_HANDOVER : OP_CAMPAIGN;
    stand->work->turns = 0;
    loop_at_start(stand->lane->loop, &stand->work->task);
}

static int64_t look_after_ms(const struct stand *stand)
{
    int64_t age_ms = mono_sub(loop_now(stand->lane->loop), lane_of(stand)->since) / 1000;
    if (age_ms >= LOOK_MS) {
        return LOOK_MS;
    }
    return age_ms < SOON_MS ? SOON_MS : age_ms < AGAIN_MS ? age_ms : AGAIN_MS;
}

static void lost(struct stand *stand)
{
    struct mono expires = stand->request->tenure.expires;
    struct mono until = expires.us != 0 ? mono_add_ms(expires, LATE_MS) : soon(stand, AGAIN_MS);
    if (stand->spares) {
        stands_spare(stand, stand->request->tenure.token);
    }
    if (stand->hears->lost != NULL) {
        stand->hears->lost(stand);
    }
    if (stand->leaving) {
        over(stand, stand->hears->left);
        return;
    }
    if (stand->hands_over && stand->drain_ms == 0) {
        stands_take(stand, stand->request->tenure.token);
    }
    if (is_active(stand) && !str_eq(stand->request->tenure.leader, stand->request->candidate) &&
        stands_tell_options(stand)) {
        submit(stand, OP_CAMPAIGN, asked);
        return;
    }
    stand_plead(stand, &stand->request->tenure);
    wait(stand, mono_min(until, soon(stand, stand->hands_over ? AGAIN_MS : look_after_ms(stand))));
}

static void found_nobody(struct stand *stand)
{
    if (stand->hands_over) { /* which may have conditions */
        stand->hears->lost(stand);
    }
    if (stand->leaving) {
        over(stand, stand->hears->left);
        return;
    }
    stands_found_nobody(stand, is_active(stand));
    wait(stand, soon(stand, AGAIN_MS));
}

static void asked(struct election_request *request)
{
    struct stand *stand = request->user;
    bool campaigned = request->op == OP_CAMPAIGN;
    bool took = request->op == OP_HANDOVER;
    bool is_ours = request->err == EA_OK && str_eq(request->tenure.leader, request->candidate);
    answered(stand);
    if (request->err == EA_OK && campaigned && request->elected && !(stand->fresh && request->renewed)) {
        if (is_returned(stand)) {
            request->past = request->tenure.token;
            submit(stand, OP_CAMPAIGN, asked);
        } else {
            won(stand);
        }
    } else if (is_ours && (took || stand->hands_over)) {
        won(stand);
    } else if (stand->leaving) {
        over(stand, stand->hears->left);
    } else if (is_ours && !campaigned && !stand->fresh && is_active(stand)) {
        submit(stand, OP_CAMPAIGN, asked); /* it leads already, and passes nobody */
    } else if (request->err == EA_OK) {
        lost(stand);
    } else if (request->err == EA_HELD && took) {
        ask(stand); /* somebody was quicker */
    } else if (request->err == EA_NOT_FOUND && !campaigned) {
        found_nobody(stand);
    } else if (request->err == EA_UNAVAILABLE) {
        wait(stand, soon(stand, AGAIN_MS));
    } else {
        over(stand, stand->hears->failed);
    }
}

/* --- the lane --- */

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct stand_lane *lane = CONTAINER_OF(message, struct stand_lane, message);
    struct stands *stands = lane->lane->api->stands;
    uv_mutex_lock(&stands->lock);
    lane->posted = false; /* from here on it may be under way again */
    uv_mutex_unlock(&stands->lock);
    for (struct stand_news news; (news = stands_hear(stands, lane)).stand != NULL;) {
        struct stand *stand = news.stand;
        if (stand->state == STAND_WAITING && list_is_empty(&stand->work->queued)) {
            ask(stand);
        } else if (stand->state == STAND_LEADING && news.shaken) {
            stand->hears->shaken(stand);
        } else if (stand->state == STAND_LEADING && news.moved) {
            stand->hears->moved(stand);
        } else if (stand->state == STAND_LEADING && news.wanted) {
            stand->hears->wanted(stand);
        }
    }
}

void stand_lane_init(struct stand_lane *lane)
{
    lane->message.deliver = deliver;
    lane->next.run = ask_next;
    list_init(&lane->called);
    list_init(&lane->queue);
}

/* --- coming and going --- */

void stand_begin(struct stand *stand)
{
    *stand->work = (struct stand_work){.stand = stand, .timer.fire = timer_fire, .task.run = settle};
    stand->free = false;
    stand->chosen = false;
    stand->offer = 0;
    stand->calm = 0;
    stand->has_told = false;
    stand->since = loop_now(stand->lane->loop);
    list_init(&stand->called);
    list_init(&stand->work->queued);
    stand->state = STAND_WAITING;
    if (lane_of(stand)->since.us == 0) {
        lane_of(stand)->since = stand->since;
    }
    store_subscribe(stand->lane->store, STORE_EVENTS | STORE_MESSAGES);
    stands_line_up(stand);
    ask(stand);
}

void stand_leave(struct stand *stand)
{
    assert(stand->state != STAND_OVER);
    stand->leaving = true;
    if (stand->state == STAND_WAITING) {
        over(stand, stand->hears->left);
    } else {
        stands_go(stand);
        stands_step_out(stand); /* the next one need not wait for the answer */
    }
}
