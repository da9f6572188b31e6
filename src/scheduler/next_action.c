/* Decides which waiter campaigns and when, and so each waiter's next store operation. See queue.h. */
#include "scheduler/queue.h"

/*
 * When an election becomes vacant, waiters at this agent delay their campaign by this long if a candidate
 * with a better priority waits at another agent.
 */
#define YIELD_MS 250
/*
 * Replaces YIELD_MS if another agent started a handover and then stopped sending messages. The delay lets the
 * handover's target campaign first. It must exceed 1 s, the normal interval between a handover's messages.
 */
#define YIELD_HANDOVER_MS 1500

/* --- Predicates and lookups, which change nothing. The caller holds the lock. --- */

static struct departure *departure_of(const struct waiter *waiter)
{
    return departure_find(&scheduler_of(waiter)->departures, waiter->candidacy.kind,
                          waiter->candidacy.election);
}

static int64_t pause_ms(const struct waiter *waiter, const struct departure *departure)
{
    return waiter->is_handover ? 0
                               : departure_pause_ms(&scheduler_of(waiter)->departures, departure,
                                                    waiter->candidacy.candidate, waiter->work->past);
}

/* Returns the first of the waiters with the shortest pause, in the queue that `waiter` is in. */
static struct waiter *find_next(const struct waiter *waiter, const struct departure *departure)
{
    struct waiter *next =
        queue_first(&scheduler_of(waiter)->queues, waiter->candidacy.kind, waiter->candidacy.election);
    int64_t shortest_ms = pause_ms(next, departure);
    for (struct waiter *at = queue_next(next); at != NULL && shortest_ms > 0; at = queue_next(at)) {
        int64_t ms = pause_ms(at, departure);
        if (ms < shortest_ms) {
            next = at;
            shortest_ms = ms;
        }
    }
    return next;
}

bool queue_is_next(const struct waiter *waiter)
{
    const struct departure *departure = waiter->entry.queue != NULL ? departure_of(waiter) : NULL;
    return departure != NULL ? find_next(waiter, departure) == waiter : wait_queue_is_first(&waiter->entry);
}

/* Only the first waiter is notified of a vacancy. Returns the waiter that campaigns in its place, or NULL. */
static struct waiter *find_substitute(const struct waiter *waiter)
{
    return wait_queue_is_first(&waiter->entry) && !queue_is_next(waiter)
               ? find_next(waiter, departure_of(waiter))
               : NULL;
}

/*
 * Returns the target of a handover if it waits at this agent and should campaign, wherever it is in the queue.
 * Otherwise returns NULL. The result can be `first` itself. There are two cases:
 *
 *  - `first` is the handover request.
 *  - Another agent started the handover and then stopped sending messages.
 */
static struct waiter *find_local_target(struct waiter *first)
{
    if (first->is_handover) {
        return queue_find(first, first->candidacy.candidate);
    }
    const struct remote_candidate *handover = remote_first(&scheduler_of(first)->remote_handovers,
                                                           first->candidacy.kind, first->candidacy.election);
    return handover != NULL && !remote_is_live(handover, loop_now(first->worker->loop))
               ? queue_find(first, handover->candidate)
               : NULL;
}

/*
 * Returns the candidate at another agent that should be elected in preference to this waiter, or NULL. That
 * is a handover's target, or a candidate with a better priority.
 */
static struct remote_candidate *find_preferred_remote(const struct waiter *waiter)
{
    const struct scheduler *scheduler = scheduler_of(waiter);
    const struct waiter_candidacy *candidacy = &waiter->candidacy;
    if (waiter->is_handover || waiter->is_handover_target) {
        return NULL;
    }
    struct remote_candidate *remote =
        remote_first(&scheduler->remote_handovers, candidacy->kind, candidacy->election);
    if (remote != NULL) {
        return str_eq(remote->candidate, candidacy->candidate) ? NULL : remote;
    }
    remote = remote_first(&scheduler->remote_waiters, candidacy->kind, candidacy->election);
    return remote != NULL && remote->entry.priority < candidacy->priority ? remote : NULL;
}

