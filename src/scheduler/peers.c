#include "scheduler/peers.h"

/* Allowance for the transit time of plea.alive_ms. */
#define TRANSIT_MS 50
/* A new subscription may miss replies for this long. */
#define SUBSCRIBE_MS 1000

struct plea peers_plea(const struct waiter_bid *bid, enum plea_what what, uint64_t token)
{
    return (struct plea){
        .what = what,
        .kind = bid->kind,
        .election = bid->election,
        .token = token,
        .candidate = bid->candidate,
        .priority = bid->priority,
    };
}

static struct plea announcement(const struct waiter *waiter, enum plea_what what, uint64_t token,
                                struct mono now)
{
    struct plea plea = peers_plea(&waiter->bid, what, token);
    int64_t ms = mono_sub(now, waiter->since) / 1000;
    plea.alive_ms = ms < 0 ? 0 : ms < INT32_MAX ? (int32_t)ms : INT32_MAX;
    plea.named = waiter->hands_over;
    plea.drain_ms = waiter->drain_ms;
    return plea;
}

static struct waiter *find_leader(const struct scheduler *scheduler, const struct plea *plea)
{
    struct waiter *leader = queue_first(&scheduler->leaders, plea->kind, plea->election);
    while (leader != NULL && leader->token != plea->token) {
        leader = queue_next(leader);
    }
    return leader;
}

/* --- Completed handovers --- */

static uint64_t hash_of(const struct scheduler *scheduler, const struct plea *plea)
{
    uint64_t seed = scheduler->lines.seed ^ plea->token;
    return str_hash(plea->candidate, str_hash(plea->election, str_hash(plea->kind, seed)));
}

/* Whether this agent handed the lease to the candidate while the candidate was waiting. */
static bool was_given(const struct scheduler *scheduler, const struct plea *plea, struct mono now)
{
    struct mono since = mono_add_ms(now, -(int64_t)plea->alive_ms - TRANSIT_MS);
    uint64_t hash = hash_of(scheduler, plea);
    for (size_t i = 0; i < GIVEN_KEPT; i++) {
        if (scheduler->given[i].hash == hash && mono_before(since, scheduler->given[i].at)) {
            return true;
        }
    }
    return false;
}

void peers_give(const struct scheduler_lane *lane, const struct plea *plea)
{
    struct scheduler *scheduler = lane->scheduler;
    store_subscribe(lane->store, STORE_MESSAGES);
    uv_mutex_lock(&scheduler->lock);
    size_t i = scheduler->n_given++ % GIVEN_KEPT;
    scheduler->given[i].hash = hash_of(scheduler, plea);
    scheduler->given[i].at = loop_now(lane->loop);
    uv_mutex_unlock(&scheduler->lock);
    peers_send(lane, plea);
}

/* --- Sending --- */

void peers_send(const struct scheduler_lane *lane, const struct plea *plea)
{
    if (store_is_shared(lane->store)) {
        struct buf text = BUF_EMPTY;
        plea_write(plea, &text);
        store_publish(lane->store, lane->index, plea->kind, plea->election, buf_str(&text));
        buf_fini(&text);
    }
}

/* Turns the MOVE into a WAIT if the leader's agent does not need it. False: there is nothing to send. */
static bool prepare(struct waiter *waiter, bool leader_is_local, struct plea *plea, struct mono now)
{
    if (waiter->hands_over) { /* even a local leader can renew at any agent */
        return waiter->drain_ms > 0;
    }
    if (!line_is_first(&waiter->place)) {
        return false;
    }
    bool is_news = waiter->work->repeats || waiter->work->announced != plea->token ||
                   mono_before(now, mono_add_ms(waiter->lane->since, SUBSCRIBE_MS));
    waiter->work->announced = plea->token;
    waiter->work->repeats = false;
    if (leader_is_local || waiter->spares || waiter->spared == plea->token || waiter->calm == plea->token) {
        plea->what = PLEA_WAIT;
        return is_news;
    }
    return true;
}

void peers_announce(struct waiter *waiter, const struct election_tenure *tenure)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct mono now = loop_now(waiter->lane->loop);
    if (tenure->token == 0) {
        return;
    }
    uv_mutex_lock(&scheduler->lock);
    struct plea own = announcement(waiter, PLEA_MOVE, tenure->token, now);
    struct plea query = own;
    bool leader_is_local = find_leader(scheduler, &own) != NULL;
    /* The first waiter also asks on behalf of those behind it, which do not poll the store. */
    bool searches = line_is_first(&waiter->place) || str_eq(own.candidate, tenure->leader);
    struct waiter *namesake = searches && !waiter->hands_over ? queue_find(waiter, tenure->leader) : NULL;
    bool asks = namesake != NULL && !leader_is_local;
    if (asks) {
        query.candidate = tenure->leader;

        query.alive_ms = announcement(namesake, PLEA_MOVE, tenure->token, now).alive_ms;
        namesake->work->announced = tenure->token;
        if (namesake->exclusive && !store_is_shared(waiter->lane->store) &&
            was_given(scheduler, &query, now)) {
            queue_offer(scheduler, namesake, tenure->token, true, (struct tenure_version){0});
        }
    }
    bool announces = namesake != waiter && prepare(waiter, leader_is_local, &own, now);
    uv_mutex_unlock(&scheduler->lock);
    if (asks) {
        peers_send(waiter->lane, &query);
    }
    if (announces) {
        peers_send(waiter->lane, &own);
    }
}

