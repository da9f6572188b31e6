#include "scheduler/queue.h"

#include "base/mem.h"

/* How long a vacancy is left to a better waiter at another agent, and to the target of a handover whose agent has gone silent.
 * The second covers the interval at which a handover repeats its announcement. */
#define YIELD_MS          250
#define YIELD_HANDOVER_MS 1500

static struct waiter *waiter_at(struct line_place *place)
{
    return place != NULL ? CONTAINER_OF(place, struct waiter, place) : NULL;
}

struct waiter *queue_first(const struct lines *lines, struct str kind, struct str election)
{
    return waiter_at(line_first(lines, kind, election));
}

struct waiter *queue_next(const struct waiter *waiter)
{
    return waiter_at(line_next(&waiter->place));
}

struct waiter *queue_find(struct waiter *from, struct str candidate)
{
    while (from != NULL && (from->hands_over || !str_eq(from->bid.candidate, candidate))) {
        from = queue_next(from);
    }
    return from;
}

struct waiter *queue_target(struct waiter *handover)
{
    struct waiter *target = queue_find(handover, handover->bid.candidate);
    return target != NULL ? target : handover;
}

/* Who was named by a handover makes no place for those who stood then. */
bool queue_outranks(const struct waiter *leader, int32_t priority, struct mono since)
{
    return leader->leaves ||
           (priority < leader->bid.priority && !(leader->named && !mono_before(leader->since, since)));
}

struct waiter *queue_rival(const struct scheduler *scheduler, const struct waiter *leader)
{
    struct waiter *at = queue_first(&scheduler->lines, leader->bid.kind, leader->bid.election);
    for (; at != NULL; at = queue_next(at)) {
        bool spares = at->spares || at->spared == leader->token;
        bool moves = at->drain_ms > 0 && !str_eq(at->bid.candidate, leader->bid.candidate);
        if (at->hands_over ? moves : queue_outranks(leader, at->bid.priority, at->since) && !spares) {
            return at;
        }
    }
    return NULL;
}

/* --- Wake-ups --- */

void queue_wake(struct waiter *waiter)
{
    struct scheduler_worker *worker = waiter->worker;
    if (list_is_empty(&waiter->called)) {
        list_insert(&worker->called, &waiter->called);
    }
    if (!worker->posted) {
        worker->posted = true;
        loop_post(worker->loop, &worker->message);
    }
}

void queue_notify(struct waiter *leader, enum waiter_notice notice)
{
    leader->notices |= (uint8_t)(1U << notice);
    queue_wake(leader);
}

void queue_withdraw(struct scheduler *scheduler, const struct waiter_bid *bid, uint64_t token,
                    struct str candidate)
{
    struct waiter *at = queue_first(&scheduler->lines, bid->kind, bid->election);
    for (; at != NULL; at = queue_next(at)) {
        if (at->offer == token && !str_eq(at->bid.candidate, candidate)) {
            at->offer = 0;
        }
    }
}

void queue_offer(struct scheduler *scheduler, struct waiter *heir, uint64_t token, bool named,
                 struct lease_version version)
{
    queue_withdraw(scheduler, &heir->bid, token, heir->bid.candidate);
    heir->offer = token;
    heir->work->offered = version;
    heir->named = named;
    queue_wake(heir);
}

/* --- Joining and leaving --- */

void queue_join(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    const struct election_request *request = waiter->request;
    uv_mutex_lock(&scheduler->lock);
    line_join(&scheduler->lines, &waiter->place, request->kind, request->election,
              waiter->hands_over ? INT32_MIN : request->priority);
    list_insert(&waiter->worker->waiters, &waiter->work->of_worker);
    atomic_fetch_add_explicit(&scheduler->waiting, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&scheduler->guarded, waiter->hands_over, memory_order_relaxed);
    struct waiter *leader = queue_first(&scheduler->leaders, request->kind, request->election);
    for (; leader != NULL; leader = queue_next(leader)) {
        if (queue_rival(scheduler, leader) == waiter) {
            queue_notify(leader, WAITER_CHALLENGED);
        }
    }
    uv_mutex_unlock(&scheduler->lock);
}

/* Nobody takes what was left to it: its leader looks for another. */
static void decline(struct scheduler *scheduler, struct waiter *waiter)
{
    struct waiter *leader = queue_first(&scheduler->leaders, waiter->bid.kind, waiter->bid.election);
    for (; leader != NULL; leader = queue_next(leader)) {
        if (leader->token == waiter->offer) {
            queue_notify(leader, WAITER_CHALLENGED);
        }
    }
    waiter->offer = 0;
}

