/*
 * Takes a request through the Redis store. The table `steps` at the end of this file lists the steps in
 * order, with the operations that each one applies to.
 *
 * The steps work on a copy of the request. When an asynchronous step completes, the copy's `done` callback
 * runs the next step. The caller's request is not modified until finish() copies the result back.
 */
#include "store/redis/request.h"

#include <assert.h>

#include "base/mem.h"
#include "store/redis/catalog/catalog.h"
#include "store/redis/events/pubsub.h"
#include "store/redis/metadata/last_reads.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/worker/health.h"
#include "store/redis/worker/startup.h"

/* the maximum time that requests wait for the store to subscribe to leader changes */
#define DEFER_MAX_MS  1000
#define REQUESTS_KEEP 256

struct redis_request {
    struct election_request copy;
    struct election_request *caller;
    struct redis_worker *worker;
    struct redis_group *group;
    size_t next_step;
    struct redis_request *next;          /* the next request in worker->deferred */
    uint32_t changes;                    /* for last_reads_put() */
    struct election_request *subrequest; /* a read or a resignation; NULL until one is needed */

    /* The remaining fields are used only to enforce the election's lock_delay. */
    struct election_options
        options; /* the election's stored options if they are known, and otherwise those in the campaign */
    struct mono locked_until;
    struct str unchecked_reason; /* why the delay could not be checked, or empty */
};

enum step_result {
    STEP_NEXT,
    STEP_WAIT,   /* a callback continues the request, and may already have completed and freed it */
    STEP_FINISH, /* the result is final, so skip the remaining steps */
};

static void run_steps(struct redis_request *self);

static void resume(struct election_request *request)
{
    run_steps(request->user);
}

static enum step_result fail(struct redis_request *self, enum err err, struct str reason)
{
    election_request_clear(&self->copy, err, reason);
    return STEP_FINISH;
}

/* --- Admission --- */

static enum step_result check_store_is_open(struct redis_request *self)
{
    if (self->worker->store->closing) {
        return fail(self, EA_UNAVAILABLE, STR("the store is shutting down"));
    }
    enum election_op op = self->copy.op;
    if (health_appears_empty(self->worker) &&
        (election_op_is_paged(op) || op == OP_GET || op == OP_INFO || op == OP_GET_CHECKPOINT)) {
        election_request_clear(&self->copy, election_op_is_paged(op) ? EA_OK : EA_NOT_FOUND, STR(""));
        self->copy.decided = loop_now(self->worker->loop);
        return STEP_FINISH;
    }
    if (!self->worker->open) {
        return fail(self, EA_UNAVAILABLE, str_of(health_explain(self->worker)));
    }
    return STEP_NEXT;
}

void redis_requests_restart_deferred(struct redis_worker *worker)
{
    struct redis_request *request = worker->deferred.head;
    worker->deferred.head = NULL;
    loop_timer_stop(worker->loop, &worker->deferred_timer);
    while (request != NULL) {
        struct redis_request *next = request->next;
        request->next_step = 0;
        run_steps(request);
        request = next;
    }
}

static void poll_deferred(struct loop *loop, struct loop_timer *timer)
{
    struct redis_worker *worker = CONTAINER_OF(timer, struct redis_worker, deferred_timer);
    if (!mono_before(loop_now(loop), worker->deferred_until)) {
        atomic_store_explicit(&worker->store->subscribed, true, memory_order_release);
    }
    redis_requests_restart_deferred(worker);
}

/*
 * Defers a request until the store has first subscribed to the pub/sub channel for leader changes. Otherwise
 * an observer could read the current leader and then miss the next change. Deferred requests keep their
 * order. The first use of a cluster slot can defer a request too (worker/startup.h).
 */
