/*
 * One worker of the embedded store. It decides the requests for its elections on its own thread, and collects
 * the resulting changes in a batch. A request that depends on those changes waits until the batch is
 * committed.
 *
 *   decisions --> filling batch --> batch in flight --> writer thread --> committed: complete the requests
 *                      ^                                      |
 *                      +---- failed: requeue the changes <----+
 *
 * The filling batch is sent at the end of a loop iteration, unless one is already in flight. After a failed
 * write, the worker is down and its lease table is frozen, so requests that need a write are rejected. The
 * write is retried every second, and the worker is up again when it succeeds.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/embedded/internal.h"

#define TOO_SLOW     "the disk was too slow; if it granted a lease, that lease expires after its term"
#define BACKLOG_FULL "the disk cannot keep up with writes; retry later"
#define SLOW_DISK_ADVICE \
    "; use a faster disk, or set embedded.sync to process, which can lose writes in a power failure"

/* --- lease table hooks --- */

static void on_put_lease(void *arg, const struct stored_lease *record)
{
    struct embedded_worker *worker = arg;
    /*
     * A token above all earlier ones means a new lease (T1). Otherwise an existing lease got a longer term.
     */
    bool is_grant = record->token > worker->last_token;
    if (is_grant) {
        worker->last_token = record->token;
    }
    if (worker->store->writer != NULL) {
        batch_put_lease(worker->filling, record, is_grant,
                        handed_terms_put(&worker->handed, record, worker->is_on_behalf));
        if (worker->in_flight != NULL && !worker->down &&
            worker->filling->changes.n >= EMBEDDED_BACKLOG_BYTES) {
            lease_table_freeze(worker->table, worker->store->settings.sync_power
                                                  ? BACKLOG_FULL SLOW_DISK_ADVICE
                                                  : BACKLOG_FULL);
        }
    }
}

static void on_delete_lease(void *arg, struct str kind, struct str election, bool awaited)
{
    struct embedded_worker *worker = arg;
    if (worker->store->writer != NULL) {
        batch_delete_lease(worker->filling, kind, election);
        handed_terms_remove(&worker->handed, kind, election);
        embedded_worker_queue_flush(worker);
    }
}

/*
 * Adds a journal entry to the batch that is being filled, without scheduling a flush. A flush cannot be
 * scheduled during startup, and this function runs then if replaying the journal evicts an election. An entry
 * from startup is written with the first batch.
 */
static void add_journal_entry(struct embedded_worker *worker, const struct journal_entry *entry)
{
    if (worker->store->writer != NULL) {
        batch_add_journal_entry(worker->filling, entry);
    }
}

static void on_put_options(void *arg, const struct stored_election_options *stored)
{
    struct embedded_worker *worker = arg;
    struct wall locked_until = {0};
    if (stored->locked_until.us != 0) {
        locked_until.us = loop_wall(worker->loop).us + mono_sub(stored->locked_until, worker->now);
    }
    add_journal_entry(
        worker, &(struct journal_entry){.kind = stored->kind,
                                        .election = stored->election,
                                        .options = stored->options,
                                        .is_kept = stored->is_kept,
                                        .locked_until = locked_until.us > 0 ? locked_until : (struct wall){0},
                                        .leader = stored->leader.n > 0 ? stored->leader : STR("-")});
    embedded_worker_queue_flush(worker);
}

static void on_delete_options(void *arg, struct str kind, struct str election)
{
    add_journal_entry(arg, &(struct journal_entry){.kind = kind, .election = election, .leader = STR("-")});
}

static void on_put_attachment(void *arg, const struct stored_attachment *attachment)
{
    add_journal_entry(arg, &(struct journal_entry){.kind = attachment->kind,
                                                   .election = attachment->election,
                                                   .type = attachment->type,
                                                   .stamp = attachment->stamp,
                                                   .text = attachment->text});
    embedded_worker_queue_flush(arg);
}

static void on_event(void *arg, const struct election_event *event)
{
    const struct embedded_worker *worker = arg;
    const struct store_options *options = &worker->store->options;
    if (options->on_event != NULL) {
        options->on_event(options->user, worker->index, event);
    }
}

