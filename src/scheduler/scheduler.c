#include "scheduler/scheduler.h"

#include <stdlib.h>

#include "base/mem.h"
#include "scheduler/peers.h"

#define SHOWN_MAX 64 /* local waiters in the result of an OP_INFO */

/* --- Inputs from the store --- */

/* Tells those whose tenure that ended, or who were replaced. */
static void shake(struct scheduler *scheduler, const struct election_event *event, bool over)
{
    struct waiter *at = queue_first(&scheduler->leaders, event->kind, event->election);
    for (; at != NULL; at = queue_next(at)) {
        if (event->token > at->token || (event->token == at->token && over)) {
            bool made_place =
                event->action == ACTION_HANDED_OVER && str_eq(event->previous, at->bid.candidate);
            at->spared = made_place ? event->token : at->spared;
            queue_notify(at, WAITER_LEASE_CHANGED);
        }
    }
}

void scheduler_event(struct scheduler *scheduler, const struct election_event *event)
{
    bool over = event->action != ACTION_ELECTED && event->action != ACTION_HANDED_OVER;
    if (scheduler->waiting == 0 && scheduler->remote_waiters.n == 0) {
        return;
    }
    uv_mutex_lock(&scheduler->lock);
    struct waiter *first = queue_first(&scheduler->lines, event->kind, event->election);
    if (first != NULL && (over || first->hands_over)) {
        first->free = first->free || over;
        queue_wake(first);
    }
    if (!over) {
        (void)remote_remove(&scheduler->remote_waiters, event->kind, event->election, event->leader, 0);
        (void)remote_remove(&scheduler->remote_handovers, event->kind, event->election, event->leader, 0);
    }
    shake(scheduler, event, over);
    uv_mutex_unlock(&scheduler->lock);
}

void scheduler_message(struct scheduler *scheduler, struct str text)
{
    struct peer_message message;
    if (peer_message_parse(text, &message)) {
        peers_receive(&scheduler->workers[0], &message);
    }
}

/* --- Requests that bypass the queue --- */

/* Runs before the request reaches the store, which may merge it with the stream's own renewal into one lease version. */
static void note_renewal(struct waiter *leader, const struct election_request *request)
{
    for (; leader != NULL; leader = queue_find(queue_next(leader), request->candidate)) {
        if (leader->tracks_renewals && (request->token == 0 || request->token == leader->token)) {
            leader->client_renewed = true;
            if (request->op == OP_RENEW) {
                queue_notify(leader, WAITER_RENEWED);
            }
        }
    }
}

struct mono scheduler_allow(struct scheduler *scheduler, const struct election_request *request,
                            struct mono now)
{
    if (scheduler->guarded == 0 && scheduler->remote_handovers.n == 0) {
        return MONO_NEVER;
    }
    uv_mutex_lock(&scheduler->lock);
    struct mono until = MONO_NEVER;
    remote_expire(&scheduler->remote_handovers, now);
    const struct waiter *first = queue_first(&scheduler->lines, request->kind, request->election);
    bool moves = first != NULL && first->hands_over && !str_eq(first->bid.candidate, request->candidate);
    bool moves_elsewhere = remote_blocks(&scheduler->remote_handovers, request, now);
    struct waiter *leader =
        queue_find(queue_first(&scheduler->leaders, request->kind, request->election), request->candidate);
    note_renewal(leader, request);
    if (leader != NULL && leader->finish.us != 0) {
        until = leader->finish;
    } else if (moves) { /* who holds a stream is just being told how long it has */
        until = leader != NULL ? mono_add_ms(now, first->drain_ms) : now;
    } else if (moves_elsewhere && leader == NULL) {
        until = now;
    }
    uv_mutex_unlock(&scheduler->lock);
    return until;
}

/*
 * A lease won for a client that has left is resigned, unless another call has reported it. If the resignation is already in flight,
 * or the other call is at another agent, that call has changed the lease's version and the store rejects the resignation.
 */
void scheduler_keep_grant(struct scheduler *scheduler, const struct election_request *request)
{
    uint64_t token = request->lease.token;
    if (atomic_load_explicit(&scheduler->waiting, memory_order_relaxed) == 0) {
        return;
    }
    uv_mutex_lock(&scheduler->lock);
    struct line_place *gone = line_first(&scheduler->gone, request->kind, request->election);
    for (; gone != NULL; gone = line_next(gone)) {
        struct waiter_work *work = CONTAINER_OF(gone, struct waiter_work, gone);
        if (str_eq(work->waiter->bid.candidate, request->candidate)) {
            work->counted = token;
        }
    }
    /* Its old call may have been left, and not know it yet. */
    struct waiter *at = queue_first(&scheduler->lines, request->kind, request->election);
    for (; at != NULL; at = queue_next(at)) {
        at->work->counted = str_eq(at->bid.candidate, request->candidate) ? token : at->work->counted;
    }
    uv_mutex_unlock(&scheduler->lock);
}

/* --- Queries --- */

bool scheduler_is_waiting(struct scheduler *scheduler, const struct election_request *request)
{
    if (atomic_load_explicit(&scheduler->waiting, memory_order_relaxed) == 0) {
        return false;
    }
    uv_mutex_lock(&scheduler->lock);
    struct waiter *at = queue_first(&scheduler->lines, request->kind, request->election);
    at = request->candidate.n > 0 ? queue_find(at, request->candidate) : at;
    uv_mutex_unlock(&scheduler->lock);
    return at != NULL;
}

/* Its row, or a new one behind the others. */
static struct election_candidate *row_of(struct election_info *info, struct str name)
{
    for (size_t i = 0; i < info->n_candidates; i++) {
        if (str_eq(info->candidates[i].name, name)) {
            return &info->candidates[i];
        }
    }
    info->candidates[info->n_candidates].leading = false;
    return &info->candidates[info->n_candidates++];
}

