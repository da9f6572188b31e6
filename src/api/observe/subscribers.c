/* The observers of a topic on one lane: see observe.h. */
#include <assert.h>

#include "api/observe/observe.h"
#include "base/mem.h"

/* So many writes in one turn of the loop: others wait for it. */
#define WRITES_A_TURN 64

/* An observer for whom more is waiting reads too slowly: it misses changes, and is told the present state again when
 * this has gone down to LOW. While it is still being told the present state it may have more. */
#define WAITING_BYTES         ((size_t)8 * 1024)
#define WAITING_BYTES_PRESENT ((size_t)64 * 1024)
#define WAITING_BYTES_LOW     ((size_t)4 * 1024)
#define LOOK_MS               20

/* Who lost a connection comes back, and finds what has changed meanwhile. */
#define LEAVE_MS 30000

static void lock(struct observe_lane *lane)
{
    uv_mutex_lock(&lane->observe->lock);
}

static void unlock(struct observe_lane *lane)
{
    uv_mutex_unlock(&lane->observe->lock);
}

/* --- the queue of changes; behind the lock --- */

static void queue_clear(struct audience *audience)
{
    for (; audience->queue_n > 0; audience->queue_n--) {
        change_drop(audience->queue[audience->queue_first]);
        audience->queue_first = (audience->queue_first + 1) % audience->queue_room;
    }
    mem_free(audience->queue);
    audience->queue = NULL;
    audience->queue_room = 0;
    audience->queue_first = 0;
}

static void queue_grow(struct audience *audience)
{
    size_t room = audience->queue_room == 0 ? 4 : 2 * audience->queue_room;
    struct change **larger = mem_alloc(room * sizeof(struct change *));
    for (size_t i = 0; i < audience->queue_n; i++) {
        larger[i] = audience->queue[(audience->queue_first + i) % audience->queue_room];
    }
    mem_free(audience->queue);
    audience->queue = larger;
    audience->queue_room = room;
    audience->queue_first = 0;
}

static void queue_add(struct audience *audience, struct change *change)
{
    if (audience->deaf || audience->lost) {
        return;
    }
    if (audience->queue_n == QUEUED_CHANGES_MAX) {
        queue_clear(audience);
        audience->lost = true;
        return;
    }
    if (audience->queue_n == audience->queue_room) {
        queue_grow(audience);
    }
    change_use(change);
    audience->queue[(audience->queue_first + audience->queue_n) % audience->queue_room] = change;
    audience->queue_n++;
}

/* NULL: there is none. */
static struct change *queue_take(struct audience *audience)
{
    if (audience->queue_n == 0) {
        return NULL;
    }
    struct change *change = audience->queue[audience->queue_first];
    audience->queue_first = (audience->queue_first + 1) % audience->queue_room;
    if (--audience->queue_n == 0) {
        queue_clear(audience);
    }
    return change;
}

void audience_wake(struct audience *audience, struct change *change)
{
    struct observe_lane *lane = audience->lane;
    if (change != NULL) {
        queue_add(audience, change);
    }
    if (audience->deaf || !list_is_empty(&audience->busy)) {
        return;
    }
    list_insert(&lane->busy, &audience->busy);
    if (!lane->posted) {
        lane->posted = true;
        loop_post(lane->lane->loop, &lane->message);
    }
}

/* --- observers --- */

static struct observer *observer_of_turn(struct list *turn)
{
    return CONTAINER_OF(turn, struct observer, turn);
}

/* It hears no more of changes. */
static void stop_listening(struct observer *observer)
{
    if (observer->audience->next == &observer->listens) {
        observer->audience->next = observer->listens.next;
    }
    list_remove(&observer->listens);
}

/* It goes on when the client has read. */
static void wait_for_reader(struct observer *observer)
{
    struct observe_lane *lane = observer->audience->lane;
    struct loop *loop = lane->lane->loop;
    if (list_is_empty(&lane->slow)) {
        loop_timer_start(loop, &lane->look, mono_add_ms(loop_now(loop), LOOK_MS));
    }
    list_move(&lane->slow, &observer->turn);
}

/* It has missed something: when it reads again, it begins with the present state. */
static void lag(struct observer *observer)
{
    stop_listening(observer);
    observer->lagged = true;
    observer->cursor = 0;
    observer->last.number = 0;
    wait_for_reader(observer);
}