static void on_count_changed(void *arg, void **slot, struct str kind, uint64_t elections)
{
    struct embedded_worker *worker = arg;
    kind_counts_set(&worker->counts, slot, kind, elections);
}

/* --- time --- */

/*
 * Returns the time at which to execute a request. It is the latest of three times: the loop's cached time,
 * the time of the previous request, and `not_before`.
 *
 * `not_before` is the request's start time. It can be later than this loop's cached time if another worker
 * received the request. The client counts its lease from the start time, so the store must not count from an
 * earlier time (L2).
 */
static struct mono worker_time(struct embedded_worker *worker, struct mono not_before)
{
    worker->now = mono_max(worker->now, mono_max(loop_now(worker->loop), not_before));
    return worker->now;
}

static void arm_expiry(struct embedded_worker *worker, struct mono at)
{
    if (at.us != MONO_NEVER.us && mono_before(at, worker->expiry_at)) {
        worker->expiry_at = at;
        loop_timer_start(worker->loop, &worker->expiry, at);
    }
}

static void on_expiry(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, expiry);
    struct mono now = worker_time(worker, loop_now(loop));
    worker->expiry_at = MONO_NEVER;
    bool has_backlog = worker->in_flight != NULL && worker->filling->n_changes >= EMBEDDED_BACKLOG_CHANGES;
    bool more = has_backlog ||
                lease_table_expire(worker->table, now, loop_wall(loop), EMBEDDED_EXPIRIES_PER_ITERATION);
    /* Spread a burst of expiries over several iterations, so that requests are served in between. */
    arm_expiry(worker, more ? mono_add_ms(now, 1) : lease_table_next_expiry(worker->table));
}

/* --- completing requests --- */

static void worker_complete(struct embedded_worker *worker, struct election_request *request)
{
    if (request->op == OP_SET_CHECKPOINT) {
        lease_table_settle_checkpoint(worker->table, request);
    }
    if (request->worker == worker->index) {
        embedded_complete(worker->store, request);
    } else {
        forward_result(worker, request);
    }
}

static void arm_deadline(struct embedded_worker *worker, struct mono at)
{
    if (at.us != MONO_NEVER.us && mono_before(at, worker->deadline_at)) {
        worker->deadline_at = at;
        loop_timer_start(worker->loop, &worker->deadline, at);
    }
}

static struct write_batch *batch_of(struct embedded_worker *worker, uint64_t sequence)
{
    if (worker->in_flight != NULL && worker->in_flight->sequence == sequence) {
        return worker->in_flight;
    }
    /*
     * The changes with this sequence number are in worker->filling. Either they have not been sent to the
     * writer yet, or their write failed and they were moved back.
     */
    return worker->filling;
}

/*
 * Makes a request wait until the batch with this sequence number is committed. The leader name and metadata
 * in the result point into the lease table, which can change during the wait. They are therefore replaced
 * with the request's own `candidate` and `metadata`.
 */
static void worker_wait(struct embedded_worker *worker, struct election_request *request, uint64_t sequence)
{
    struct write_batch *batch = batch_of(worker, sequence);
    if (request->lease.token != 0) {
        assert(str_eq(request->lease.leader, request->candidate));
        request->lease.leader = request->candidate;
        request->lease.metadata = request->metadata;
    }
    QUEUE_PUSH(&batch->waiting, request, next);
    arm_deadline(worker, request->deadline);
    embedded_worker_queue_flush(worker);
}

static struct election_request *take_waiting(struct write_batch *batch)
{
    struct election_request *waiting = batch->waiting.head;
    batch->waiting.head = NULL;
    return waiting;
}

static void reject_all(struct embedded_worker *worker, struct election_request *waiting, struct str reason)
{
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        embedded_reject(request, reason);
        worker_complete(worker, request);
    }
}

/*
 * Rejects the batch's waiting requests whose deadline has passed. A lease that was granted to such a request
 * is kept, and expires after its term.
 */
