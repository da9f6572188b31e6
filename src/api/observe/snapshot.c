/* Builds what an observer receives first: a snapshot of its topic, or the changes that it has missed. */
#include "api/observe/internal.h"
#include "base/mem.h"
#include "scheduler/scheduler.h"

/* Parts of the present state in one go, and how much of the standings is looked through for them. */
#define PARTS_A_STEP 64
#define LOOKS_A_STEP 4096

static bool topic_has(const struct topic *topic, struct str kind, struct str election)
{
    if (topic->election.n > 0 && !str_eq(topic->election, election)) {
        return false;
    }
    return str_eq(topic->kind, STR(KIND_ANY)) || str_eq(topic->kind, kind);
}

static void add_part(struct observe_worker *worker, struct change *part)
{
    if (worker->n_parts == worker->parts_room) {
        worker->parts_room = worker->parts_room == 0 ? PARTS_A_STEP : 2 * worker->parts_room;
        worker->parts = mem_realloc(worker->parts, worker->parts_room * sizeof(struct change *));
    }
    worker->parts[worker->n_parts++] = part;
}

/* A word about the stream itself, or about an election that nobody leads. */
static void add_word(struct observe_worker *worker, const struct topic *topic, const char *action, bool last)
{
    add_part(worker, change_new(&(struct change_words){
                         .action = action,
                         .at = loop_wall(worker->worker->loop),
                         .kind = topic->kind,
                         .election = topic->election,
                         .id = last ? worker->observe->last : (struct change_id){0, 0},
                     }));
}

struct presenting {
    struct observe_worker *worker;
    const struct observer *observer;
    bool alone; /* an election by itself: the first part is the last */
};

static void present_standing(void *arg, const struct standing *standing)
{
    const struct presenting *presenting = arg;
    if (!subscribers_wants(presenting->observer, standing->kind, standing->election)) {
        return;
    }
    add_part(presenting->worker,
             change_new(&(struct change_words){
                 .action = CHANGE_LEADS,
                 .at = standing->since,
                 .kind = standing->kind,
                 .election = standing->election,
                 .leader = standing->leader,
                 .metadata = standing->metadata,
                 .token = standing->token,
                 .id = presenting->alone ? presenting->worker->observe->last : (struct change_id){0, 0},
             }));
}

static void present_if_vacant(void *arg, struct str kind, struct str election)
{
    const struct presenting *presenting = arg;
    const struct topic *topic = presenting->observer->group->topic;
    if (topic_has(topic, kind, election) && !standings_is_led(&topic->standings, kind, election) &&
        subscribers_wants(presenting->observer, kind, election)) {
        add_part(presenting->worker, change_new(&(struct change_words){
                                         .action = CHANGE_VACANT,
                                         .at = loop_wall(presenting->worker->worker->loop),
                                         .kind = kind,
                                         .election = election,
                                     }));
    }
}

/* An observer comes back: what it has missed, if all of that is remembered. */
static bool resume(struct observe_worker *worker, const struct topic *topic, const struct observer *observer)
{
    const struct observe *observe = worker->observe;
    struct change_id seen = observer->last;
    struct change_id newest = observe->last;
    if (seen.number < topic->since || seen.number > newest.number ||
        newest.number - seen.number >= RECENT_CHANGES) {
        return false;
    }
    const struct change *at = observe->recent[seen.number % RECENT_CHANGES];
    if (seen.token != (at != NULL ? at->id.token : 0)) {
        return false; /* another agent's, or from before the start */
    }
    for (uint64_t i = seen.number + 1; i <= newest.number; i++) {
        struct change *change = observe->recent[i % RECENT_CHANGES];
        if (change != NULL && topic_has(topic, change->kind, change->election) &&
            subscribers_wants(observer, change->kind, change->election)) {
            change_use(change);
            add_part(worker, change);
        }
    }
    return true;
}

bool snapshot_step(struct observe_worker *worker, const struct topic *topic, struct observer *observer)
{
    if (observer->last.number != 0 && resume(worker, topic, observer)) {
        return true;
    }
    observer->last.number = 0;
    if (observer->lagged) {
        observer->lagged = false;
        add_word(worker, topic, CHANGE_LAGGED, false);
    }
    struct presenting presenting = {worker, observer, topic->election.n > 0};
    size_t before = worker->n_parts;
    for (unsigned looks = 0; looks < LOOKS_A_STEP && worker->n_parts < PARTS_A_STEP; looks++) {
        observer->cursor = standings_walk(&topic->standings, observer->cursor, present_standing, &presenting);
        if (observer->cursor == 0) {
            if (!presenting.alone && observer->include_vacant) {
                /* Lock order: the scheduler never calls Observe while it holds its own lock. */
                scheduler_each_waiting(worker->worker->api->scheduler, present_if_vacant, &presenting);
            }
            if (!presenting.alone) {
                add_word(worker, topic, CHANGE_COMPLETE, true);
            } else if (worker->n_parts == before) {
                add_word(worker, topic, CHANGE_VACANT, true);
            }
            return true;
        }
    }
    return false;
}