void peers_retract(const struct waiter *waiter, bool elected)
{
    /* Other agents learn of an election from the store. The token is ignored, but must be valid. */
    if (waiter->hands_over ? waiter->drain_ms > 0 : waiter->work->announced != 0 && !elected) {
        struct plea plea = peers_plea(&waiter->bid, waiter->hands_over ? PLEA_DONE : PLEA_GONE, 1);
        peers_send(waiter->lane, &plea);
    }
}

/* --- Receiving, with the lock held. An agent also receives its own messages. --- */

/* Records a MOVE or WAIT. False: it came from this agent. */
static bool record(struct scheduler *scheduler, const struct plea *plea, struct mono now)
{
    struct waiter *first = queue_first(&scheduler->lines, plea->kind, plea->election);
    struct remotes *table = plea->named ? &scheduler->remote_handovers : &scheduler->remote_waiters;
    const struct waiter *local = queue_find(first, plea->candidate);
    (void)remote_remove(table, plea->kind, plea->election, STR(""), plea->named ? UINT64_MAX : plea->token);
    /* A namesake that outranks every waiter here is at another agent. */
    bool is_echo =
        local != NULL && local->work->announced >= plea->token && first->place.priority <= plea->priority;
    if (plea->named ? first != NULL && first->hands_over : is_echo) {
        return false;
    }
    remote_put(table, plea, now);
    if (!plea->named && first != NULL && !first->hands_over && first->bid.priority < plea->priority) {
        first->work->repeats = true; /* the sender may not know that it is not next */
        queue_wake(first);
    }
    return true;
}

/* Returns whether to reply: with TAKE if the lease is the candidate's, or with WHO if the leader need not step down. */
static bool hear_move(struct scheduler *scheduler, const struct plea *plea, struct mono now,
                      struct plea *reply)
{
    struct waiter *leader = find_leader(scheduler, plea);
    bool is_remote = record(scheduler, plea, now);
    if (!plea->named && leader == NULL && was_given(scheduler, plea, now)) {
        reply->what = PLEA_TAKE;
        reply->named = true;
        return true;
    }
    if (!is_remote || leader == NULL || str_eq(leader->bid.candidate, plea->candidate)) {
        return false;
    }
    if (!plea->named && !leader->leaves && plea->priority >= leader->bid.priority) {
        reply->what = PLEA_WHO;
        reply->candidate = str_from(NULL, 0);
        reply->priority = leader->bid.priority;
        return true;
    }
    queue_notify(leader, WAITER_CHALLENGED);
    return false;
}

static void hear_who(struct scheduler *scheduler, const struct plea *plea)
{
    struct waiter *first = queue_first(&scheduler->lines, plea->kind, plea->election);
    if (first == NULL) {
        return;
    }
    bool is_calm = !first->hands_over && first->bid.priority >= plea->priority;
    first->calm = is_calm ? plea->token : 0;
    if (!is_calm) {
        queue_wake(first);
    }
}

static void hear_take(struct scheduler *scheduler, const struct plea *plea)
{
    const struct waiter_bid bid = {.kind = plea->kind, .election = plea->election};
    queue_withdraw(scheduler, &bid, plea->token, plea->candidate);
    struct waiter *at = queue_first(&scheduler->lines, plea->kind, plea->election);
    for (; at != NULL; at = queue_next(at)) {
        if (str_eq(at->bid.candidate, plea->candidate) && at->hands_over == (plea->what == PLEA_GIVE)) {
            queue_offer(scheduler, at, plea->token, plea->named, plea->version);
            return;
        }
    }
}

/* A tenure goes on with the stream of that number. */
static void hear_here(struct scheduler *scheduler, const struct plea *plea)
{
    struct waiter *leader = queue_first(&scheduler->leaders, plea->kind, plea->election);
    for (; leader != NULL; leader = queue_next(leader)) {
        if (leader->token == plea->token && leader->number != plea->priority &&
            str_eq(leader->bid.candidate, plea->candidate)) {
            queue_notify(leader, WAITER_MOVED);
        }
    }
}

static void hear_retraction(struct scheduler *scheduler, struct remotes *table, const struct plea *plea)
{
    struct waiter *first = queue_first(&scheduler->lines, plea->kind, plea->election);
    if (remote_remove(table, plea->kind, plea->election, plea->candidate, 0) && first != NULL &&
        plea->what == PLEA_DONE) {
        queue_wake(first); /* the handover may have failed */
    }
}

void peers_receive(const struct scheduler_lane *lane, const struct plea *plea)
{
    struct scheduler *scheduler = lane->scheduler;
    struct plea reply = *plea;
    bool replies = false;
    uv_mutex_lock(&scheduler->lock);
    remote_expire(&scheduler->remote_handovers, loop_now(lane->loop));
    switch (plea->what) {
    case PLEA_MOVE:
        replies = hear_move(scheduler, plea, loop_now(lane->loop), &reply);
        break;
    case PLEA_WAIT:
        (void)record(scheduler, plea, loop_now(lane->loop));
        break;
    case PLEA_WHO:
        hear_who(scheduler, plea);
        break;
    case PLEA_TAKE:
    case PLEA_GIVE:
        hear_take(scheduler, plea);
        break;
    case PLEA_HERE:
        hear_here(scheduler, plea);
        break;
    case PLEA_DONE:
        hear_retraction(scheduler, &scheduler->remote_handovers, plea);
        break;
    case PLEA_GONE:
        hear_retraction(scheduler, &scheduler->remote_waiters, plea);
        break;
    }
    uv_mutex_unlock(&scheduler->lock);
    if (replies) {
        peers_send(lane, &reply);
    }
}