static void reject_timed_out(struct embedded_worker *worker, struct write_batch *batch, struct mono now)
{
    struct election_request *waiting = take_waiting(batch);
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        if (mono_before(now, request->deadline)) {
            QUEUE_PUSH(&batch->waiting, request, next);
            arm_deadline(worker, request->deadline);
        } else {
            embedded_reject(request, worker->store->settings.sync_power ? STR(TOO_SLOW SLOW_DISK_ADVICE)
                                                                        : STR(TOO_SLOW));
            worker_complete(worker, request);
        }
    }
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, deadline);
    struct mono now = loop_now(loop);
    worker->deadline_at = MONO_NEVER;
    reject_timed_out(worker, worker->filling, now);
    if (worker->in_flight != NULL) {
        reject_timed_out(worker, worker->in_flight, now);
    }
}

/* --- completed batches --- */

static void roll_back_grant(void *arg, const struct stored_lease *record)
{
    struct embedded_worker *worker = arg;
    (void)lease_table_roll_back(worker->table, worker_time(worker, worker->now), loop_wall(worker->loop),
                                record->kind, record->election, record->token);
}

static void batch_failed(struct embedded_worker *worker, struct write_batch *batch)
{
    struct write_batch *later = worker->filling;
    struct election_request *waiting = take_waiting(batch);
    struct election_request *waiting_later = take_waiting(later);
    (void)snprintf(worker->reason, sizeof worker->reason, "%s", batch->outcome.text);
    if (!worker->down) {
        worker->down = true;
        embedded_report_write_state(worker, worker->reason);
    }
    lease_table_freeze(worker->table, worker->reason);
    /*
     * The requests in `later` were executed while the failed batch was being written, and may depend on that
     * batch. For example, one may have renewed a lease whose grant has now failed. Those requests therefore
     * fail too (S1).
     *
     * No client has been told of any grant in the two batches, so all of those grants are rolled back. The
     * retry writes the failed batch, then `later`, then the deletions from the rollback.
     */
    batch_prepend(later, batch);
    batch->sequence = later->sequence;
    worker->filling = batch;
    batch_for_each_grant(later, roll_back_grant, worker);
    batch_prepend(batch, later);
    reject_all(worker, waiting, str_of(worker->reason));
    reject_all(worker, waiting_later, str_of(worker->reason));
    loop_timer_start(worker->loop, &worker->retry, mono_add_ms(loop_now(worker->loop), EMBEDDED_RETRY_MS));
}

/* Returns true if the request's only effect is a journal entry, and the journal cannot be written. */
static bool lacks_journal(const struct embedded_worker *worker, const struct election_request *request)
{
    return worker->journal_error.code != EA_OK &&
           (request->op == OP_SET_OPTIONS || request->op == OP_SET_CHECKPOINT);
}

static void batch_written(struct embedded_worker *worker, struct write_batch *batch)
{
    struct election_request *waiting = take_waiting(batch);
    worker->durable_sequence = batch->sequence;
    worker->journal_error = batch->journal_error;
    if (worker->journal_error.code != EA_OK) {
        loop_timer_start(worker->loop, &worker->retry,
                         mono_add_ms(loop_now(worker->loop), EMBEDDED_RETRY_MS));
    }
    batch_clear(batch);
    lease_table_freeze(worker->table, NULL);
    if (worker->down) {
        worker->down = false;
        embedded_report_write_state(worker, NULL);
    }
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        if (lacks_journal(worker, request)) {
            embedded_reject(request, str_of(worker->journal_error.text));
        }
        worker_complete(worker, request);
    }
}

static void on_batch(struct loop *loop, struct loop_message *message)
{
    struct write_batch *batch = CONTAINER_OF(message, struct write_batch, message);
    struct embedded_worker *worker = batch->worker;
    assert(worker->in_flight == batch && loop == worker->loop);
    worker->in_flight = NULL;
    if (batch->outcome.code == EA_OK) {
        batch_written(worker, batch);
        embedded_worker_queue_flush(worker); /* send the changes that accumulated in the meantime */
    } else {
        batch_failed(worker, batch);
    }
}

static void send_batch(struct embedded_worker *worker)
{
    struct write_batch *batch = worker->filling;
    worker->filling = batch == &worker->batches[0] ? &worker->batches[1] : &worker->batches[0];
    worker->filling->sequence = batch->sequence + 1;
    worker->in_flight = batch;
    batch->worker_index = worker->index;
    batch->handed_ms = handed_terms_longest_ms(&worker->handed);
    writer_post(worker->store->writer, batch);
}

