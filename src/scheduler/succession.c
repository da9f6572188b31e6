#include "scheduler/succession.h"

#include "scheduler/peers.h"

/* A rival at another agent that has been silent for longer is polled before a leader steps down for it. */
#define SURE_MS   1000
#define POLLS_MAX 5

/* --- Rivals; the lock is held --- */

static bool challenges(const struct remote *remote, const struct waiter *leader)
{
    return remote->token == leader->token && remote->claimed.us != 0 && remote->polls <= POLLS_MAX &&
           !str_eq(remote->candidate, leader->bid.candidate) &&
           (remote->named || queue_outranks(leader, remote->place.priority, remote->since));
}

/* The rival at another agent, if it goes before the `local` one: handovers first, then by priority. */
static struct remote *remote_rival(const struct waiter *leader, const struct waiter *local)
{
    const struct scheduler *scheduler = scheduler_of(leader);
    if (local != NULL && local->hands_over) {
        return NULL;
    }
    struct remote *at = remote_first(&scheduler->remote_handovers, leader->bid.kind, leader->bid.election);
    if (at != NULL && challenges(at, leader)) {
        return at;
    }
    at = remote_first(&scheduler->remote_waiters, leader->bid.kind, leader->bid.election);
    while (at != NULL && !challenges(at, leader)) {
        at = remote_next(at);
    }
    return at != NULL && (local == NULL || at->place.priority < local->bid.priority) ? at : NULL;
}

/* Returns the rival's name, or empty. A remote rival is `sure` if it was announced within `sure_ms`. */
static struct str find_rival(const struct waiter *leader, int64_t sure_ms, struct succession_rival *out)
{
    const struct waiter *local = queue_rival(scheduler_of(leader), leader);
    const struct remote *remote = remote_rival(leader, local);
    if (remote != NULL) {
        *out = (struct succession_rival){
            .claim = {remote->place.priority, remote->since},
            .named = remote->named,
            .sure = mono_before(loop_now(leader->worker->loop), mono_add_ms(remote->claimed, sure_ms)),
            .drain_ms = remote->drain_ms,
        };
        return remote->candidate;
    }
    if (local != NULL) {
        *out = (struct succession_rival){
            .claim = {local->bid.priority, local->since},
            .named = local->hands_over,
            .sure = true,
            .drain_ms = local->drain_ms,
        };
        return local->bid.candidate;
    }
    return STR("");
}

/* --- Leaders with a stream --- */

void succession_lead(struct waiter *waiter, uint64_t token)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    sm_move(&waiter->state, WAITER_LEADING);
    waiter->since = loop_now(waiter->worker->loop);
    waiter->spares = false;

    waiter->client_renewed = false;
    uv_mutex_lock(&scheduler->lock);
    waiter->token = token;
    scheduler->guarded += waiter->tracks_renewals;
    line_join(&scheduler->leaders, &waiter->place, waiter->bid.kind, waiter->bid.election, 0);
    atomic_fetch_add_explicit(&scheduler->waiting, 1, memory_order_relaxed);
    uv_mutex_unlock(&scheduler->lock);
}

void succession_end(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    sm_move(&waiter->state, WAITER_IDLE);
    uv_mutex_lock(&scheduler->lock);
    (void)line_leave(&scheduler->leaders, &waiter->place);
    atomic_fetch_sub_explicit(&scheduler->waiting, 1, memory_order_relaxed);
    atomic_fetch_sub_explicit(&scheduler->guarded, waiter->finish.us != 0, memory_order_relaxed);
    waiter->finish.us = 0;
    waiter->notices = 0;
    list_remove(&waiter->called);
    scheduler->guarded -= waiter->tracks_renewals;
    uv_mutex_unlock(&scheduler->lock);
}

void succession_resume(struct waiter *waiter, uint64_t token)
{
    struct peer_message message = peers_plea(&waiter->bid, PEER_STREAM_MOVED, token);
    waiter->number = (int32_t)rng_range(loop_rng(waiter->worker->loop), 1, INT32_MAX);
    message.priority = waiter->number;
    store_subscribe(waiter->worker->store, STORE_EVENTS | STORE_MESSAGES);
    peers_receive(waiter->worker, &message);
    peers_send(waiter->worker, &message);
}

bool succession_client_renewed(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool renewed = waiter->client_renewed;
    uv_mutex_unlock(&scheduler->lock);
    return renewed;
}