/* A handover sleeps while its target takes the lease. When the target leaves, the handover is either complete or must act itself. */
static void wake_handover(const struct scheduler *scheduler, const struct waiter *target)
{
    struct waiter *at = queue_first(&scheduler->lines, target->bid.kind, target->bid.election);
    if (at != NULL && at->hands_over && str_eq(at->bid.candidate, target->bid.candidate)) {
        queue_wake(at);
    }
}

void queue_leave(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    if (waiter->place.line != NULL) {
        struct line_place *next = line_leave(&scheduler->lines, &waiter->place);
        list_remove(&waiter->work->of_worker);
        atomic_fetch_sub_explicit(&scheduler->waiting, 1, memory_order_relaxed);
        atomic_fetch_sub_explicit(&scheduler->guarded, waiter->hands_over, memory_order_relaxed);
        if (next != NULL) {
            queue_wake(CONTAINER_OF(next, struct waiter, place));
        } else {
            wake_handover(scheduler, waiter);
        }
        if (waiter->offer != 0) {
            decline(scheduler, waiter);
        }
    }
    list_remove(&waiter->called);
    uv_mutex_unlock(&scheduler->lock);
}

void queue_spare(struct waiter *waiter, uint64_t token)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    waiter->spared = token;
    waiter->spares = false;
    uv_mutex_unlock(&scheduler->lock);
}

/* --- Turns --- */

/* The target of a handover campaigns for itself if it waits here. That also completes a handover whose agent has gone silent.
 * Returns whether the turn went to another waiter. */
static bool choose(struct scheduler *scheduler, struct waiter *first)
{
    const struct remote *handover =
        remote_first(&scheduler->remote_handovers, first->bid.kind, first->bid.election);
    struct waiter *target = first->hands_over ? queue_target(first) : NULL;
    if (target == NULL && handover != NULL && !remote_is_live(handover, loop_now(first->worker->loop))) {
        target = queue_find(first, handover->candidate);
    }
    if (target == NULL || target->hands_over) {
        return false;
    }
    target->free = true;
    target->chosen = true;
    if (target != first) {
        queue_wake(target);
    }
    return target != first;
}

/* The candidate at another agent that should fill a vacancy before this waiter. */
static struct remote *preferred(const struct waiter *waiter)
{
    const struct scheduler *scheduler = scheduler_of(waiter);
    const struct waiter_bid *bid = &waiter->bid;
    if (waiter->hands_over || waiter->chosen) {
        return NULL;
    }
    struct remote *remote = remote_first(&scheduler->remote_handovers, bid->kind, bid->election);
    if (remote != NULL) {
        return str_eq(remote->candidate, bid->candidate) ? NULL : remote;
    }
    remote = remote_first(&scheduler->remote_waiters, bid->kind, bid->election);
    return remote != NULL && remote->place.priority < bid->priority ? remote : NULL;
}

struct mono queue_yields_until(const struct waiter *waiter)
{
    const struct remote *remote = preferred(waiter);
    return remote != NULL ? remote->reserved : (struct mono){0};
}

/* Behind the lock: another agent hands the election over to somebody else. */
static bool is_barred(const struct scheduler *scheduler, const struct waiter *waiter)
{
    return !waiter->hands_over &&
           remote_blocks(&scheduler->remote_handovers, waiter->request, loop_now(waiter->worker->loop));
}

struct queue_turn queue_take_turn(struct waiter *waiter, bool active)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct queue_turn turn = {.campaigns = false};
    uv_mutex_lock(&scheduler->lock);
    bool may = waiter->chosen || line_is_first(&waiter->place);
    if (active && waiter->place.line != NULL) {
        turn.offer = waiter->offer;
        turn.version = waiter->offer != 0 ? waiter->work->offered : turn.version;
        turn.campaigns = may && (waiter->free || !waiter->exclusive) &&
                         !mono_before(loop_now(waiter->worker->loop), queue_yields_until(waiter)) &&
                         !is_barred(scheduler, waiter) && !choose(scheduler, waiter);
    }
    turn.named = waiter->chosen || waiter->hands_over;
    waiter->offer = 0;
    waiter->named = turn.offer != 0 ? waiter->named : waiter->chosen;
    waiter->work->takes_handover = turn.offer != 0 && waiter->named;
    waiter->free = false;
    waiter->chosen = false;
    uv_mutex_unlock(&scheduler->lock);
    return turn;
}