struct mono queue_yields_until(const struct waiter *waiter)
{
    const struct remote_candidate *remote = find_preferred_remote(waiter);
    struct mono until = remote != NULL ? remote->reserved_until : (struct mono){0};
    if (waiter->is_handover || waiter->is_handover_target) {
        return until;
    }
    return mono_max(until, departure_paused_until(&scheduler_of(waiter)->departures, departure_of(waiter),
                                                  waiter->candidacy.candidate, waiter->work->past));
}

/* Returns whether another agent is handing the election over to a different candidate. */
static bool is_blocked_by_handover(const struct waiter *waiter)
{
    return !waiter->is_handover && remote_blocks(&scheduler_of(waiter)->remote_handovers, waiter->request,
                                                 loop_now(waiter->worker->loop));
}

/*
 * Returns whether another agent is handing the election over to this waiter. If the leader resigns, such a
 * target wins by an ordinary campaign.
 */
static bool is_remote_target(const struct waiter *waiter)
{
    const struct remote_candidate *handover = remote_first(
        &scheduler_of(waiter)->remote_handovers, waiter->candidacy.kind, waiter->candidacy.election);
    return handover != NULL && str_eq(handover->candidate, waiter->candidacy.candidate);
}

static bool may_campaign(const struct waiter *waiter, struct mono now)
{
    return (waiter->is_handover_target || queue_is_next(waiter)) &&
           (waiter->saw_vacancy || !waiter->is_exclusive) && !mono_before(now, queue_yields_until(waiter)) &&
           !is_blocked_by_handover(waiter);
}

static bool may_assign_vacancy(const struct waiter *waiter)
{
    return (waiter->saw_vacancy || wait_queue_is_first(&waiter->entry) || queue_is_next(waiter)) &&
           !is_blocked_by_handover(waiter);
}

/*
 * The other agent expects an expiry, but must learn of a resignation from the store. If that took longer than the
 * yield, a preempted leader would win again.
 */
static int64_t yield_ms(const struct waiter *waiter, const struct remote_candidate *remote)
{
    if (remote->is_handover) {
        return YIELD_HANDOVER_MS;
    }
    int64_t delay_ms = remote->leader_has_resigned ? store_event_delay_ms(waiter->worker->store) : 0;
    return YIELD_MS + (delay_ms < waiter->request->term_ms ? delay_ms : waiter->request->term_ms);
}

/* --- Steps that change the waiters --- */

/* `waiter` lets `nominee`, which can be the same waiter, campaign at its next operation. */
static void nominate(const struct waiter *waiter, struct waiter *nominee, bool is_handover_target)
{
    nominee->saw_vacancy = true;
    nominee->is_handover_target |= is_handover_target;
    if (nominee != waiter) {
        queue_wake(nominee);
    }
}

/* Records how the waiter would win by `action`, and clears the reasons for which it was woken. */
static void begin_action(struct waiter *waiter, const struct queue_action *action)
{
    if (action->offered_token == 0) { /* queue_offer() has set it otherwise */
        waiter->won_by_handover = waiter->is_handover_target || is_remote_target(waiter);
    }
    waiter->work->takes_handover = action->offered_token != 0 && waiter->won_by_handover;
    if (waiter->saw_vacancy) {
        deference_note_vacancy(&waiter->deference);
    }
    waiter->offered_token = 0;
    waiter->saw_vacancy = false;
    waiter->is_handover_target = false;
}

struct queue_action queue_next_action(struct waiter *waiter, bool is_active_agent)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct mono now = loop_now(waiter->worker->loop);
    struct queue_action action = {.should_campaign = false};
    uv_mutex_lock(&scheduler->lock);
    departures_expire(&scheduler->departures, now);
    bool may_write = is_active_agent && waiter->entry.queue != NULL;
    if (may_write && waiter->offered_token != 0) {
        action.offered_token = waiter->offered_token;
        action.version = waiter->work->offered_version;
    }
    if (may_write && may_campaign(waiter, now)) {
        struct waiter *target = find_local_target(waiter);
        if (target != NULL) {
            nominate(waiter, target, true);
        }
        action.should_campaign = target == NULL || target == waiter;
    }
    action.is_handover = waiter->is_handover_target || waiter->is_handover;
    begin_action(waiter, &action);
    uv_mutex_unlock(&scheduler->lock);
    return action;
}