void scheduler_add_waiters(struct scheduler *scheduler, struct election_request *request, struct mono now,
                           struct wall wall)
{
    struct election_info *info = &request->info;
    if (atomic_load_explicit(&scheduler->waiting, memory_order_relaxed) == 0) {
        return;
    }
    struct election_candidate *old = info->candidates;
    size_t n = info->n_candidates;
    info->candidates = arena_alloc(request->arena, (n + SHOWN_MAX) * sizeof *old);
    if (n > 0) {
        memcpy(info->candidates, old, n * sizeof *old);
    }
    uv_mutex_lock(&scheduler->lock);
    const struct waiter *at = queue_first(&scheduler->lines, request->kind, request->election);
    /* A hold-off lasts longer for a candidate with a long term, which the store may not know of. */
    if (at != NULL && request->lease.leader.n == 0 &&
        mono_before(mono_max(now, request->blocked_until), at->work->held_off)) {
        election_request_block(request, BLOCK_HOLD_OFF, at->work->held_off);
    }
    for (; at != NULL && info->n_candidates < n + SHOWN_MAX; at = queue_next(at)) {
        if (!at->hands_over) {
            struct election_candidate *row = row_of(info, at->bid.candidate);
            row->name = arena_str(request->arena, at->bid.candidate);
            row->priority = at->bid.priority;
            row->last_seen = wall;
        }
    }
    uv_mutex_unlock(&scheduler->lock);
}

void scheduler_each_waiting(struct scheduler *scheduler,
                            void (*visit)(void *user, struct str kind, struct str election), void *user)
{
    uv_mutex_lock(&scheduler->lock);
    for (unsigned i = 0; i < scheduler->options.n_workers; i++) {
        const struct list *all = &scheduler->workers[i].waiters;
        for (struct list *at = all->next; at != all; at = at->next) {
            const struct waiter *waiter = CONTAINER_OF(at, struct waiter_work, of_worker)->waiter;
            if (line_is_first(&waiter->place)) {
                visit(user, waiter->bid.kind, waiter->bid.election);
            }
        }
    }
    uv_mutex_unlock(&scheduler->lock);
}

/* --- Invariants --- */

static const char *check_waiter(const struct waiter *waiter)
{
    const struct waiter_work *work = waiter->work;
    bool is_scheduled = wheel_started(&work->timer.entry) || !list_is_empty(&work->queued);
    if (waiter_is(waiter, WAITER_IDLE) || waiter_is(waiter, WAITER_RETURNING) ||
        waiter_is(waiter, WAITER_LEADING) || waiter->leaving) {
        return "a waiter that no longer waits is in a queue";
    }
    if (!waiter_is(waiter, WAITER_QUEUED)) {
        return is_scheduled ? "a waiter is scheduled for a second concurrent store operation" : NULL;
    }
    bool must_act = line_is_first(&waiter->place) || waiter->offer != 0;
    return must_act && !is_scheduled && list_is_empty(&waiter->called) ? "nothing will wake the next leader"
                                                                       : NULL;
}

const char *scheduler_check(const struct scheduler *scheduler)
{
    const char *violation = NULL;
    for (unsigned i = 0; i < scheduler->options.n_workers; i++) {
        const struct scheduler_worker *worker = &scheduler->workers[i];
        if (!list_is_empty(&worker->called) && !worker->posted) {
            return "a wake-up was not posted to its lane";
        }
        for (struct list *at = worker->waiters.next; at != &worker->waiters && violation == NULL;
             at = at->next) {
            violation = check_waiter(CONTAINER_OF(at, struct waiter_work, of_worker)->waiter);
        }
    }
    return violation;
}

/* --- Lifecycle --- */

struct scheduler *scheduler_new(const struct scheduler_options *options)
{
    struct scheduler *scheduler =
        mem_zalloc(sizeof *scheduler + options->n_workers * sizeof scheduler->workers[0]);
    uint64_t seed = rng_next(loop_rng(options->loops[0]));
    if (uv_mutex_init(&scheduler->lock) != 0) {
        abort(); /* out of memory */
    }
    scheduler->options = *options;
    lines_init(&scheduler->lines, seed);
    lines_init(&scheduler->leaders, seed);
    lines_init(&scheduler->gone, seed);
    remote_init(&scheduler->remote_waiters, seed);
    remote_init(&scheduler->remote_handovers, seed);
    for (unsigned i = 0; i < options->n_workers; i++) {
        scheduler->workers[i] = (struct scheduler_worker){
            .scheduler = scheduler, .loop = options->loops[i], .store = options->store, .index = i};
        waiter_worker_init(&scheduler->workers[i]);
    }
    return scheduler;
}

struct scheduler_worker *scheduler_worker(struct scheduler *scheduler, unsigned index)
{
    return &scheduler->workers[index];
}

bool scheduler_is_busy(struct scheduler *scheduler, unsigned index)
{
    struct scheduler_worker *own = &scheduler->workers[index];
    uv_mutex_lock(&scheduler->lock);
    bool posted = own->posted;
    uv_mutex_unlock(&scheduler->lock);
    return posted || own->next.queued;
}

void scheduler_free(struct scheduler *scheduler)
{
    remote_fini(&scheduler->remote_handovers);
    remote_fini(&scheduler->remote_waiters);
    lines_fini(&scheduler->gone);
    lines_fini(&scheduler->lines);
    lines_fini(&scheduler->leaders);
    uv_mutex_destroy(&scheduler->lock);
    mem_free(scheduler);
}