struct mono queue_vacant(struct waiter *waiter, bool active)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct mono now = loop_now(waiter->worker->loop);
    uv_mutex_lock(&scheduler->lock);
    bool is_next = active && (waiter->free || line_is_first(&waiter->place)) &&
                   !is_barred(scheduler, waiter) && !choose(scheduler, waiter);
    struct remote *remote = is_next ? preferred(waiter) : NULL;
    if (remote != NULL && remote->reserved.us == MONO_NEVER.us) {
        remote->reserved = mono_add_ms(now, remote->named ? YIELD_HANDOVER_MS : YIELD_MS);
    }
    bool yields = remote != NULL && mono_before(now, remote->reserved);
    struct mono until = yields ? remote->reserved : MONO_NEVER;
    waiter->free = is_next && !yields;
    uv_mutex_unlock(&scheduler->lock);
    return until;
}

void queue_locked(struct waiter *waiter, struct mono until)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    struct remote *remote = preferred(waiter);
    if (remote != NULL) {
        remote->reserved = mono_add_ms(until, YIELD_MS);
    }
    uv_mutex_unlock(&scheduler->lock);
}

void queue_override(struct waiter *handover, uint64_t token)
{
    struct scheduler *scheduler = scheduler_of(handover);
    uv_mutex_lock(&scheduler->lock);
    queue_offer(scheduler, queue_target(handover), token, true, (struct lease_version){0});
    uv_mutex_unlock(&scheduler->lock);
}

struct queue_outlook queue_outlook(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool first = line_is_first(&waiter->place);
    struct queue_outlook patience = {
        .looks = first,
        .hurries = waiter->offer != 0 || (waiter->free && (first || waiter->chosen)),
    };
    uv_mutex_unlock(&scheduler->lock);
    return patience;
}

/* Behind the lock: who has come first of those that name options; NULL: nobody does. */
static const struct waiter *first_with_options(const struct waiter *first)
{
    const struct waiter *found = NULL;
    for (const struct waiter *at = first; at != NULL; at = queue_next(at)) {
        bool is_earlier = found == NULL || at->place.arrival < found->place.arrival;
        found = election_options_are_set(&at->bid.options) && is_earlier ? at : found;
    }
    return found;
}

/* Only the first may campaign. */
bool queue_propose_options(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct election_request *request = waiter->request;
    const struct waiter *names = NULL;
    /* Options that an operator clears later must stay cleared. */
    waiter->work->proposed_options |= election_options_are_set(&request->lease.options);
    if (waiter->work->proposed_options || waiter->hands_over) {
        return false;
    }
    uv_mutex_lock(&scheduler->lock);
    if (line_is_first(&waiter->place)) {
        names = is_barred(scheduler, waiter) ? NULL : first_with_options(waiter);
    } else if (waiter->place.line != NULL && election_options_are_set(&request->options)) {
        queue_wake(queue_first(&scheduler->lines, request->kind, request->election));
    }
    if (names != NULL) {
        waiter->work->proposed_options = true;
        waiter->bid.options = names->bid.options;
        request->options = names->bid.options;
    }
    uv_mutex_unlock(&scheduler->lock);
    return names != NULL;
}

/* --- Abandoned campaigns --- */

void queue_abandon(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    const struct election_request *request = waiter->request;
    uv_mutex_lock(&scheduler->lock);
    line_join(&scheduler->gone, &waiter->work->gone, request->kind, request->election, 0);
    atomic_fetch_add_explicit(&scheduler->waiting, 1, memory_order_relaxed);
    uv_mutex_unlock(&scheduler->lock);
}

void queue_forget(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    if (waiter->work->gone.line != NULL) { /* only its own lane changes that */
        uv_mutex_lock(&scheduler->lock);
        (void)line_leave(&scheduler->gone, &waiter->work->gone);
        atomic_fetch_sub_explicit(&scheduler->waiting, 1, memory_order_relaxed);
        uv_mutex_unlock(&scheduler->lock);
    }
}

bool queue_return_grant(struct waiter *waiter, uint64_t token)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool is_free = waiter->work->counted != token;
    uv_mutex_unlock(&scheduler->lock);
    return is_free;
}