/*
 * Gives a vacancy to the first of these: a handover's target, the substitute of a waiter that pauses, a candidate
 * with a head start, and the waiter itself. Returns the end of the head start, or MONO_NEVER.
 */
static struct mono assign_vacancy(struct waiter *waiter, struct mono now)
{
    struct waiter *target = find_local_target(waiter);
    if (target != NULL) {
        nominate(waiter, target, true);
    }
    if (target != NULL && target != waiter) {
        return MONO_NEVER;
    }
    if (!waiter->is_handover) {
        departure_note_vacancy(departure_of(waiter), now);
    }
    struct waiter *substitute = waiter->is_handover_target ? NULL : find_substitute(waiter);
    if (substitute != NULL) {
        nominate(waiter, substitute, false);
        return MONO_NEVER;
    }
    struct remote_candidate *remote = find_preferred_remote(waiter);
    if (remote != NULL && remote->reserved_until.us == MONO_NEVER.us) {
        remote->reserved_until = mono_add_ms(now, yield_ms(waiter, remote));
    }
    struct mono until = queue_yields_until(waiter);
    if (mono_before(now, until)) {
        return until;
    }
    nominate(waiter, waiter, false);
    return MONO_NEVER;
}

struct mono queue_note_vacancy(struct waiter *waiter, bool is_active_agent)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool may_assign = is_active_agent && may_assign_vacancy(waiter);
    waiter->saw_vacancy = false;
    struct mono until = may_assign ? assign_vacancy(waiter, loop_now(waiter->worker->loop)) : MONO_NEVER;
    uv_mutex_unlock(&scheduler->lock);
    return until;
}

void queue_note_lock_delay(struct waiter *waiter, struct mono until)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    struct remote_candidate *remote = find_preferred_remote(waiter);
    if (remote != NULL) {
        remote->reserved_until = mono_add_ms(until, YIELD_MS);
    }
    uv_mutex_unlock(&scheduler->lock);
}

struct queue_status queue_get_status(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool first = wait_queue_is_first(&waiter->entry) || queue_is_next(waiter);
    struct queue_status status = {
        .must_poll = first || queue_is_announcer(waiter),
        .was_woken =
            waiter->offered_token != 0 || (waiter->saw_vacancy && (first || waiter->is_handover_target)),
    };
    uv_mutex_unlock(&scheduler->lock);
    return status;
}

/* --- Election options --- */

/*
 * Among the waiters that specify election options, returns the one that arrived first. Returns NULL if no
 * waiter specifies any. The caller holds the lock.
 */
static const struct waiter *first_with_options(const struct waiter *first)
{
    const struct waiter *found = NULL;
    for (const struct waiter *at = first; at != NULL; at = queue_next(at)) {
        bool is_earlier = found == NULL || at->entry.arrival < found->entry.arrival;
        if (election_options_are_set(&at->candidacy.options) && is_earlier) {
            found = at;
        }
    }
    return found;
}

/*
 * Election options are stored by a campaign, and only the first waiter in a queue campaigns. The first waiter
 * therefore also submits the options that other waiters specify.
 */
bool queue_propose_options(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct election_request *request = waiter->request;
    const struct waiter *source = NULL;
    /*
     * Once this waiter has seen options on the election, it never proposes any. Otherwise it would set the
     * options again after an operator has cleared them.
     */
    waiter->work->proposed_options |= election_options_are_set(&request->lease.options);
    if (waiter->work->proposed_options || waiter->is_handover) {
        return false;
    }
    uv_mutex_lock(&scheduler->lock);
    if (wait_queue_is_first(&waiter->entry)) {
        source = is_blocked_by_handover(waiter) ? NULL : first_with_options(waiter);
    } else if (waiter->entry.queue != NULL && election_options_are_set(&request->options)) {
        queue_wake(queue_first(&scheduler->queues, request->kind, request->election));
    }
    if (source != NULL) {
        waiter->work->proposed_options = true;
        waiter->candidacy.options = source->candidacy.options;
        request->options = source->candidacy.options;
    }
    uv_mutex_unlock(&scheduler->lock);
    return source != NULL;
}