static void look_fire(struct loop *loop, struct loop_timer *timer)
{
    struct observe_lane *lane = CONTAINER_OF(timer, struct observe_lane, look);
    lock(lane);
    for (struct list *at = lane->slow.next; at != &lane->slow;) {
        struct observer *observer = observer_of_turn(at);
        at = at->next;
        if (call_waiting(observer->call) <= WAITING_BYTES_LOW) {
            list_move(&observer->audience->asking, &observer->turn);
            audience_wake(observer->audience, NULL);
        }
    }
    unlock(lane);
    if (!list_is_empty(&lane->slow)) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), LOOK_MS));
    }
}

/* --- telling --- */

static bool wants(const struct observer *observer, const struct change *change)
{
    return str_starts(change->election, observer->prefix);
}

/* Goes on telling the change; returns the writes that are left: none when somebody has been told so much in this turn that
 * his connection has to send first. */
static unsigned tell_change(struct audience *audience, unsigned left)
{
    uint64_t turn = audience->lane->turns;
    while (audience->next != &audience->listening && left > 0) {
        struct observer *observer = CONTAINER_OF(audience->next, struct observer, listens);
        size_t most = list_is_empty(&observer->turn) ? WAITING_BYTES : WAITING_BYTES_PRESENT;
        bool is_full = observer->waiting > most;
        if (is_full && observer->told == turn) {
            return 0;
        }
        audience->next = audience->next->next;
        if (!wants(observer, audience->change)) {
            continue;
        }
        if (is_full && call_waiting(observer->call) > most) {
            lag(observer);
            continue;
        }
        left--;
        observer->told = turn;
        observer->waiting = call_tell(observer->call, audience->change->packed, audience->change->event);
    }
    if (audience->next == &audience->listening) {
        change_drop(audience->change);
        audience->change = NULL;
    }
    return left;
}

/* Tells the parts that topic_present() has collected. */
static unsigned tell_parts(struct observe_lane *lane, struct observer *observer, bool last, unsigned left)
{
    size_t waiting = 0;
    if (list_is_empty(&observer->listens)) {
        list_insert(&observer->audience->listening, &observer->listens);
    }
    if (lane->n_parts == 0 && last) { /* nothing was missed; the answer begins all the same */
        (void)call_tell(observer->call, STR(""), STR(""));
    }
    for (size_t i = 0; i < lane->n_parts; i++) {
        waiting = call_tell(observer->call, lane->parts[i]->packed, lane->parts[i]->event);
        change_drop(lane->parts[i]);
    }
    left = lane->n_parts < left ? left - (unsigned)lane->n_parts : 0;
    lane->n_parts = 0;
    if (last) {
        list_remove(&observer->turn);
    } else if (waiting > WAITING_BYTES) {
        wait_for_reader(observer);
    } else {
        list_move(&observer->audience->asking, &observer->turn);
    }
    return left;
}

static void lag_all(struct audience *audience)
{
    while (!list_is_empty(&audience->listening)) {
        lag(CONTAINER_OF(audience->listening.next, struct observer, listens));
    }
}

static void fail_all(struct audience *audience, const struct error *error)
{
    while (!list_is_empty(&audience->observers)) {
        struct observer *observer = CONTAINER_OF(audience->observers.next, struct observer, of_audience);
        struct call *call = observer->call;
        audience_remove(observer);
        call_fail(call, error->code, str_of(error->text));
    }
}

/* One step of an audience that has something to do; returns the writes that are left. */
static unsigned step(struct audience *audience, unsigned left)
{
    struct observe_lane *lane = audience->lane;
    const struct topic *topic = audience->topic;
    if (audience->change != NULL) {
        return tell_change(audience, left);
    }
    lock(lane);
    if (audience->lost) {
        audience->lost = false;
        unlock(lane);
        lag_all(audience);
        return left;
    }
    audience->change = queue_take(audience);
    audience->next = audience->listening.next;
    bool failed = topic->state == TOPIC_FAILED;
    struct observer *observer = NULL;
    bool last = false;
    if (audience->change == NULL && topic->state == TOPIC_READY && !list_is_empty(&audience->asking)) {
        observer = observer_of_turn(audience->asking.next);
        last = topic_present(lane, topic, observer);
    }
    if (audience->change == NULL && observer == NULL) {
        list_remove(&audience->busy);
    } else {
        list_move(&lane->busy, &audience->busy); /* behind the others */
    }
    unlock(lane);
    if (failed) {
        fail_all(audience, &topic->error);
    } else if (observer != NULL) {
        left = tell_parts(lane, observer, last, left);
    }
    return left;
}

