/* Delivers snapshots and changes to the observers of a topic on one lane, and handles slow readers. */
#include <assert.h>

#include "api/access/authorize.h"
#include "api/observe/internal.h"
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

static void lock(struct observe_worker *worker)
{
    uv_mutex_lock(&worker->observe->lock);
}

static void unlock(struct observe_worker *worker)
{
    uv_mutex_unlock(&worker->observe->lock);
}

/* --- the queue of changes; behind the lock --- */

static void queue_clear(struct subscribers *group)
{
    for (; group->queue_n > 0; group->queue_n--) {
        change_drop(group->queue[group->queue_first]);
        group->queue_first = (group->queue_first + 1) % group->queue_room;
    }
    mem_free(group->queue);
    group->queue = NULL;
    group->queue_room = 0;
    group->queue_first = 0;
}

static void queue_grow(struct subscribers *group)
{
    size_t room = group->queue_room == 0 ? 4 : 2 * group->queue_room;
    struct change **larger = mem_alloc(room * sizeof(struct change *));
    for (size_t i = 0; i < group->queue_n; i++) {
        larger[i] = group->queue[(group->queue_first + i) % group->queue_room];
    }
    mem_free(group->queue);
    group->queue = larger;
    group->queue_room = room;
    group->queue_first = 0;
}

static void queue_add(struct subscribers *group, struct change *change)
{
    if (group->deaf || group->lost) {
        return;
    }
    if (group->queue_n == QUEUED_CHANGES_MAX) {
        queue_clear(group);
        group->lost = true;
        return;
    }
    if (group->queue_n == group->queue_room) {
        queue_grow(group);
    }
    change_use(change);
    group->queue[(group->queue_first + group->queue_n) % group->queue_room] = change;
    group->queue_n++;
}

/* NULL: there is none. */
static struct change *queue_take(struct subscribers *group)
{
    if (group->queue_n == 0) {
        return NULL;
    }
    struct change *change = group->queue[group->queue_first];
    group->queue_first = (group->queue_first + 1) % group->queue_room;
    if (--group->queue_n == 0) {
        queue_clear(group);
    }
    return change;
}

void subscribers_wake(struct subscribers *group, struct change *change)
{
    struct observe_worker *worker = group->worker;
    if (change != NULL) {
        queue_add(group, change);
    }
    if (group->deaf || !list_is_empty(&group->busy)) {
        return;
    }
    list_insert(&worker->busy, &group->busy);
    if (!worker->posted) {
        worker->posted = true;
        loop_post(worker->worker->loop, &worker->message);
    }
}

void subscribers_reset(struct subscribers *group)
{
    queue_clear(group);
    group->lost = true;
    subscribers_wake(group, NULL);
}

/* --- observers --- */

static struct observer *observer_of_turn(struct list *turn)
{
    return CONTAINER_OF(turn, struct observer, turn);
}

/* It hears no more of changes. */
static void stop_listening(struct observer *observer)
{
    if (observer->group->next == &observer->listens) {
        observer->group->next = observer->listens.next;
    }
    list_remove(&observer->listens);
}

/* It goes on when the client has read. */
static void wait_for_reader(struct observer *observer)
{
    struct observe_worker *worker = observer->group->worker;
    struct loop *loop = worker->worker->loop;
    if (list_is_empty(&worker->slow)) {
        loop_timer_start(loop, &worker->look, mono_add_ms(loop_now(loop), LOOK_MS));
    }
    list_move(&worker->slow, &observer->turn);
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
    struct observe_worker *worker = CONTAINER_OF(timer, struct observe_worker, look);
    lock(worker);
    for (struct list *at = worker->slow.next; at != &worker->slow;) {
        struct observer *observer = observer_of_turn(at);
        at = at->next;
        if (call_waiting(observer->call) <= WAITING_BYTES_LOW) {
            list_move(&observer->group->asking, &observer->turn);
            subscribers_wake(observer->group, NULL);
        }
    }
    unlock(worker);
    if (!list_is_empty(&worker->slow)) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), LOOK_MS));
    }
}

/* --- telling --- */

bool subscribers_wants(const struct observer *observer, struct str kind, struct str election)
{
    return str_starts(election, observer->prefix) &&
           (!observer->filtered || authorize_view(observer->call, kind, election));
}

/* Goes on telling the change; returns the writes that are left: none when somebody has been told so much in this turn that
 * his connection has to send first. */
