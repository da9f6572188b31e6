/*
 * An owner of elections: decides on its loop's thread, hands its changes to the writer once a turn, and lets
 * answers wait for them that depend on them.
 *
 *   deciding ──► filling batch ──(end of turn, if none is flying)──► flying ──► the writer ──► delivered
 *                    ▲                                                                            │
 *                    └────────── failed: its changes go back to the front, the lane is down ◄─────┤
 *                                                                      written: answers go out ◄──┘
 *
 * While a lane is down its book is frozen: what needs no write goes on, the rest is refused. A retry a second
 * writes what is left; when that succeeds the lane is up.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/embedded/internal.h"

/* --- what the book tells --- */

static void on_put_lease(void *arg, const struct stored_lease *record)
{
    struct embedded_worker *worker = arg;
    bool is_grant = record->token > worker->last_token; /* T1: a new tenure has a new, greater token */
    worker->last_token = is_grant ? record->token : worker->last_token;
    if (worker->store->writer != NULL) {
        batch_put_lease(worker->filling, record, is_grant);
        if (worker->in_flight != NULL && !worker->down &&
            worker->filling->changes.n >= EMBEDDED_BACKLOG_BYTES) {
            lease_table_freeze(worker->table, "the disk cannot keep up with writes; retry later");
        }
    }
}

static void on_delete_lease(void *arg, struct str kind, struct str election, bool awaited)
{
    struct embedded_worker *worker = arg;
    if (worker->store->writer != NULL) {
        batch_delete_lease(worker->filling, kind, election);
        embedded_worker_queue_flush(worker);
    }
}

/* Written with the batch, but to another file. Before the loops run (a start that recalls more than there is place for)
 * it waits for the first one. */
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
 * The time of a decision: the turn's, but never before the request was made (by another loop's clock reading,
 * which may be younger than our turn), since validity is counted from there (L2); and never before the last
 * decision.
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
    /* A crowd of expiries takes several turns, with requests answered in between. */
    arm_expiry(worker, more ? mono_add_ms(now, 1) : lease_table_next_expiry(worker->table));
}

/* --- answers --- */

static void worker_complete(struct embedded_worker *worker, struct election_request *request)
{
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
    /* A batch that failed has handed its changes to the one that is filling. */
    return worker->filling;
}

/* The answer has to wait until `sequence` is in the file. What it points at may change meanwhile; a promise
 * names the candidate itself, which the request keeps. */
static void worker_wait(struct embedded_worker *worker, struct election_request *request, uint64_t sequence)
{
    struct write_batch *batch = batch_of(worker, sequence);
    if (request->lease.token != 0) {
        assert(str_eq(request->lease.leader, request->candidate));
        request->lease.leader = request->candidate;
        request->lease.metadata = request->metadata;
    }
    request->next = NULL;
    *batch->waiting_end = request;
    batch->waiting_end = &request->next;
    arm_deadline(worker, request->deadline);
    embedded_worker_queue_flush(worker);
}

static struct election_request *take_waiting(struct write_batch *batch)
{
    struct election_request *waiting = batch->waiting;
    batch->waiting = NULL;
    batch->waiting_end = &batch->waiting;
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

/* Takes those out of the batch whose time is over, and answers them: the tenure stands, nobody is told of it.
 */
static void reject_timed_out(struct embedded_worker *worker, struct write_batch *batch, struct mono now)
{
    struct election_request *waiting = take_waiting(batch);
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        if (mono_before(now, request->deadline)) {
            request->next = NULL;
            *batch->waiting_end = request;
            batch->waiting_end = &request->next;
            arm_deadline(worker, request->deadline);
        } else {
            embedded_reject(
                request,
                STR("the disk was too slow; if it granted a lease, that lease expires after its term"));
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

/* --- batches come back --- */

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
     * S1: also what was decided while the batch was flying is refused, and its tenures withdrawn: it may rely
     * on what failed (a leader whose grant was in the air campaigned again, with a longer term). Nobody was
     * told of these tenures, and nobody shall be. All changes stay in their order; the deletions go behind
     * them.
     */
    batch_prepend(later, batch);
    batch->sequence = later->sequence;
    worker->filling = batch;
    batch_for_each_grant(later, roll_back_grant, worker);
    batch_prepend(batch, later);
    batch_make_checkpoints_optional(batch);
    reject_all(worker, waiting, str_of(worker->reason));
    reject_all(worker, waiting_later, str_of(worker->reason));
    loop_timer_start(worker->loop, &worker->retry, mono_add_ms(loop_now(worker->loop), EMBEDDED_RETRY_MS));
}

static void batch_written(struct embedded_worker *worker, struct write_batch *batch)
{
    struct election_request *waiting = take_waiting(batch);
    worker->durable_sequence = batch->sequence;
    batch_clear(batch);
    lease_table_freeze(worker->table, NULL);
    if (worker->down) {
        worker->down = false;
        embedded_report_write_state(worker, NULL);
    }
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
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
        embedded_worker_queue_flush(worker); /* what came meanwhile */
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
    writer_post(worker->store->writer, batch);
}

static void on_retry(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, retry);
    if (worker->in_flight == NULL && !worker->store->closing) {
        send_batch(worker); /* even an empty one: it tells whether the file can be written again */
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

static bool changes_or_confirms(enum election_op op)
{
    return op == OP_CAMPAIGN || op == OP_RENEW || op == OP_HANDOVER;
}

/* S5, and the time after a reboot: whether the request may reach the book. */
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
    if (changes_or_confirms(request->op) && mono_before(now, worker->store->quarantine_until)) {
        embedded_reject(request,
                        STR("the host restarted and may have lost recent writes; campaigns and renewals "
                            "are rejected until earlier leases expire"));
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
    lease_table_decide(worker->table, now, loop_wall(worker->loop), request, &outcome);
    if (outcome.changed) {
        embedded_worker_queue_flush(worker); /* the batch, and the timer */
        required_sequence = worker->filling->sequence;
        if (outcome.write_sequence != NULL) {
            *outcome.write_sequence = required_sequence;
        }
    } else if (outcome.write_sequence != NULL && embedded_confirms_lease(request)) {
        required_sequence = *outcome.write_sequence; /* S1: of the tenure it confirms */
    }
    if (required_sequence > worker->durable_sequence && worker->store->writer != NULL) {
        worker_wait(worker, request, required_sequence);
    } else {
        worker_complete(worker, request);
    }
}

/* --- beginning and end --- */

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
        .first_token = store->startup.first_token, /* S4 */
        .vacant_kept = EMBEDDED_VACANT_KEPT / store->n_workers,
        .vacant_bytes = EMBEDDED_VACANT_BYTES / store->n_workers,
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
    assert(restored); /* keys of the file are in strict order, so there is none twice */
    (void)restored;
    worker->last_token = record->token > worker->last_token ? record->token : worker->last_token;
}

/* A clock that was set back makes nobody wait for longer than the delay. */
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
    forward_fini(worker);
    for (size_t i = 0; i < ARRAY_LENGTH(worker->batches); i++) {
        batch_fini(&worker->batches[i]);
    }
}