static struct audience *first_busy(struct observe_lane *lane)
{
    lock(lane);
    struct list *first = list_is_empty(&lane->busy) ? NULL : lane->busy.next;
    unlock(lane);
    return first != NULL ? CONTAINER_OF(first, struct audience, busy) : NULL;
}

static void run(struct loop *loop, struct loop_task *task)
{
    struct observe_lane *lane = CONTAINER_OF(task, struct observe_lane, task);
    struct audience *audience = first_busy(lane);
    lane->turns++;
    for (unsigned left = WRITES_A_TURN; audience != NULL && left > 0; audience = first_busy(lane)) {
        left = step(audience, left);
    }
    if (audience != NULL) {
        loop_at_end(loop, LOOP_STAGE_FREE, task); /* when connections have sent what they were told */
    }
}

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct observe_lane *lane = CONTAINER_OF(message, struct observe_lane, message);
    lock(lane);
    lane->posted = false;
    unlock(lane);
    if (!lane->task.queued) {
        run(loop, &lane->task);
    }
}

/* --- coming and going --- */

void audience_add(struct audience *audience, struct observer *observer)
{
    struct observe_lane *lane = audience->lane;
    observer->audience = audience;
    list_init(&observer->listens);
    list_insert(&audience->observers, &observer->of_audience);
    list_insert(&audience->asking, &observer->turn);
    loop_timer_stop(lane->lane->loop, &audience->leave);
    lock(lane);
    audience->deaf = false;
    audience_wake(audience, NULL);
    unlock(lane);
}

void audience_remove(struct observer *observer)
{
    struct audience *audience = observer->audience;
    struct observe_lane *lane = audience->lane;
    struct loop *loop = lane->lane->loop;
    stop_listening(observer);
    list_remove(&observer->turn);
    list_remove(&observer->of_audience);
    if (list_is_empty(&audience->observers)) {
        lock(lane);
        audience->deaf = true;
        queue_clear(audience);
        unlock(lane);
        loop_timer_start(loop, &audience->leave, mono_add_ms(loop_now(loop), LEAVE_MS));
    }
}

static void leave_fire(struct loop *loop, struct loop_timer *timer)
{
    topic_leave(CONTAINER_OF(timer, struct audience, leave));
}

/* --- life --- */

struct audience *audience_new(struct observe_lane *lane, struct topic *topic)
{
    struct audience *audience = mem_zalloc(sizeof *audience);
    audience->lane = lane;
    audience->topic = topic;
    audience->deaf = true;
    audience->leave.fire = leave_fire;
    list_init(&audience->busy);
    list_init(&audience->observers);
    list_init(&audience->listening);
    list_init(&audience->asking);
    list_insert(&lane->audiences, &audience->of_lane);
    list_insert(&topic->audiences, &audience->of_topic);
    return audience;
}

void audience_free(struct audience *audience)
{
    assert(list_is_empty(&audience->observers));
    loop_timer_stop(audience->lane->lane->loop, &audience->leave);
    if (audience->change != NULL) {
        change_drop(audience->change);
    }
    queue_clear(audience);
    list_remove(&audience->busy);
    list_remove(&audience->of_lane);
    list_remove(&audience->of_topic);
    mem_free(audience);
}

void audience_lane_init(struct observe_lane *lane, struct observe *observe, struct api_lane *api)
{
    *lane = (struct observe_lane){.observe = observe, .lane = api};
    lane->message.deliver = deliver;
    lane->task.run = run;
    lane->look.fire = look_fire;
    list_init(&lane->busy);
    list_init(&lane->slow);
    list_init(&lane->audiences);
}

void audience_lane_fini(struct observe_lane *lane)
{
    assert(list_is_empty(&lane->slow));
    while (!list_is_empty(&lane->audiences)) {
        topic_leave(CONTAINER_OF(lane->audiences.next, struct audience, of_lane));
    }
    loop_timer_stop(lane->lane->loop, &lane->look);
    mem_free(lane->parts);
}

void audience_finish(struct observe_lane *lane)
{
    struct error error = ERROR_NONE;
    (void)error_set(&error, EA_LEAVING, "the agent shuts down");
    for (struct list *at = lane->audiences.next; at != &lane->audiences; at = at->next) {
        fail_all(CONTAINER_OF(at, struct audience, of_lane), &error);
    }
}