static enum step_result wait_for_subscription(struct redis_request *self)
{
    struct redis_worker *worker = self->worker;
    struct mono now = loop_now(worker->loop);
    bool subscribing = atomic_load_explicit(&worker->store->events_subscribed, memory_order_relaxed) &&
                       !atomic_load_explicit(&worker->store->subscribed, memory_order_acquire);
    bool must_wait = subscribing || redis_startup_delays(worker, &self->copy);
    if ((!must_wait && worker->deferred.head == NULL) || !mono_before(now, self->copy.deadline)) {
        return STEP_NEXT;
    }
    if (worker->deferred_until.us == 0) {
        worker->deferred_until = mono_add_ms(now, DEFER_MAX_MS);
    }
    if (worker->deferred.head == NULL) {
        loop_timer_start(worker->loop, &worker->deferred_timer, mono_add_ms(now, 1));
    }
    QUEUE_PUSH(&worker->deferred, self, next);
    return STEP_WAIT;
}

/* Rejects a name that the key layout reserves, and otherwise finds the servers that hold the election. */
static enum step_result find_group(struct redis_request *self)
{
    const struct election_request *request = &self->copy;
    struct error error;
    if (redis_keys_check_name(&self->worker->store->deployment.keys, request->kind, request->election,
                              &error) != EA_OK) {
        return fail(self, EA_INVALID, arena_format(request->arena, "%s", error.text));
    }
    if (redis_startup_found_other_shards(self->worker)) {
        return fail(self, EA_UNAVAILABLE, str_of(health_explain(self->worker)));
    }
    self->group = group_of(self->worker, request->kind, request->election);
    return STEP_NEXT;
}

/* --- Requests that other modules execute completely --- */

static enum step_result run_list(struct redis_request *self)
{
    redis_list_submit(self->worker, &self->copy, redis_request_submit);
    return STEP_WAIT;
}

static enum step_result run_register(struct redis_request *self)
{
    redis_register_submit(self->group, &self->copy);
    return STEP_WAIT;
}

/* --- Lease requests --- */

/*
 * Sends the election options that the request specifies. They go out just before the lease commands on the
 * same connections, so they add no round trip.
 */
static enum step_result send_options(struct redis_request *self)
{
    if (election_options_are_set(&self->copy.options)) {
        redis_options_send(self->group, &self->copy);
    }
    return STEP_NEXT;
}

static enum step_result run_quorum(struct redis_request *self)
{
    if (self->copy.op == OP_INFO) {
        self->copy.deadline = redis_info_lease_deadline(self->group, self->caller);
    }
    group_submit(self->group, &self->copy);
    return STEP_WAIT;
}

/* Updates the number of elections per kind, which is reported as a metric. */
static enum step_result count_lease(struct redis_request *self)
{
    const struct election_request *request = &self->copy;
    if (request->err == EA_OK) {
        redis_counts_put(&self->worker->counts, redis_hash(request->kind, request->election), request->kind,
                         mono_add_ms(loop_now(self->worker->loop), request->term_ms));
    }
    return STEP_NEXT;
}

static enum step_result add_cached_options(struct redis_request *self)
{
    struct election_request *request = &self->copy;
    if (request->err == EA_OK && request->lease.leader.n > 0) {
        request->lease.options = redis_options_cached(self->worker, request->kind, request->election);
    }
    return STEP_NEXT;
}

/*
 * Adds the leader's metadata and the election's current options to the result. This can take a round trip.
 * The step is skipped for most winning campaigns, because Redis returns the options with a new lease. The
 * exception is a campaign that only renewed its existing lease in an election with options, because the
 * options may have changed.
 */
static enum step_result add_leader_metadata(struct redis_request *self)
{
    struct election_request *request = &self->copy;
    bool has_options =
        election_options_are_set(&request->options) || election_options_are_set(&request->lease.options);
    if (request->op == OP_CAMPAIGN && request->elected && !(request->renewed && has_options)) {
        return STEP_NEXT;
    }
    leader_metadata_fill(self->worker, request, LEADER_FRESH_MS, resume);
    return STEP_WAIT;
}

static enum step_result add_history(struct redis_request *self)
{
    /* restore the deadline, which run_quorum() may have shortened */
    self->copy.deadline = self->caller->deadline;
    redis_info_add_history(self->group, &self->copy);
    return STEP_WAIT;
}

static enum step_result track_leader(struct redis_request *self)
{
    pubsub_track_leader(self->worker->store, &self->copy);
    return STEP_NEXT;
}