static void on_retry(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, retry);
    if (worker->in_flight == NULL && !worker->store->closing) {
        send_batch(worker); /* even an empty batch shows whether the file is writable again */
    }
}

static void on_flush(struct loop *loop, struct loop_task *task)
{
    struct embedded_worker *worker = CONTAINER_OF(task, struct embedded_worker, flush);
    if (worker->has_outgoing) {
        forward_flush(worker);
    }
    bool may_send = worker->store->writer != NULL && !worker->store->closing && !worker->down;
    if (may_send && worker->in_flight == NULL && worker->filling->n_changes > 0) {
        send_batch(worker);
    }
    arm_expiry(worker, lease_table_next_expiry(worker->table));
}

void embedded_worker_queue_flush(struct embedded_worker *worker)
{
    loop_at_end(worker->loop, LOOP_STAGE_STORE, &worker->flush);
}

/* --- deciding --- */

static bool may_confirm_lease(enum election_op op)
{
    return op == OP_CAMPAIGN || op == OP_RENEW || op == OP_HANDOVER;
}

/*
 * Returns true if the request can be executed. Otherwise rejects the request and returns false. A request is
 * rejected during shutdown, and after its deadline (S5). Campaigns, renewals and handovers are also rejected
 * during the quarantine, which is the wait for lost leases to expire after a host crash.
 */
static bool admit(struct embedded_worker *worker, struct election_request *request, struct mono now)
{
    if (worker->store->closing) {
        embedded_reject(request, STR("the agent is shutting down"));
        return false;
    }
    if (!mono_before(now, request->deadline)) {
        embedded_reject(request, STR("the request reached the store after its deadline"));
        return false;
    }
    if (may_confirm_lease(request->op) && mono_before(now, worker->store->quarantine_until)) {
        embedded_reject(request,
                        STR("the host restarted and may have lost recent writes; campaigns and renewals "
                            "are rejected until earlier leases expire"));
        return false;
    }
    if (lacks_journal(worker, request)) {
        embedded_reject(request, str_of(worker->journal_error.text));
        return false;
    }
    return true;
}

void embedded_worker_decide(struct embedded_worker *worker, struct election_request *request)
{
    struct lease_table_outcome outcome = {.changed = false};
    struct mono now = worker_time(worker, request->start);
    uint64_t required_sequence = 0;
    request->decided = now;
    if (!admit(worker, request, now)) {
        worker_complete(worker, request);
        return;
    }
    worker->is_on_behalf = request->on_behalf;
    lease_table_decide(worker->table, now, loop_wall(worker->loop), request, &outcome);
    worker->is_on_behalf = false;
    if (outcome.changed) {
        /* the flush sends the batch to the writer and updates the expiry timer */
        embedded_worker_queue_flush(worker);
        required_sequence = worker->filling->sequence;
        if (outcome.write_sequence != NULL) {
            *outcome.write_sequence = required_sequence;
        }
    } else if (outcome.write_sequence != NULL && embedded_confirms_lease(request)) {
        /*
         * This request wrote nothing, but its response confirms a lease. It must wait until the last change
         * to that lease is on disk (S1).
         */
        required_sequence = *outcome.write_sequence;
    }
    if (required_sequence > worker->durable_sequence && worker->store->writer != NULL) {
        worker_wait(worker, request, required_sequence);
    } else {
        worker_complete(worker, request);
    }
}

/* --- startup and shutdown --- */