bool succession_rival(struct waiter *waiter, struct succession_rival *out)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    bool found = find_rival(waiter, SURE_MS, out).n > 0;
    uv_mutex_unlock(&scheduler->lock);
    return found;
}

void succession_poll(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct peer_message message = peers_plea(&waiter->bid, PEER_LEADER_PRIORITY, waiter->token);
    message.candidate = str_from(NULL, 0);
    message.priority = waiter->leaves ? INT32_MAX : message.priority;
    uv_mutex_lock(&scheduler->lock);
    struct remote *remote = remote_rival(waiter, NULL);
    if (remote != NULL) {
        remote->polls++;
    }
    uv_mutex_unlock(&scheduler->lock);
    peers_send(waiter->worker, &message);
}

void succession_drain(struct waiter *waiter, struct mono by)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    atomic_fetch_add_explicit(&scheduler->guarded, waiter->finish.us == 0, memory_order_relaxed);
    waiter->finish = by;
    uv_mutex_unlock(&scheduler->lock);
}

void succession_shutdown(struct waiter *waiter)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    uv_mutex_lock(&scheduler->lock);
    waiter->leaves = true;
    uv_mutex_unlock(&scheduler->lock);
    succession_poll(waiter);
}

bool succession_pass(struct waiter *waiter, bool again, struct lease_version version)
{
    struct scheduler *scheduler = scheduler_of(waiter);
    struct buf name = BUF_EMPTY;
    struct peer_message message = peers_plea(&waiter->bid, PEER_TAKE_OVER, waiter->token);
    message.version = version;
    uv_mutex_lock(&scheduler->lock);
    struct waiter *rival = queue_rival(scheduler, waiter);
    struct waiter *heir = rival != NULL ? queue_target(rival) : NULL;
    const struct remote *remote = remote_rival(waiter, rival);
    bool is_found = remote != NULL || heir != NULL;
    if (remote != NULL) {
        buf_add_str(&name, remote->candidate);
        queue_withdraw(scheduler, &waiter->bid, waiter->token, buf_str(&name));
        message.named = remote->named;
        message.what = again && message.named ? PEER_TRANSFER : PEER_TAKE_OVER;
    } else if (is_found && heir->hands_over && !again &&
               store_is_shared(waiter->worker->store)) { /* it may stand elsewhere */
        buf_add_str(&name, heir->bid.candidate);
        message.named = true;
    } else if (is_found) {
        queue_offer(scheduler, heir, waiter->token, rival->hands_over, version);
    }
    uv_mutex_unlock(&scheduler->lock);
    if (name.n > 0) {
        message.candidate = buf_str(&name);
        peers_send(waiter->worker, &message);
    }
    buf_fini(&name);
    return is_found;
}

/* --- Leaders without a stream --- */

struct str succession_successor(struct scheduler_worker *worker, const struct election_request *request,
                                const struct election_options *options)
{
    struct scheduler *scheduler = worker->scheduler;
    const struct election_lease *tenure = &request->lease;
    if (scheduler->waiting == 0 && scheduler->remote_waiters.n == 0) {
        return STR("");
    }
    struct mono now = loop_now(worker->loop);
    int64_t led_us = loop_wall(worker->loop).us - tenure->elected_at.us;
    struct seniority claim = {request->priority, mono_add_us(now, led_us > 0 ? -led_us : 0)};
    struct waiter leader = {.worker = worker, .bid = waiter_bid_of(request), .token = tenure->token};
    struct succession_rival rival = {.named = false};
    uv_mutex_lock(&scheduler->lock);
    /* The reply to a poll must still count at the next renewal, which is up to a term away. */
    struct str name = find_rival(&leader, request->term_ms, &rival);
    bool is_due = name.n > 0 && !rival.named && !str_eq(name, request->candidate) &&
                  !mono_before(now, preemption_time(options, &claim, &rival.claim));
    name = is_due && rival.sure ? arena_str(request->arena, name) : STR("");
    uv_mutex_unlock(&scheduler->lock);
    if (is_due && !rival.sure) {
        succession_poll(&leader);
    }
    return name;
}

void succession_handed_over(struct scheduler_worker *worker, const struct election_request *request)
{
    const struct waiter_bid bid = waiter_bid_of(request);
    struct peer_message message = peers_plea(&bid, PEER_TAKE_OVER, request->lease.token);
    message.named = true;
    peers_give(worker, &message);
}