/*
 * --- Lock delay ---
 *
 * The Redis scripts do not enforce lock_delay. The following steps enforce it by searching the election's
 * history for a lease that expired recently.
 *
 * If a lock delay is cached for the election or specified in the request, the history is checked before the
 * campaign. It is also checked after a new lease is granted, because only that reply contains the stored
 * options, and because a lease may have expired since the first check. If the new lease was granted during
 * the delay, the store resigns it and reports the candidate as not elected.
 *
 * A delay that cannot be checked is not skipped. If a majority of the nodes does not return the history, the
 * campaign fails with EA_UNAVAILABLE, and a new lease is resigned.
 *
 * A campaign by the successor that a handover named is exempt (E10).
 */

/* Submits a separate request for the same election and candidate. The steps continue when it completes. */
static enum step_result submit_subrequest(struct redis_request *self, enum election_op op)
{
    const struct election_request *campaign = &self->copy;
    if (self->subrequest == NULL) {
        self->subrequest = arena_alloc(campaign->arena, sizeof *self->subrequest);
    }
    /* A read gets half of the remaining time, so that the campaign or resignation can follow if it times out. */
    struct mono deadline = campaign->deadline;
    if (op == OP_INFO && deadline.us != MONO_NEVER.us) {
        deadline.us -= mono_sub(deadline, mono_min(deadline, loop_now(self->worker->loop))) / 2;
    }
    *self->subrequest = (struct election_request){
        .op = op,
        .kind = campaign->kind,
        .election = campaign->election,
        .candidate = campaign->candidate,
        .token = op == OP_RESIGN ? campaign->lease.token : 0,
        .version = op == OP_RESIGN ? campaign->lease.version : (struct lease_version){0},
        .start = campaign->start,
        .deadline = deadline,
        .arena = campaign->arena,
        .done = resume,
        .user = self,
        .worker = campaign->worker,
    };
    redis_request_submit(self->worker, self->subrequest);
    return STEP_WAIT;
}

static void adopt_options(struct redis_request *self, const struct election_options *options)
{
    if (election_options_are_set(options)) {
        self->options = *options;
    }
}

/*
 * Returns true if a lock delay is in effect, according to the election history that the subrequest has read.
 * Sets `locked_until` to the end of the delay.
 */
static bool is_locked(struct redis_request *self)
{
    const struct election_info *info = &self->subrequest->info;
    adopt_options(self, &info->options);
    self->locked_until =
        redis_lock_delay_end(self->worker, info, self->options.lock_delay_ms, self->copy.candidate);
    return self->locked_until.us != 0;
}

/* Returns the error message for a subrequest that did not read the whole history. */
static struct str explain_unchecked_delay(const struct redis_request *self)
{
    const struct election_request *read = self->subrequest;
    struct str cause = read->reason.n > 0
                           ? read->reason
                           : STR("a majority of Redis nodes did not return the election's history");
    return arena_format(read->arena, "cannot check the lock delay: %.*s", STR_ARG(cause));
}

/* Completes a campaign without a winner, and reports when the lock delay ends or why that is unknown. */
static enum step_result report_lock_delay(struct redis_request *self)
{
    if (self->unchecked_reason.n > 0) {
        return fail(self, EA_UNAVAILABLE, self->unchecked_reason);
    }
    election_request_clear(&self->copy, EA_OK, STR(""));
    self->copy.lease = (struct election_lease){.expires = self->locked_until, .options = self->options};
    election_request_block(&self->copy, BLOCK_LOCK_DELAY, self->locked_until);
    return STEP_FINISH;
}

static enum step_result read_history_before_campaign(struct redis_request *self)
{
    const struct election_request *campaign = &self->copy;
    if (campaign->by_handover) {
        return STEP_NEXT;
    }
    struct election_options cached = redis_options_cached(self->worker, campaign->kind, campaign->election);
    self->options = campaign->options;
    adopt_options(self, &cached);
    return self->options.lock_delay_ms > 0 ? submit_subrequest(self, OP_INFO) : STEP_NEXT;
}

