#include "scheduler/peers.h"

/* Allowance for the transit time of plea.alive_ms. */
#define TRANSIT_MS 50
/* A new subscription may miss replies for this long. */
#define SUBSCRIBE_MS 1000

struct peer_message peers_plea(const struct waiter_bid *bid, enum peer_message_type what, uint64_t token)
{
    return (struct peer_message){
        .what = what,
        .kind = bid->kind,
        .election = bid->election,
        .token = token,
        .candidate = bid->candidate,
        .priority = bid->priority,
    };
}

static struct peer_message announcement(const struct waiter *waiter, enum peer_message_type what,
                                        uint64_t token, struct mono now)
{
    struct peer_message message = peers_plea(&waiter->bid, what, token);
    int64_t ms = mono_sub(now, waiter->since) / 1000;
    message.alive_ms = ms < 0 ? 0 : ms < INT32_MAX ? (int32_t)ms : INT32_MAX;
    message.named = waiter->hands_over;
    message.drain_ms = waiter->drain_ms;
    return message;
}

static struct waiter *find_leader(const struct scheduler *scheduler, const struct peer_message *message)
{
    struct waiter *leader = queue_first(&scheduler->leaders, message->kind, message->election);
    while (leader != NULL && leader->token != message->token) {
        leader = queue_next(leader);
    }
    return leader;
}

/* --- Completed handovers --- */

static uint64_t hash_of(const struct scheduler *scheduler, const struct peer_message *message)
{
    uint64_t seed = scheduler->lines.seed ^ message->token;
    return str_hash(message->candidate, str_hash(message->election, str_hash(message->kind, seed)));
}

/* Whether this agent handed the lease to the candidate while the candidate was waiting. */
static bool was_given(const struct scheduler *scheduler, const struct peer_message *message, struct mono now)
{
    struct mono since = mono_add_ms(now, -(int64_t)message->alive_ms - TRANSIT_MS);
    uint64_t hash = hash_of(scheduler, message);
    for (size_t i = 0; i < GIVEN_KEPT; i++) {
        if (scheduler->given[i].hash == hash && mono_before(since, scheduler->given[i].at)) {
            return true;
        }
    }
    return false;
}

void peers_give(const struct scheduler_worker *worker, const struct peer_message *message)
{
    struct scheduler *scheduler = worker->scheduler;
    store_subscribe(worker->store, STORE_MESSAGES);
    uv_mutex_lock(&scheduler->lock);
    size_t i = scheduler->n_given++ % GIVEN_KEPT;
    scheduler->given[i].hash = hash_of(scheduler, message);
    scheduler->given[i].at = loop_now(worker->loop);
    uv_mutex_unlock(&scheduler->lock);
    peers_send(worker, message);
}

/* --- Sending --- */

void peers_send(const struct scheduler_worker *worker, const struct peer_message *message)
{
    if (store_is_shared(worker->store)) {
        struct buf text = BUF_EMPTY;
        peer_message_format(message, &text);
        store_publish(worker->store, worker->index, message->kind, message->election, buf_str(&text));
        buf_fini(&text);
    }
}

/* Turns the MOVE into a WAIT if the leader's agent does not need it. False: there is nothing to send. */
static bool prepare(struct waiter *waiter, bool leader_is_local, struct peer_message *message,
                    struct mono now)
{
    if (waiter->hands_over) { /* even a local leader can renew at any agent */
        return waiter->drain_ms > 0;
    }
    if (!line_is_first(&waiter->place)) {
        return false;
    }
    bool is_news = waiter->work->repeats || waiter->work->announced != message->token ||
                   mono_before(now, mono_add_ms(waiter->worker->since, SUBSCRIBE_MS));
    waiter->work->announced = message->token;
    waiter->work->repeats = false;
    if (leader_is_local || waiter->spares || waiter->spared == message->token ||
        waiter->calm == message->token) {
        message->what = PEER_WAITING;
        return is_news;
    }
    return true;
}

void peers_announce(struct waiter *waiter, const struct election_lease *tenure)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct mono now = loop_now(waiter->worker->loop);
    if (tenure->token == 0) {
        return;
    }
    uv_mutex_lock(&scheduler->lock);
    struct peer_message own = announcement(waiter, PEER_STEP_DOWN, tenure->token, now);
    struct peer_message query = own;
    bool leader_is_local = find_leader(scheduler, &own) != NULL;
    /* The first waiter also asks on behalf of those behind it, which do not poll the store. */
    bool searches = line_is_first(&waiter->place) || str_eq(own.candidate, tenure->leader);
    struct waiter *namesake = searches && !waiter->hands_over ? queue_find(waiter, tenure->leader) : NULL;
    bool asks = namesake != NULL && !leader_is_local;
    if (asks) {
        query.candidate = tenure->leader;

        query.alive_ms = announcement(namesake, PEER_STEP_DOWN, tenure->token, now).alive_ms;
        namesake->work->announced = tenure->token;
        if (namesake->exclusive && !store_is_shared(waiter->worker->store) &&
            was_given(scheduler, &query, now)) {
            queue_offer(scheduler, namesake, tenure->token, true, (struct lease_version){0});
        }
    }
    bool announces = namesake != waiter && prepare(waiter, leader_is_local, &own, now);
    uv_mutex_unlock(&scheduler->lock);
    if (asks) {
        peers_send(waiter->worker, &query);
    }
    if (announces) {
        peers_send(waiter->worker, &own);
    }
}