static unsigned tell_change(struct subscribers *group, unsigned left)
{
    uint64_t turn = group->worker->turns;
    while (group->next != &group->listening && left > 0) {
        struct observer *observer = CONTAINER_OF(group->next, struct observer, listens);
        size_t most = list_is_empty(&observer->turn) ? WAITING_BYTES : WAITING_BYTES_PRESENT;
        bool is_full = observer->waiting > most;
        if (is_full && observer->told == turn) {
            return 0;
        }
        group->next = group->next->next;
        if (!subscribers_wants(observer, group->change->kind, group->change->election)) {
            continue;
        }
        if (is_full && call_waiting(observer->call) > most) {
            lag(observer);
            continue;
        }
        left--;
        observer->told = turn;
        observer->waiting = call_tell(observer->call, group->change->packed, group->change->event);
    }
    if (group->next == &group->listening) {
        change_drop(group->change);
        group->change = NULL;
    }
    return left;
}

/* Tells the parts that snapshot_step() has collected. */
static unsigned tell_parts(struct observe_worker *worker, struct observer *observer, bool last, unsigned left)
{
    size_t waiting = 0;
    if (list_is_empty(&observer->listens)) {
        list_insert(&observer->group->listening, &observer->listens);
    }
    if (worker->n_parts == 0 && last) { /* nothing was missed; the answer begins all the same */
        (void)call_tell(observer->call, STR(""), STR(""));
    }
    for (size_t i = 0; i < worker->n_parts; i++) {
        waiting = call_tell(observer->call, worker->parts[i]->packed, worker->parts[i]->event);
        change_drop(worker->parts[i]);
    }
    left = worker->n_parts < left ? left - (unsigned)worker->n_parts : 0;
    worker->n_parts = 0;
    if (last) {
        list_remove(&observer->turn);
    } else if (waiting > WAITING_BYTES) {
        wait_for_reader(observer);
    } else {
        list_move(&observer->group->asking, &observer->turn);
    }
    return left;
}

static void lag_all(struct subscribers *group)
{
    while (!list_is_empty(&group->listening)) {
        lag(CONTAINER_OF(group->listening.next, struct observer, listens));
    }
}

static void fail_all(struct subscribers *group, const struct error *error)
{
    while (!list_is_empty(&group->observers)) {
        struct observer *observer = CONTAINER_OF(group->observers.next, struct observer, of_group);
        struct call *call = observer->call;
        subscribers_remove(observer);
        call_fail(call, error->code, str_of(error->text));
    }
}

/* One step of a group that has something to do; returns the writes that are left. */
static unsigned step(struct subscribers *group, unsigned left)
{
    struct observe_worker *worker = group->worker;
    const struct topic *topic = group->topic;
    if (group->change != NULL) {
        return tell_change(group, left);
    }
    lock(worker);
    if (group->lost) {
        group->lost = false;
        unlock(worker);
        lag_all(group);
        return left;
    }
    if (topic->stale && topic->state == TOPIC_READY && !group->deaf) {
        unlock(worker);
        topic_refresh(worker, group->topic);
        return left;
    }
    group->change = queue_take(group);
    group->next = group->listening.next;
    bool failed = topic->state == TOPIC_FAILED;
    struct observer *observer = NULL;
    bool last = false;
    if (group->change == NULL && topic->state == TOPIC_READY && !list_is_empty(&group->asking)) {
        observer = observer_of_turn(group->asking.next);
        last = snapshot_step(worker, topic, observer);
    }
    if (group->change == NULL && observer == NULL) {
        list_remove(&group->busy);
    } else {
        list_move(&worker->busy, &group->busy); /* behind the others */
    }
    unlock(worker);
    if (failed) {
        fail_all(group, &topic->error);
    } else if (observer != NULL) {
        left = tell_parts(worker, observer, last, left);
    }
    return left;
}

static struct subscribers *first_busy(struct observe_worker *worker)
{
    lock(worker);
    struct list *first = list_is_empty(&worker->busy) ? NULL : worker->busy.next;
    unlock(worker);
    return first != NULL ? CONTAINER_OF(first, struct subscribers, busy) : NULL;
}

static void run(struct loop *loop, struct loop_task *task)
{
    struct observe_worker *worker = CONTAINER_OF(task, struct observe_worker, task);
    struct subscribers *group = first_busy(worker);
    worker->turns++;
    for (unsigned left = WRITES_A_TURN; group != NULL && left > 0; group = first_busy(worker)) {
        left = step(group, left);
    }
    if (group != NULL) {
        loop_at_end(loop, LOOP_STAGE_FREE, task); /* when connections have sent what they were told */
    }
}

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct observe_worker *worker = CONTAINER_OF(message, struct observe_worker, message);
    lock(worker);
    worker->posted = false;
    unlock(worker);
    if (!worker->task.queued) {
        run(loop, &worker->task);
    }
}