enum err embedded_worker_init(struct embedded_worker *worker, struct embedded *store, unsigned index,
                              struct error *error)
{
    worker->store = store;
    worker->index = index;
    worker->loop = store->options.workers[index];
    worker->now = clock_mono(store->options.clock);
    worker->last_token = store->startup.first_token;
    worker->expiry_at = MONO_NEVER;
    worker->deadline_at = MONO_NEVER;
    worker->flush.run = on_flush;
    worker->expiry.fire = on_expiry;
    worker->deadline.fire = on_deadline;
    worker->retry.fire = on_retry;
    for (size_t i = 0; i < ARRAY_LENGTH(worker->batches); i++) {
        batch_init(&worker->batches[i], worker->loop, on_batch);
        worker->batches[i].worker = worker;
    }
    worker->filling = &worker->batches[0];
    worker->filling->sequence = 1;
    enum err err = kind_counts_init(&worker->counts, error);
    if (err != EA_OK) {
        return err;
    }
    struct lease_table_options options = {
        .now = worker->now,
        .seed = store->seed,
        .first_token = store->startup.first_token, /* start above all earlier tokens (S4) */
        .vacant_kept = EMBEDDED_VACANT_KEPT / store->n_workers,
        .vacant_bytes = EMBEDDED_VACANT_BYTES / store->n_workers,
        .checkpoint_budget = &store->checkpoint_budget,
        .hooks = {.put_lease = on_put_lease,
                  .delete_lease = on_delete_lease,
                  .put_options = on_put_options,
                  .delete_options = on_delete_options,
                  .put_attachment = on_put_attachment,
                  .event = on_event,
                  .count_changed = on_count_changed,
                  .arg = worker},
    };
    worker->table = lease_table_new(&options);
    forward_init(worker);
    return EA_OK;
}

void embedded_worker_restore(struct embedded_worker *worker, struct mono now,
                             const struct stored_lease *record)
{
    bool restored = lease_table_restore(worker->table, now, record);
    assert(restored); /* restoring fails only for a duplicate election, and the file has none */
    (void)restored;
    if (record->token > worker->last_token) {
        worker->last_token = record->token;
    }
}

/*
 * The journal stores the end of a lock delay as wall clock time. If the clock was set back, the remaining
 * delay would be too long, so it is capped at the election's lock_delay.
 */
void embedded_worker_replay_journal(struct embedded_worker *worker, struct mono now, struct wall wall,
                                    const struct journal_entry *entry)
{
    if (entry->type != JOURNAL_OPTIONS) {
        lease_table_restore_attachment(worker->table,
                                       &(struct stored_attachment){entry->type, entry->kind, entry->election,
                                                                   entry->stamp, entry->text});
        return;
    }
    struct stored_election_options stored = {
        .kind = entry->kind, .election = entry->election, .leader = entry->leader, .options = entry->options};
    stored.is_kept = entry->is_kept;
    int64_t delay_us = entry->options.lock_delay_ms * INT64_C(1000);
    int64_t left_us = entry->locked_until.us > wall.us ? entry->locked_until.us - wall.us : 0;
    if (left_us > 0) {
        stored.locked_until = mono_add_us(now, left_us < delay_us ? left_us : delay_us);
    }
    lease_table_restore_options(worker->table, &stored);
}

void embedded_worker_start(struct embedded_worker *worker)
{
    arm_expiry(worker, lease_table_next_expiry(worker->table));
}

bool embedded_worker_is_idle(const struct embedded_worker *worker)
{
    return worker->in_flight == NULL && !worker->flush.queued && forward_is_idle(worker);
}

void embedded_worker_fail_waiting(struct embedded_worker *worker)
{
    struct election_request *waiting = take_waiting(worker->filling);
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        embedded_reject(request, STR("the agent is shutting down"));
        embedded_complete(worker->store, request);
    }
}

bool embedded_worker_write_remaining(struct embedded_worker *worker)
{
    struct error error = ERROR_NONE;
    assert(worker->in_flight == NULL);
    if (worker->filling->n_changes == 0) {
        return true;
    }
    enum err err = writer_write(worker->store->writer, worker->filling, &error);
    if (err != EA_OK) {
        log_error("store", "cannot write the last changes before shutdown", LOG_TEXT("why", error.text));
    }
    return err == EA_OK;
}

void embedded_worker_fini(struct embedded_worker *worker)
{
    loop_timer_stop(worker->loop, &worker->expiry);
    loop_timer_stop(worker->loop, &worker->deadline);
    loop_timer_stop(worker->loop, &worker->retry);
    lease_table_free(worker->table);
    kind_counts_fini(&worker->counts);
    handed_terms_fini(&worker->handed);
    forward_fini(worker);
    for (size_t i = 0; i < ARRAY_LENGTH(worker->batches); i++) {
        batch_fini(&worker->batches[i]);
    }
}