void peers_retract(const struct waiter *waiter, bool elected)
{
    /* Other agents learn of an election from the store. The token is ignored, but must be valid. */
    if (waiter->hands_over ? waiter->drain_ms > 0 : waiter->work->announced != 0 && !elected) {
        struct peer_message message =
            peers_plea(&waiter->bid, waiter->hands_over ? PEER_HANDOVER_DONE : PEER_WITHDRAWN, 1);
        peers_send(waiter->worker, &message);
    }
}

/* --- Receiving, with the lock held. An agent also receives its own messages. --- */

/* Records a MOVE or WAIT. False: it came from this agent. */
static bool record(struct scheduler *scheduler, const struct peer_message *message, struct mono now)
{
    struct waiter *first = queue_first(&scheduler->lines, message->kind, message->election);
    struct remotes *table = message->named ? &scheduler->remote_handovers : &scheduler->remote_waiters;
    const struct waiter *local = queue_find(first, message->candidate);
    (void)remote_remove(table, message->kind, message->election, STR(""),
                        message->named ? UINT64_MAX : message->token);
    /* A namesake that outranks every waiter here is at another agent. */
    bool is_echo = local != NULL && local->work->announced >= message->token &&
                   first->place.priority <= message->priority;
    if (message->named ? first != NULL && first->hands_over : is_echo) {
        return false;
    }
    remote_put(table, message, now);
    if (!message->named && first != NULL && !first->hands_over && first->bid.priority < message->priority) {
        first->work->repeats = true; /* the sender may not know that it is not next */
        queue_wake(first);
    }
    return true;
}

/* Returns whether to reply: with TAKE if the lease is the candidate's, or with WHO if the leader need not step down. */
static bool hear_move(struct scheduler *scheduler, const struct peer_message *message, struct mono now,
                      struct peer_message *reply)
{
    struct waiter *leader = find_leader(scheduler, message);
    bool is_remote = record(scheduler, message, now);
    if (!message->named && leader == NULL && was_given(scheduler, message, now)) {
        reply->what = PEER_TAKE_OVER;
        reply->named = true;
        return true;
    }
    if (!is_remote || leader == NULL || str_eq(leader->bid.candidate, message->candidate)) {
        return false;
    }
    if (!message->named && !leader->leaves && message->priority >= leader->bid.priority) {
        reply->what = PEER_LEADER_PRIORITY;
        reply->candidate = str_from(NULL, 0);
        reply->priority = leader->bid.priority;
        return true;
    }
    queue_notify(leader, WAITER_CHALLENGED);
    return false;
}

static void hear_who(struct scheduler *scheduler, const struct peer_message *message)
{
    struct waiter *first = queue_first(&scheduler->lines, message->kind, message->election);
    if (first == NULL) {
        return;
    }
    bool is_calm = !first->hands_over && first->bid.priority >= message->priority;
    first->calm = is_calm ? message->token : 0;
    if (!is_calm) {
        queue_wake(first);
    }
}

static void hear_take(struct scheduler *scheduler, const struct peer_message *message)
{
    const struct waiter_bid bid = {.kind = message->kind, .election = message->election};
    queue_withdraw(scheduler, &bid, message->token, message->candidate);
    struct waiter *at = queue_first(&scheduler->lines, message->kind, message->election);
    for (; at != NULL; at = queue_next(at)) {
        if (str_eq(at->bid.candidate, message->candidate) &&
            at->hands_over == (message->what == PEER_TRANSFER)) {
            queue_offer(scheduler, at, message->token, message->named, message->version);
            return;
        }
    }
}

/* A tenure goes on with the stream of that number. */
static void hear_here(struct scheduler *scheduler, const struct peer_message *message)
{
    struct waiter *leader = queue_first(&scheduler->leaders, message->kind, message->election);
    for (; leader != NULL; leader = queue_next(leader)) {
        if (leader->token == message->token && leader->number != message->priority &&
            str_eq(leader->bid.candidate, message->candidate)) {
            queue_notify(leader, WAITER_MOVED);
        }
    }
}

static void hear_retraction(struct scheduler *scheduler, struct remotes *table,
                            const struct peer_message *message)
{
    struct waiter *first = queue_first(&scheduler->lines, message->kind, message->election);
    if (remote_remove(table, message->kind, message->election, message->candidate, 0) && first != NULL &&
        message->what == PEER_HANDOVER_DONE) {
        queue_wake(first); /* the handover may have failed */
    }
}

void peers_receive(const struct scheduler_worker *worker, const struct peer_message *message)
{
    struct scheduler *scheduler = worker->scheduler;
    struct peer_message reply = *message;
    bool replies = false;
    uv_mutex_lock(&scheduler->lock);
    remote_expire(&scheduler->remote_handovers, loop_now(worker->loop));
    switch (message->what) {
    case PEER_STEP_DOWN:
        replies = hear_move(scheduler, message, loop_now(worker->loop), &reply);
        break;
    case PEER_WAITING:
        (void)record(scheduler, message, loop_now(worker->loop));
        break;
    case PEER_LEADER_PRIORITY:
        hear_who(scheduler, message);
        break;
    case PEER_TAKE_OVER:
    case PEER_TRANSFER:
        hear_take(scheduler, message);
        break;
    case PEER_STREAM_MOVED:
        hear_here(scheduler, message);
        break;
    case PEER_HANDOVER_DONE:
        hear_retraction(scheduler, &scheduler->remote_handovers, message);
        break;
    case PEER_WITHDRAWN:
        hear_retraction(scheduler, &scheduler->remote_waiters, message);
        break;
    }
    uv_mutex_unlock(&scheduler->lock);
    if (replies) {
        peers_send(worker, &reply);
    }
}
