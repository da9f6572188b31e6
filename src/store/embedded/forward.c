/*
 * Forwards requests to the worker that owns their election, and returns the results. A worker collects
 * everything for one destination in an outbox, and sends it as one batch at the end of the loop iteration.
 * Under load, one wakeup therefore carries hundreds of requests.
 *
 * A batch belongs to its sender. The receiver marks it free after processing it, and the sender then reuses
 * it. The strings of a result point into the owner's lease table, which keeps changing, so the batch carries
 * copies of them.
 */
#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "store/embedded/internal.h"

/*
 * Indexes into request->scratch. While a result is on its way to another worker, these elements hold the
 * offsets of its strings in the batch's string buffer.
 */
#define SCRATCH_LEADER   0
#define SCRATCH_REASON   1
#define SCRATCH_METADATA 2
/*
 * Stored instead of an offset when a string needs no copy. That is the case for an empty string, and for a
 * string that the request itself owns.
 */
#define IN_PLACE UINT64_MAX

struct forward_batch {
    struct loop_message message;
    struct forward_batch *next; /* the next batch in the sender's pool */
    struct embedded_worker *from;
    struct embedded_worker *to;
    atomic_bool is_free;
    /* `requests` and `results` are lists linked through election_request.next. */
    struct election_request *requests;
    struct election_request *results;
    struct buf strings;
};

void forward_init(struct embedded_worker *worker)
{
    unsigned n = worker->store->n_workers;
    if (n > 1) {
        worker->outboxes = mem_zalloc(n * sizeof *worker->outboxes);
    }
}

void forward_fini(struct embedded_worker *worker)
{
    for (unsigned i = 0; worker->outboxes != NULL && i < worker->store->n_workers; i++) {
        struct forward_outbox *outbox = &worker->outboxes[i];
        while (outbox->pool != NULL) {
            struct forward_batch *batch = outbox->pool;
            outbox->pool = batch->next;
            buf_fini(&batch->strings);
            mem_free(batch);
        }
        buf_fini(&outbox->strings);
    }
    mem_free(worker->outboxes);
}

/* --- packing --- */

void forward_request(struct embedded_worker *from, struct embedded_worker *to,
                     struct election_request *request)
{
    QUEUE_PUSH(&from->outboxes[to->index].requests, request, next);
    from->has_outgoing = true;
    embedded_worker_queue_flush(from);
}

static uint64_t pack(struct buf *strings, struct str *slice)
{
    if (slice->n == 0) {
        return IN_PLACE;
    }
    uint64_t offset = strings->n;
    buf_add_str(strings, *slice);
    slice->p = NULL;
    return offset;
}

static void unpack(const struct buf *strings, uint64_t offset, struct str *slice)
{
    if (offset != IN_PLACE) {
        slice->p = strings->p + offset;
    }
}

void forward_result(struct embedded_worker *from, struct election_request *request)
{
    struct forward_outbox *outbox = &from->outboxes[request->worker];
    bool is_candidate = request->lease.leader.p == request->candidate.p;
    request->scratch[SCRATCH_LEADER] =
        is_candidate ? IN_PLACE : pack(&outbox->strings, &request->lease.leader);
    request->scratch[SCRATCH_REASON] = pack(&outbox->strings, &request->reason);
    request->scratch[SCRATCH_METADATA] = pack(&outbox->strings, &request->lease.metadata);
    QUEUE_PUSH(&outbox->results, request, next);
    from->has_outgoing = true;
    embedded_worker_queue_flush(from);
}

/* --- delivery --- */

static void deliver_results(struct forward_batch *batch)
{
    struct election_request *request = batch->results;
    while (request != NULL) {
        struct election_request *next = request->next;
        unpack(&batch->strings, request->scratch[SCRATCH_LEADER], &request->lease.leader);
        unpack(&batch->strings, request->scratch[SCRATCH_REASON], &request->reason);
        unpack(&batch->strings, request->scratch[SCRATCH_METADATA], &request->lease.metadata);
        embedded_complete(batch->to->store, request);
        request = next;
    }
}

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct forward_batch *batch = CONTAINER_OF(message, struct forward_batch, message);
    struct election_request *request = batch->requests;
    assert(loop == batch->to->loop);
    while (request != NULL) {
        struct election_request *next = request->next;
        embedded_worker_decide(batch->to, request);
        request = next;
    }
    deliver_results(batch);
    atomic_store_explicit(&batch->is_free, true, memory_order_release);
}

static struct forward_batch *get_free_batch(struct embedded_worker *from, unsigned to)
{
    struct forward_outbox *outbox = &from->outboxes[to];
    for (struct forward_batch *batch = outbox->pool; batch != NULL; batch = batch->next) {
        if (atomic_load_explicit(&batch->is_free, memory_order_acquire)) {
            return batch;
        }
    }
    struct forward_batch *batch = mem_zalloc(sizeof *batch);
    batch->message.deliver = deliver;
    batch->from = from;
    batch->to = &from->store->workers[to];
    batch->next = outbox->pool;
    outbox->pool = batch;
    return batch;
}

void forward_flush(struct embedded_worker *worker)
{
    worker->has_outgoing = false;
    for (unsigned i = 0; i < worker->store->n_workers; i++) {
        struct forward_outbox *outbox = &worker->outboxes[i];
        if (outbox->requests.head == NULL && outbox->results.head == NULL) {
            continue;
        }
        struct forward_batch *batch = get_free_batch(worker, i);
        struct buf used = batch->strings;
        batch->requests = outbox->requests.head;
        outbox->requests.head = NULL;
        batch->results = outbox->results.head;
        outbox->results.head = NULL;
        batch->strings = outbox->strings;
        outbox->strings = used;
        buf_clear(&outbox->strings);
        atomic_store_explicit(&batch->is_free, false, memory_order_relaxed);
        loop_post(batch->to->loop, &batch->message);
    }
}

bool forward_is_idle(const struct embedded_worker *worker)
{
    for (unsigned i = 0; worker->outboxes != NULL && i < worker->store->n_workers; i++) {
        const struct forward_outbox *outbox = &worker->outboxes[i];
        if (outbox->requests.head != NULL || outbox->results.head != NULL) {
            return false;
        }
        for (const struct forward_batch *batch = outbox->pool; batch != NULL; batch = batch->next) {
            if (!atomic_load_explicit(&batch->is_free, memory_order_acquire)) {
                return false;
            }
        }
    }
    return true;
}
