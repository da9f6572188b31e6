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

static void on_keep(void *arg, const struct book_record *record)
{
    struct embedded_worker *worker = arg;
    bool begins = record->token > worker->last_token; /* T1: a new tenure has a new, greater token */
    worker->last_token = begins ? record->token : worker->last_token;
    if (worker->store->writer != NULL) {
        batch_keep(worker->filling, record, begins);
        if (worker->flying != NULL && !worker->down && worker->filling->changes.n >= EMBEDDED_BEHIND_BYTES) {
            book_freeze(worker->book, "the disk cannot keep up with writes; retry later");
        }
    }
}

static void on_drop(void *arg, struct str kind, struct str election, bool answered)
{
    struct embedded_worker *worker = arg;
    if (worker->store->writer != NULL) {
        batch_drop(worker->filling, kind, election);
        embedded_worker_queue_flush(worker);
    }
}

/* Written with the batch, but to another file. Before the loops run (a start that recalls more than there is place for)
 * it waits for the first one. */
static void add_memory(struct embedded_worker *worker, const struct memory_line *line)
{
    if (worker->store->writer != NULL) {
        batch_remember(worker->filling, line);
    }
}

static void on_remember(void *arg, const struct book_memory *memory)
{
    struct embedded_worker *worker = arg;
    struct wall locked = {0};
    if (memory->locked.us != 0) {
        locked.us = loop_wall(worker->loop).us + mono_sub(memory->locked, worker->now);
    }
    add_memory(worker, &(struct memory_line){.kind = memory->kind,
                                             .election = memory->election,
                                             .options = memory->options,
                                             .locked = locked.us > 0 ? locked : (struct wall){0},
                                             .leader = memory->leader.n > 0 ? memory->leader : STR("-")});
    embedded_worker_queue_flush(worker);
}

static void on_forget(void *arg, struct str kind, struct str election)
{
    add_memory(arg, &(struct memory_line){.kind = kind, .election = election, .leader = STR("-")});
}

static void on_attach(void *arg, const struct book_attachment *attachment)
{
    add_memory(arg, &(struct memory_line){.kind = attachment->kind,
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

static void on_kind(void *arg, void **slot, struct str kind, uint64_t led)
{
    struct embedded_worker *worker = arg;
    tally_set(&worker->tally, slot, kind, led);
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
    bool behind = worker->flying != NULL && worker->filling->n_changes >= EMBEDDED_BEHIND_MAX;
    bool more = behind || book_expire(worker->book, now, loop_wall(loop), EMBEDDED_EXPIRE_PER_TURN);
    /* A crowd of expiries takes several turns, with requests answered in between. */
    arm_expiry(worker, more ? mono_add_ms(now, 1) : book_next(worker->book));
}

/* --- answers --- */

static void worker_answer(struct embedded_worker *worker, struct election_request *request)
{
    if (request->worker == worker->index) {
        embedded_answer(worker->store, request);
    } else {
        hop_answer(worker, request);
    }
}

static void arm_deadline(struct embedded_worker *worker, struct mono at)
{
    if (at.us != MONO_NEVER.us && mono_before(at, worker->deadline_at)) {
        worker->deadline_at = at;
        loop_timer_start(worker->loop, &worker->deadline, at);
    }
}

static struct batch *batch_of(struct embedded_worker *worker, uint64_t sequence)
{
    if (worker->flying != NULL && worker->flying->sequence == sequence) {
        return worker->flying;
    }
    /* A batch that failed has handed its changes to the one that is filling. */
    return worker->filling;
}

/* The answer has to wait until `sequence` is in the file. What it points at may change meanwhile; a promise
 * names the candidate itself, which the request keeps. */
static void worker_wait(struct embedded_worker *worker, struct election_request *request, uint64_t sequence)
{
    struct batch *batch = batch_of(worker, sequence);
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

static struct election_request *take_waiting(struct batch *batch)
{
    struct election_request *waiting = batch->waiting;
    batch->waiting = NULL;
    batch->waiting_end = &batch->waiting;
    return waiting;
}

static void refuse_all(struct embedded_worker *worker, struct election_request *waiting, struct str reason)
{
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        embedded_refuse(request, reason);
        worker_answer(worker, request);
    }
}

/* Takes those out of the batch whose time is over, and answers them: the tenure stands, nobody is told of it.
 */
static void refuse_late(struct embedded_worker *worker, struct batch *batch, struct mono now)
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
            embedded_refuse(
                request,
                STR("the disk was too slow; if it granted a lease, that lease expires after its term"));
            worker_answer(worker, request);
        }
    }
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, deadline);
    struct mono now = loop_now(loop);
    worker->deadline_at = MONO_NEVER;
    refuse_late(worker, worker->filling, now);
    if (worker->flying != NULL) {
        refuse_late(worker, worker->flying, now);
    }
}