static enum step_result reject_early_campaign(struct redis_request *self)
{
    const struct election_request *read = self->subrequest;
    /*
     * If the lease could not be read, the campaign reports the cause itself, such as a hold-off. Should it win,
     * the check after the grant still applies.
     */
    if (read == NULL || (read->err != EA_OK && read->err != EA_NOT_FOUND)) {
        return STEP_NEXT;
    }
    if (read->info.is_partial && read->lease.leader.n == 0) {
        return fail(self, EA_UNAVAILABLE, explain_unchecked_delay(self));
    }
    if (read->err != EA_OK) {
        return STEP_NEXT;
    }
    /*
     * The cached options may have been cleared in Redis, so start again from the request's options. If Redis
     * still stores options, is_locked() uses those instead.
     */
    self->options = self->copy.options;
    bool locked = is_locked(self);
    return locked && read->lease.leader.n == 0 ? report_lock_delay(self) : STEP_NEXT;
}

static enum step_result read_history_after_grant(struct redis_request *self)
{
    struct election_request *campaign = &self->copy;
    if (campaign->by_handover || campaign->err != EA_OK || !campaign->elected || campaign->renewed) {
        return STEP_FINISH;
    }
    adopt_options(self, &campaign->lease.options);
    if (self->options.lock_delay_ms <= 0) {
        return STEP_FINISH;
    }
    /*
     * lease.leader points into the quorum's memory, which is valid only during the quorum's callback. The
     * candidate has won, so point to its name in the request instead.
     */
    campaign->lease.leader = campaign->candidate;
    return submit_subrequest(self, OP_INFO);
}

static enum step_result resign_early_grant(struct redis_request *self)
{
    if (self->subrequest->err != EA_OK || self->subrequest->info.is_partial) {
        self->unchecked_reason = explain_unchecked_delay(self);
    } else if (!is_locked(self)) {
        return STEP_FINISH;
    }
    return submit_subrequest(self, OP_RESIGN);
}

/* --- Waiting calls (DESIGN.md, "Waiting calls") --- */

static enum step_result use_last_read(struct redis_request *self)
{
    struct election_request *request = &self->copy;
    if (request->ends_wait) {
        self->changes = last_reads_changes(self->worker->store, request);
    }
    bool is_waiter = request->accepts_cached && request->candidate.n > 0;
    return is_waiter && last_reads_get(self->worker, request) ? STEP_FINISH : STEP_NEXT;
}

static enum step_result read_before_last_campaign(struct redis_request *self)
{
    const struct election_request *campaign = &self->copy;
    bool is_plain = !campaign->by_handover && !election_options_are_set(&campaign->options);
    /* A vacancy takes two more round trips, which must not use up the deadline. */
    bool is_quick = self->worker->last_read_us * 10 < mono_sub(campaign->deadline, campaign->start);
    /* If the servers reject writes, the campaign must fail, so that its client tries another agent. */
    bool may_read = is_plain && is_quick && self->group->is_up;
    return campaign->ends_wait && may_read ? submit_subrequest(self, OP_GET) : STEP_NEXT;
}

static enum step_result lose_to_read(struct redis_request *self)
{
    struct election_request *campaign = &self->copy;
    const struct election_request *read = self->subrequest;
    self->subrequest = NULL; /* The steps of the lock delay would take it for their own. */
    if (read == NULL) {
        return STEP_NEXT;
    }
    if (read->err == EA_UNAVAILABLE && !mono_before(loop_now(self->worker->loop), campaign->deadline)) {
        return fail(self, read->err, read->reason);
    }
    if (read->err != EA_OK || read->lease.token == 0 || str_eq(read->lease.leader, campaign->candidate)) {
        return STEP_NEXT;
    }
    election_request_clear(campaign, EA_OK, STR(""));
    campaign->lease = read->lease;
    campaign->decided = read->decided;
    store_note_candidate(&self->worker->store->store, self->worker->index, campaign); /* E8 */
    (void)count_lease(self);
    return STEP_FINISH;
}

/* --- The list of steps --- */

