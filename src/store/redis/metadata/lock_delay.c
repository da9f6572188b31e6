/*
 * Applies lock_delay, which the Redis scripts do not know about. The election's history shows whether a lease expired recently.
 * It is checked before the campaign if a delay is known or requested. It is checked again after a grant, which reports the stored
 * options, because a lease may have expired in between. A premature grant is resigned before the candidate learns of it.
 *
 *     LOOK ──free──► CAMPAIGN ──elected──► LOOK again ──too early──► RESIGN ──► not elected
 *       └──locked──► not elected  └──no delay──► elected
 *
 * Elections without a delay begin at CAMPAIGN, and end there.
 */
#include "base/mem.h"
#include "store/redis/worker/state.h"

struct lock {
    struct redis_worker *worker;
    struct election_request *request; /* the caller's campaign */
    void (*done)(struct election_request *request);
    void *user;
    struct election_options options; /* the election's; where none are known, the candidate's */
    struct mono until;
    struct election_request ask; /* what is asked besides */
};

struct mono redis_lock_delay_end(const struct redis_worker *worker, const struct election_info *info,
                                 int32_t lock_delay_ms, struct str candidate)
{
    int64_t delay_us = lock_delay_ms * INT64_C(1000);
    int64_t now_us = clock_wall(worker->store->options.clock).us;
    int64_t left_us = 0;
    for (size_t i = 0; i < info->n_events; i++) {
        const struct election_event *event = &info->events[i];
        int64_t age_us = now_us - event->at.us;
        bool counts =
            event->action == ACTION_EXPIRED && !str_eq(event->leader, candidate) && age_us < delay_us;
        /* A clock that is ahead of ours does not extend the delay. */
        left_us = counts ? delay_us - (age_us > 0 ? age_us : 0) : left_us;
    }
    return left_us > 0 ? mono_add_us(clock_mono(worker->store->options.clock), left_us) : (struct mono){0};
}

static bool is_locked(struct lock *lock)
{
    lock->until = redis_lock_delay_end(lock->worker, &lock->ask.info, lock->options.lock_delay_ms,
                                       lock->request->candidate);
    return lock->until.us != 0;
}

static void learn(struct lock *lock, const struct election_options *options)
{
    if (election_options_are_set(options)) {
        lock->options = *options;
    }
}

static void finish(struct lock *lock)
{
    struct election_request *request = lock->request;
    request->done = lock->done;
    request->user = lock->user;
    mem_free(lock);
    request->done(request);
}

static void refuse(struct lock *lock)
{
    struct election_request *request = lock->request;
    election_request_clear(request, EA_OK, STR(""));
    request->lease = (struct election_lease){.expires = lock->until, .options = lock->options};
    election_request_block(request, BLOCK_LOCK_DELAY, lock->until);
    finish(lock);
}

static void ask(struct lock *lock, enum election_op op, void (*done)(struct election_request *request))
{
    const struct election_request *request = lock->request;
    lock->ask = (struct election_request){
        .op = op,
        .kind = request->kind,
        .election = request->election,
        .candidate = request->candidate,
        .token = op == OP_RESIGN ? request->lease.token : 0,
        .version = op == OP_RESIGN ? request->lease.version : (struct lease_version){0},
        .start = request->start,
        .deadline = request->deadline,
        .arena = request->arena,
        .done = done,
        .user = lock,
        .worker = request->worker,
    };
    redis_submit(lock->worker, &lock->ask);
}

static void on_resigned(struct election_request *resigned)
{
    refuse(resigned->user);
}

static void on_looked_again(struct election_request *info)
{
    struct lock *lock = info->user;
    if (info->err == EA_OK) {
        learn(lock, &info->info.options);
    }
    if (info->err != EA_OK || !is_locked(lock)) {
        finish(lock);
    } else {
        ask(lock, OP_RESIGN, on_resigned);
    }
}

static void on_campaigned(struct election_request *request)
{
    struct lock *lock = request->user;
    bool begins = request->err == EA_OK && request->elected && !request->renewed;
    learn(lock, &request->lease.options);
    if (begins && lock->options.lock_delay_ms > 0) {
        request->lease.leader = request->candidate; /* the store's own text ends with this callback */
        ask(lock, OP_INFO, on_looked_again);
    } else {
        finish(lock);
    }
}

static void campaign(struct lock *lock)
{
    struct election_request *request = lock->request;
    request->done = on_campaigned;
    request->user = lock;
    redis_submit(lock->worker, request);
}

static void on_looked(struct election_request *info)
{
    struct lock *lock = info->user;
    if (info->err == EA_OK) {
        lock->options = lock->request->options; /* the cached ones may have been cleared */
        learn(lock, &info->info.options);
    }
    if (info->err == EA_OK && info->lease.leader.n == 0 && is_locked(lock)) {
        refuse(lock);
    } else {
        campaign(lock);
    }
}

void redis_lock_delay_campaign(struct redis_worker *worker, struct election_request *request)
{
    struct lock *lock = mem_alloc(sizeof *lock); /* not zeroed: most ask nothing besides */
    lock->worker = worker;
    lock->request = request;
    lock->done = request->done;
    lock->user = request->user;
    lock->options = request->options;
    lock->until = (struct mono){0};
    struct election_options known = redis_options_cached(worker, request->kind, request->election);
    learn(lock, &known);
    if (lock->options.lock_delay_ms > 0) {
        ask(lock, OP_INFO, on_looked);
    } else {
        campaign(lock);
    }
}
