/* Builds what an observer receives first: a snapshot of its topic, or the changes that it has missed. */
#include "api/observe/internal.h"
#include "base/mem.h"
#include "scheduler/scheduler.h"

/* One snapshot_step() stops after this many events or map buckets, so that it holds the lock only briefly. */
#define EVENTS_PER_STEP  64
#define BUCKETS_PER_STEP 4096

static bool topic_has(const struct topic *topic, struct str kind, struct str election)
{
    if (topic->key.election.n > 0 && !str_eq(topic->key.election, election)) {
        return false;
    }
    return str_eq(topic->key.kind, STR(KIND_ANY)) || str_eq(topic->key.kind, kind);
}

static void append_event(struct observe_worker *worker, struct observe_change *event)
{
    if (worker->n_snapshot_events == worker->snapshot_capacity) {
        worker->snapshot_capacity =
            worker->snapshot_capacity == 0 ? EVENTS_PER_STEP : 2 * worker->snapshot_capacity;
        worker->snapshot_events =
            mem_realloc(worker->snapshot_events, worker->snapshot_capacity * sizeof(struct observe_change *));
    }
    worker->snapshot_events[worker->n_snapshot_events++] = event;
}

/*
 * Adds a `lagged`, `complete` or `vacant` event. Set `last` if the event ends a snapshot. The event then
 * carries an event ID, from which the client can resume after a reconnect.
 */
static void add_leaderless_event(struct observe_worker *worker, const struct topic *topic, const char *action,
                                 bool last)
{
    append_event(worker, change_new(&(struct change_fields){
                             .action = action,
                             .at = loop_wall(worker->api_worker->loop),
                             .kind = topic->key.kind,
                             .election = topic->key.election,
                             .id = last ? worker->observe->last : CHANGE_ID_PARTIAL,
                         }));
}

struct snapshot_context {
    struct observe_worker *worker;
    const struct observer *observer;
    bool is_single_election; /* If true, the snapshot is one event, which carries the ID to resume from. */
};

static void add_leader(void *arg, const struct leader_cache_entry *entry)
{
    const struct snapshot_context *context = arg;
    if (!subscribers_wants(context->observer, entry->key.kind, entry->key.election)) {
        return;
    }
    append_event(context->worker,
                 change_new(&(struct change_fields){
                     .action = CHANGE_LEADS,
                     .at = entry->since,
                     .kind = entry->key.kind,
                     .election = entry->key.election,
                     .leader = entry->leader,
                     .metadata = entry->metadata,
                     .token = entry->token,
                     .id = context->is_single_election ? context->worker->observe->last : CHANGE_ID_PARTIAL,
                 }));
}

static bool is_observed_vacancy(const struct observer *observer, struct str kind, struct str election)
{
    const struct topic *topic = observer->group->topic;
    return topic_has(topic, kind, election) && !leader_cache_has_leader(&topic->cache, kind, election) &&
           subscribers_wants(observer, kind, election);
}

static void add_expiry(void *arg, const struct election_event *event)
{
    const struct snapshot_context *context = arg;
    if (is_observed_vacancy(context->observer, event->kind, event->election)) {
        append_event(context->worker, change_new(&(struct change_fields){
                                          .action = election_action_name(event->action),
                                          .at = event->at,
                                          .kind = event->kind,
                                          .election = event->election,
                                          .leader = event->leader,
                                          .token = event->token,
                                          .id = CHANGE_ID_PARTIAL,
                                      }));
    }
}

static void add_if_vacant(void *arg, struct str kind, struct str election)
{
    const struct snapshot_context *context = arg;
    if (is_observed_vacancy(context->observer, kind, election)) {
        append_event(context->worker, change_new(&(struct change_fields){
                                          .action = CHANGE_VACANT,
                                          .at = loop_wall(context->worker->api_worker->loop),
                                          .kind = kind,
                                          .election = election,
                                          .id = CHANGE_ID_PARTIAL,
                                      }));
    }
}

/*
 * Collects the changes that a reconnecting observer has missed. Returns false if they are not all available.
 */
static bool resume(struct observe_worker *worker, const struct topic *topic, const struct observer *observer)
{
    const struct observe *observe = worker->observe;
    struct change_id seen = observer->last;
    struct change_id newest = observe->last;
    if (seen.number < topic->since || seen.number > newest.number ||
        newest.number - seen.number >= RECENT_CHANGES) {
        return false;
    }
    const struct observe_change *at = observe->recent[seen.number % RECENT_CHANGES];
    if (seen.token != (at != NULL ? at->id.token : 0)) {
        return false; /* The ID is from another agent, or from before a restart. */
    }
    for (uint64_t i = seen.number + 1; i <= newest.number; i++) {
        struct observe_change *change = observe->recent[i % RECENT_CHANGES];
        if (change != NULL && topic_has(topic, change->kind, change->election) &&
            subscribers_wants(observer, change->kind, change->election)) {
            change_retain(change);
            append_event(worker, change);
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
        add_leaderless_event(worker, topic, CHANGE_LAGGED, false);
    }
    struct snapshot_context context = {worker, observer, topic->key.election.n > 0};
    size_t before = worker->n_snapshot_events;
    for (unsigned buckets = 0; buckets < BUCKETS_PER_STEP && worker->n_snapshot_events < EVENTS_PER_STEP;
         buckets++) {
        observer->cursor = leader_cache_scan(&topic->cache, observer->cursor, add_leader, &context);
        if (observer->cursor == 0) {
            if (!context.is_single_election && observer->include_expired) {
                expiries_for_each(&worker->observe->expiries, loop_wall(worker->api_worker->loop), add_expiry,
                                  &context);
            }
            if (!context.is_single_election && observer->include_vacant) {
                /*
                 * This takes the scheduler's lock while observe->lock is held. That cannot deadlock, because
                 * the scheduler never calls this module while it holds its own lock.
                 */
                scheduler_each_waiting(worker->api_worker->api->scheduler, add_if_vacant, &context);
            }
            if (!context.is_single_election) {
                add_leaderless_event(worker, topic, CHANGE_COMPLETE, true);
            } else if (worker->n_snapshot_events == before) {
                add_leaderless_event(worker, topic, CHANGE_VACANT, true);
            }
            return true;
        }
    }
    return false;
}