/* Sets of operations, with one bit for each enum election_op. */
enum {
    FOR_CAMPAIGN = 1 << OP_CAMPAIGN,
    FOR_RENEW = 1 << OP_RENEW,
    FOR_RESIGN = 1 << OP_RESIGN,
    FOR_INFO = 1 << OP_INFO,
    FOR_READS = 1 << OP_GET | FOR_INFO,
    FOR_WAITS = FOR_CAMPAIGN | 1 << OP_GET,
    FOR_GRANTS = FOR_CAMPAIGN | FOR_RENEW | 1 << OP_HANDOVER,
    FOR_LISTS = 1 << OP_LIST | 1 << OP_KINDS | 1 << OP_LIST_CHECKPOINTS,
    FOR_REGISTERS = 1 << OP_SET_OPTIONS | 1 << OP_SET_CHECKPOINT | 1 << OP_GET_CHECKPOINT,
    FOR_ALL = (1 << OP_COUNT) - 1,
};

static const struct request_step {
    enum step_result (*run)(struct redis_request *self);
    int ops;
} steps[] = {
    {check_store_is_open, FOR_ALL},
    {wait_for_subscription, FOR_ALL & ~FOR_RENEW},
    {run_list, FOR_LISTS},
    {find_group, FOR_ALL & ~FOR_LISTS},
    {run_register, FOR_REGISTERS},
    {use_last_read, FOR_WAITS},
    {read_before_last_campaign, FOR_CAMPAIGN},
    {lose_to_read, FOR_CAMPAIGN},
    {read_history_before_campaign, FOR_CAMPAIGN},
    {reject_early_campaign, FOR_CAMPAIGN},
    {send_options, FOR_CAMPAIGN | FOR_RENEW},
    {run_quorum, FOR_GRANTS | FOR_RESIGN | FOR_READS},
    {count_lease, FOR_GRANTS},
    {add_cached_options, FOR_GRANTS | FOR_READS},
    {add_leader_metadata, FOR_CAMPAIGN | FOR_READS},
    {add_history, FOR_INFO},
    {track_leader, FOR_INFO},
    {read_history_after_grant, FOR_CAMPAIGN},
    {resign_early_grant, FOR_CAMPAIGN},
    {report_lock_delay, FOR_CAMPAIGN},
};

/* Copies the result to the caller's request, frees the state and calls the caller's callback. */
static void finish(struct redis_request *self)
{
    const struct election_request *result = &self->copy;
    struct election_request *request = self->caller;
    if (result->ends_wait && (1 << result->op & FOR_WAITS) != 0) {
        last_reads_put(self->worker, result, self->changes);
        self->worker->last_read_us = mono_sub(loop_now(self->worker->loop), result->start);
    }
    request->err = result->err;
    request->reason = result->reason;
    request->elected = result->elected;
    request->renewed = result->renewed;
    request->is_cached = result->is_cached;
    request->is_overtaken = result->is_overtaken;
    request->blocked = result->blocked;
    request->blocked_until = result->blocked_until;
    request->lease = result->lease;
    request->info = result->info;
    request->list = result->list;
    request->decided = result->decided;
    slab_free(&self->worker->requests, self);
    request->done(request);
}

static void run_steps(struct redis_request *self)
{
    int op = 1 << self->copy.op;
    for (size_t i = self->next_step; i < ARRAY_LENGTH(steps); i++) {
        if ((steps[i].ops & op) == 0) {
            continue;
        }
        self->next_step = i + 1;
        enum step_result result = steps[i].run(self);
        if (result == STEP_WAIT) {
            return;
        }
        if (result == STEP_FINISH) {
            break;
        }
    }
    finish(self);
}

void redis_request_submit(struct redis_worker *worker, struct election_request *request)
{
    election_request_assert_checked(request, worker->store->n_workers, worker->store->options.max_term_ms);
    assert(request->arena != NULL);
    struct redis_request *self = slab_alloc(&worker->requests);
    self->copy = *request;
    self->copy.done = resume;
    self->copy.user = self;
    self->copy.is_cached = false;
    election_request_block(&self->copy, BLOCK_NONE, (struct mono){0});
    self->caller = request;
    self->worker = worker;
    self->next_step = 0;
    self->subrequest = NULL;
    self->unchecked_reason = STR("");
    run_steps(self);
}

void redis_requests_init(struct redis_worker *worker)
{
    slab_init(&worker->requests, sizeof(struct redis_request), REQUESTS_KEEP);
    worker->deferred_timer.fire = poll_deferred;
}

void redis_requests_fini(struct redis_worker *worker)
{
    slab_fini(&worker->requests);
}