/* --- coming and going --- */

/* Every other topic is authorized as a whole. */
static bool needs_filter(const struct observer *observer)
{
    return str_eq(observer->group->topic->kind, STR(KIND_ANY)) &&
           !authorize_view(observer->call, STR("*"), STR("*"));
}

void subscribers_reauthorize(struct observe_worker *worker)
{
    for (struct list *group = worker->groups.next; group != &worker->groups; group = group->next) {
        struct list *observers = &CONTAINER_OF(group, struct subscribers, of_worker)->observers;
        for (struct list *at = observers->next; at != observers; at = at->next) {
            struct observer *observer = CONTAINER_OF(at, struct observer, of_group);
            bool was_filtered = observer->filtered;
            observer->filtered = needs_filter(observer);
            if ((was_filtered || observer->filtered) && !list_is_empty(&observer->listens)) {
                lag(observer);
            }
        }
    }
}

void subscribers_add(struct subscribers *group, struct observer *observer)
{
    struct observe_worker *worker = group->worker;
    observer->group = group;
    observer->filtered = needs_filter(observer);
    list_init(&observer->listens);
    list_insert(&group->observers, &observer->of_group);
    list_insert(&group->asking, &observer->turn);
    loop_timer_stop(worker->worker->loop, &group->leave);
    lock(worker);
    group->deaf = false;
    subscribers_wake(group, NULL);
    unlock(worker);
}

void subscribers_remove(struct observer *observer)
{
    struct subscribers *group = observer->group;
    struct observe_worker *worker = group->worker;
    struct loop *loop = worker->worker->loop;
    stop_listening(observer);
    list_remove(&observer->turn);
    list_remove(&observer->of_group);
    if (list_is_empty(&group->observers)) {
        lock(worker);
        group->deaf = true;
        queue_clear(group);
        unlock(worker);
        loop_timer_start(loop, &group->leave, mono_add_ms(loop_now(loop), LEAVE_MS));
    }
}

static void leave_fire(struct loop *loop, struct loop_timer *timer)
{
    topic_leave(CONTAINER_OF(timer, struct subscribers, leave));
}

/* --- life --- */

struct subscribers *subscribers_new(struct observe_worker *worker, struct topic *topic)
{
    struct subscribers *group = mem_zalloc(sizeof *group);
    group->worker = worker;
    group->topic = topic;
    group->deaf = true;
    group->leave.fire = leave_fire;
    list_init(&group->busy);
    list_init(&group->observers);
    list_init(&group->listening);
    list_init(&group->asking);
    list_insert(&worker->groups, &group->of_worker);
    list_insert(&topic->groups, &group->of_topic);
    return group;
}

void subscribers_free(struct subscribers *group)
{
    assert(list_is_empty(&group->observers));
    loop_timer_stop(group->worker->worker->loop, &group->leave);
    if (group->change != NULL) {
        change_drop(group->change);
    }
    queue_clear(group);
    list_remove(&group->busy);
    list_remove(&group->of_worker);
    list_remove(&group->of_topic);
    mem_free(group);
}

void subscribers_worker_init(struct observe_worker *worker, struct observe *observe, struct api_worker *api)
{
    *worker = (struct observe_worker){.observe = observe, .worker = api};
    worker->message.deliver = deliver;
    worker->task.run = run;
    worker->look.fire = look_fire;
    list_init(&worker->busy);
    list_init(&worker->slow);
    list_init(&worker->groups);
}

void subscribers_worker_fini(struct observe_worker *worker)
{
    assert(list_is_empty(&worker->slow));
    while (!list_is_empty(&worker->groups)) {
        topic_leave(CONTAINER_OF(worker->groups.next, struct subscribers, of_worker));
    }
    loop_timer_stop(worker->worker->loop, &worker->look);
    mem_free(worker->parts);
}

void subscribers_finish(struct observe_worker *worker)
{
    struct error error = ERROR_NONE;
    (void)error_set(&error, EA_LEAVING, "%s", err_text(EA_LEAVING));
    for (struct list *at = worker->groups.next; at != &worker->groups; at = at->next) {
        fail_all(CONTAINER_OF(at, struct subscribers, of_worker), &error);
    }
}