/* --- batches come back --- */

static void withdraw(void *arg, const struct book_record *record)
{
    struct embedded_worker *worker = arg;
    (void)book_withdraw(worker->book, worker_time(worker, worker->now), loop_wall(worker->loop), record->kind,
                        record->election, record->token);
}

static void batch_failed(struct embedded_worker *worker, struct batch *batch)
{
    struct batch *later = worker->filling;
    struct election_request *waiting = take_waiting(batch);
    struct election_request *waiting_later = take_waiting(later);
    (void)snprintf(worker->reason, sizeof worker->reason, "%s", batch->outcome.text);
    if (!worker->down) {
        worker->down = true;
        embedded_worker_state(worker, worker->reason);
    }
    book_freeze(worker->book, worker->reason);
    /*
     * S1: also what was decided while the batch was flying is refused, and its tenures withdrawn: it may rely
     * on what failed (a leader whose grant was in the air campaigned again, with a longer term). Nobody was
     * told of these tenures, and nobody shall be. All changes stay in their order; the deletions go behind
     * them.
     */
    batch_prepend(later, batch);
    batch->sequence = later->sequence;
    worker->filling = batch;
    batch_each_begun(later, withdraw, worker);
    batch_prepend(batch, later);
    batch_waive_checkpoints(batch);
    refuse_all(worker, waiting, str_of(worker->reason));
    refuse_all(worker, waiting_later, str_of(worker->reason));
    loop_timer_start(worker->loop, &worker->retry, mono_add_ms(loop_now(worker->loop), EMBEDDED_RETRY_MS));
}

static void batch_written(struct embedded_worker *worker, struct batch *batch)
{
    struct election_request *waiting = take_waiting(batch);
    worker->durable = batch->sequence;
    batch_clear(batch);
    book_freeze(worker->book, NULL);
    if (worker->down) {
        worker->down = false;
        embedded_worker_state(worker, NULL);
    }
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        worker_answer(worker, request);
    }
}

static void on_batch(struct loop *loop, struct loop_message *message)
{
    struct batch *batch = CONTAINER_OF(message, struct batch, message);
    struct embedded_worker *worker = batch->worker;
    assert(worker->flying == batch && loop == worker->loop);
    worker->flying = NULL;
    if (batch->outcome.code == EA_OK) {
        batch_written(worker, batch);
        embedded_worker_queue_flush(worker); /* what came meanwhile */
    } else {
        batch_failed(worker, batch);
    }
}

static void fly(struct embedded_worker *worker)
{
    struct batch *batch = worker->filling;
    worker->filling = batch == &worker->batches[0] ? &worker->batches[1] : &worker->batches[0];
    worker->filling->sequence = batch->sequence + 1;
    worker->flying = batch;
    writer_post(worker->store->writer, batch);
}

static void on_retry(struct loop *loop, struct loop_timer *timer)
{
    struct embedded_worker *worker = CONTAINER_OF(timer, struct embedded_worker, retry);
    if (worker->flying == NULL && !worker->store->closing) {
        fly(worker); /* even an empty one: it tells whether the file can be written again */
    }
}

static void on_flush(struct loop *loop, struct loop_task *task)
{
    struct embedded_worker *worker = CONTAINER_OF(task, struct embedded_worker, flush);
    if (worker->boxes_filled) {
        hop_send(worker);
    }
    bool may_fly = worker->store->writer != NULL && !worker->store->closing && !worker->down;
    if (may_fly && worker->flying == NULL && worker->filling->n_changes > 0) {
        fly(worker);
    }
    arm_expiry(worker, book_next(worker->book));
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
        embedded_refuse(request, STR("the agent is shutting down"));
        return false;
    }
    if (!mono_before(now, request->deadline)) {
        embedded_refuse(request, STR("the request reached the store after its deadline"));
        return false;
    }
    if (changes_or_confirms(request->op) && mono_before(now, worker->store->quarantine_until)) {
        embedded_refuse(request,
                        STR("the host restarted and may have lost recent writes; campaigns and renewals "
                            "are rejected until earlier leases expire"));
        return false;
    }
    return true;
}

void embedded_worker_decide(struct embedded_worker *worker, struct election_request *request)
{
    struct book_outcome outcome = {.changed = false};
    struct mono now = worker_time(worker, request->start);
    uint64_t need = 0;
    request->decided = now;
    if (!admit(worker, request, now)) {
        worker_answer(worker, request);
        return;
    }
    book_decide(worker->book, now, loop_wall(worker->loop), request, &outcome);
    if (outcome.changed) {
        embedded_worker_queue_flush(worker); /* the batch, and the timer */
        need = worker->filling->sequence;
        if (outcome.mark != NULL) {
            *outcome.mark = need;
        }
    } else if (outcome.mark != NULL && embedded_promises(request)) {
        need = *outcome.mark; /* S1: of the tenure it confirms */
    }
    if (need > worker->durable && worker->store->writer != NULL) {
        worker_wait(worker, request, need);
    } else {
        worker_answer(worker, request);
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
    enum err err = tally_init(&worker->tally, error);
    if (err != EA_OK) {
        return err;
    }
    struct book_options options = {
        .now = worker->now,
        .seed = store->seed,
        .first_token = store->startup.first_token, /* S4 */
        .vacant_kept = EMBEDDED_VACANT_KEPT / store->n_workers,
        .vacant_bytes = EMBEDDED_VACANT_BYTES / store->n_workers,
        .hooks = {.keep = on_keep,
                  .drop = on_drop,
                  .remember = on_remember,
                  .forget = on_forget,
                  .attach = on_attach,
                  .event = on_event,
                  .kind = on_kind,
                  .arg = worker},
    };
    worker->book = book_new(&options);
    hop_init(worker);
    return EA_OK;
}

void embedded_worker_restore(struct embedded_worker *worker, struct mono now,
                             const struct book_record *record)
{
    bool restored = book_restore(worker->book, now, record);
    assert(restored); /* keys of the file are in strict order, so there is none twice */
    (void)restored;
    worker->last_token = record->token > worker->last_token ? record->token : worker->last_token;
}

/* A clock that was set back makes nobody wait for longer than the delay. */
void embedded_worker_recall(struct embedded_worker *worker, struct mono now, struct wall wall,
                            const struct memory_line *line)
{
    if (line->type != MEMORY_OPTIONS) {
        book_restore_attachment(
            worker->book,
            &(struct book_attachment){line->type, line->kind, line->election, line->stamp, line->text});
        return;
    }
    struct book_memory memory = {
        .kind = line->kind, .election = line->election, .leader = line->leader, .options = line->options};
    int64_t delay_us = line->options.lock_delay_ms * INT64_C(1000);
    int64_t left_us = line->locked.us > wall.us ? line->locked.us - wall.us : 0;
    if (left_us > 0) {
        memory.locked = mono_add_us(now, left_us < delay_us ? left_us : delay_us);
    }
    book_recall(worker->book, &memory);
}

void embedded_worker_start(struct embedded_worker *worker)
{
    arm_expiry(worker, book_next(worker->book));
}

bool embedded_worker_is_quiet(const struct embedded_worker *worker)
{
    return worker->flying == NULL && !worker->flush.queued && hop_is_quiet(worker);
}

void embedded_worker_abandon(struct embedded_worker *worker)
{
    struct election_request *waiting = take_waiting(worker->filling);
    while (waiting != NULL) {
        struct election_request *request = waiting;
        waiting = request->next;
        embedded_refuse(request, STR("the agent is shutting down"));
        embedded_answer(worker->store, request);
    }
}

bool embedded_worker_write_last(struct embedded_worker *worker)
{
    struct error error = ERROR_NONE;
    assert(worker->flying == NULL);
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
    book_free(worker->book);
    tally_fini(&worker->tally);
    hop_fini(worker);
    for (size_t i = 0; i < ARRAY_LENGTH(worker->batches); i++) {
        batch_fini(&worker->batches[i]);
    }
}
