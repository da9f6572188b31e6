#include "agent/inventory.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "core/names.h"
#include "jobs/view.h"
#include "metrics/elections.h"
#include "metrics/jobs.h"

/*
 * The number of rows per list request. It is small because worker 0 cannot serve clients while it processes a
 * page.
 */
#define PAGE_SIZE  250
#define TIMEOUT_MS 10000

/*
 * The pause between two listings is INTERVAL_FACTOR times the duration of a listing, within these bounds.
 * Listing therefore takes at most about 2% of the time.
 */
#define INTERVAL_MIN_MS 5000
#define INTERVAL_MAX_MS 120000
#define INTERVAL_FACTOR 50

/*
 * After this many consecutive failed listings, the agent stops reporting the job and election metrics that it
 * could not refresh.
 */
#define FAILURES_MAX 3

struct inventory_kind {
    uint64_t elections;
    char kind[KIND_BYTES_MAX + 1];
};

struct inventory {
    struct store *store;
    struct loop *loop;
    struct metrics *metrics;
    bool counts_elections;
    bool stopped;
    atomic_bool started;
    atomic_bool failing;
    unsigned failures;
    int64_t took_ms; /* The duration of the last complete listing. */
    struct loop_message start;
    struct loop_timer timer;

    /*
     * The stage of the listing in progress. It lists checkpoints (which hold the job records), then kinds,
     * then the elections of each kind.
     */
    enum election_op op;
    struct mono began; /* When the current listing began, or 0 if none is in progress. */
    struct election_request request;
    struct arena arena;
    char after[KIND_BYTES_MAX + 1 + NAME_BYTES_MAX + 1];
    struct metrics_jobs *jobs;
    struct buf
        pending_counts; /* The counts of the listing in progress, as an array of struct inventory_kind. */
    size_t kind;        /* The index in `pending_counts` of the kind being listed. */

    pthread_mutex_t lock; /* Protects `counts` and `has_counts`. */
    struct buf counts;
    bool has_counts;
};

static size_t length_of(const struct buf *counts)
{
    return counts->n / sizeof(struct inventory_kind);
}

static struct inventory_kind *count_at(const struct buf *counts, size_t index)
{
    return (struct inventory_kind *)(void *)counts->p + index;
}

/* --- the end of a listing --- */

static void publish_counts(struct inventory *self)
{
    pthread_mutex_lock(&self->lock);
    buf_fini(&self->counts);
    self->counts = self->pending_counts;
    self->has_counts = true;
    pthread_mutex_unlock(&self->lock);
    self->pending_counts = (struct buf)BUF_EMPTY;
}

static void finish(struct inventory *self, int64_t interval_ms)
{
    self->began.us = 0;
    metrics_jobs_free(self->jobs);
    self->jobs = NULL;
    buf_fini(&self->pending_counts);
    loop_timer_start(self->loop, &self->timer, mono_add_ms(loop_now(self->loop), interval_ms));
}

static void succeed(struct inventory *self)
{
    int64_t took_ms = mono_sub(loop_now(self->loop), self->began) / 1000;
    /*
     * Compute the pause from the duration of this listing or of the previous listing, whichever is shorter.
     * Otherwise a single stall of the store would cause a long pause, which would delay alerts.
     */
    int64_t interval_ms = (took_ms < self->took_ms ? took_ms : self->took_ms) * INTERVAL_FACTOR;
    self->took_ms = took_ms;
    if (self->counts_elections) {
        publish_counts(self);
    }
    self->failures = 0;
    if (atomic_exchange(&self->failing, false)) {
        log_info("metrics", "jobs and elections can be listed again");
    }
    finish(self, interval_ms < INTERVAL_MIN_MS   ? INTERVAL_MIN_MS
                 : interval_ms > INTERVAL_MAX_MS ? INTERVAL_MAX_MS
                                                 : interval_ms);
}

/*
 * Handles a failed listing. After FAILURES_MAX failures in a row, removes the metrics that could not be
 * refreshed. Their outdated values could otherwise keep an alert firing after its cause is fixed.
 */
static void fail(struct inventory *self, struct str reason)
{
    struct store_status status;
    store_status(self->store, &status);
    if (++self->failures >= FAILURES_MAX) {
        if (self->op == OP_LIST_CHECKPOINTS) {
            metrics_set_jobs(self->metrics, NULL);
        }
        if (self->counts_elections) {
            buf_clear(&self->pending_counts);
            publish_counts(self);
        }
        if (status.state == STORE_UP && !atomic_exchange(&self->failing, true)) {
            log_warning("metrics", "cannot list jobs and elections; their metrics and alerts are missing",
                        LOG_STR("why", reason));
        }
    }
    finish(self, INTERVAL_MIN_MS);
}

/* --- pages --- */

static void process_row(struct inventory *self, const struct election_leader *row)
{
    struct job_record record;
    if (self->op == OP_LIST) {
        count_at(&self->pending_counts, self->kind)->elections++;
    } else if (self->op == OP_KINDS) {
        struct inventory_kind count = {.elections = 0};
        (void)snprintf(count.kind, sizeof count.kind, "%.*s", STR_ARG(row->election));
        buf_add(&self->pending_counts, &count, sizeof count);
    } else if (job_record_parse(row->checkpoint, &record) && !record.forgotten) {
        bool has_leader = job_apply_leader(&record, row->leader, loop_wall(self->loop));
        metrics_jobs_add(self->jobs, row->kind, row->election, &record, has_leader, loop_wall(self->loop));
        metrics_elections_mark_job(metrics_elections(self->metrics), row->kind, row->election);
    }
}

/*
 * Advances to the next stage of the listing, or to the next kind. Returns false if the listing is complete.
 */
static bool next_list(struct inventory *self)
{
    self->after[0] = '\0';
    if (self->op == OP_LIST_CHECKPOINTS) {
        metrics_set_jobs(self->metrics, self->jobs);
        self->jobs = NULL;
        self->op = OP_KINDS;
        return self->counts_elections;
    }
    self->kind = self->op == OP_KINDS ? 0 : self->kind + 1;
    self->op = OP_LIST;
    return self->kind < length_of(&self->pending_counts);
}

static void on_page(struct election_request *request)
{
    struct inventory *self = request->user;
    const struct election_list *list = &request->list;
    if (self->stopped) {
        return;
    }
    if (request->err != EA_OK) {
        fail(self, request->reason);
        return;
    }
    for (size_t i = 0; i < list->n; i++) {
        process_row(self, &list->leaders[i]);
    }
    if (list->more && list->n > 0) {
        const struct election_leader *last = &list->leaders[list->n - 1];
        struct str after =
            self->op == OP_LIST_CHECKPOINTS ? checkpoint_page_cursor(last, &self->arena) : last->election;
        (void)snprintf(self->after, sizeof self->after, "%.*s", STR_ARG(after));
    } else if (!next_list(self)) {
        succeed(self);
        return;
    }
    /*
     * Request the next page from a timer, so that the loop serves clients between pages even if the store
     * responds immediately.
     */
    loop_timer_start(self->loop, &self->timer, mono_add_ms(loop_now(self->loop), 1));
}

static void request_page(struct loop *loop, struct loop_timer *timer)
{
    static const struct checkpoint_filter only_jobs = {.uses_value = job_is_listed};
    struct inventory *self = CONTAINER_OF(timer, struct inventory, timer);
    if (self->began.us == 0) {
        self->began = loop_now(loop);
        self->op = OP_LIST_CHECKPOINTS;
        self->after[0] = '\0';
        self->jobs = metrics_jobs_new();
    }
    arena_reset(&self->arena);
    self->request = (struct election_request){
        .op = self->op,
        .kind = self->op == OP_LIST ? str_of(count_at(&self->pending_counts, self->kind)->kind) : STR(""),
        .filter = &only_jobs,
        .after = str_of(self->after),
        .page_size = PAGE_SIZE,
        .start = loop_now(loop),
        .deadline = mono_add_ms(loop_now(loop), TIMEOUT_MS),
        .arena = &self->arena,
        .done = on_page,
        .user = self,
    };
    store_submit(self->store, 0, &self->request);
}

/* --- public functions --- */

static void on_start(struct loop *loop, struct loop_message *message)
{
    struct inventory *self = CONTAINER_OF(message, struct inventory, start);
    if (!self->stopped) {
        request_page(loop, &self->timer);
    }
}

void inventory_start(struct inventory *inventory)
{
    if (!atomic_exchange(&inventory->started, true)) {
        loop_post(inventory->loop, &inventory->start);
    }
}

bool inventory_is_failing(const struct inventory *inventory)
{
    return atomic_load(&inventory->failing);
}

void inventory_count(struct inventory *inventory, void (*row)(void *arg, struct str kind, uint64_t elections),
                     void *arg)
{
    pthread_mutex_lock(&inventory->lock);
    bool has_counts = inventory->has_counts;
    for (size_t i = 0; i < length_of(&inventory->counts); i++) {
        const struct inventory_kind *count = count_at(&inventory->counts, i);
        row(arg, str_of(count->kind), count->elections);
    }
    pthread_mutex_unlock(&inventory->lock);
    if (!has_counts) {
        store_count(inventory->store, row, arg);
    }
}

struct inventory *inventory_new(struct store *store, struct loop *loop, struct metrics *metrics,
                                bool counts_elections)
{
    struct inventory *self = mem_zalloc(sizeof *self);
    self->store = store;
    self->loop = loop;
    self->metrics = metrics;
    self->counts_elections = counts_elections;
    self->start.deliver = on_start;
    self->timer.fire = request_page;
    arena_init(&self->arena, NULL, 0);
    pthread_mutex_init(&self->lock, NULL);
    return self;
}

void inventory_stop(struct inventory *inventory)
{
    inventory->stopped = true;
    loop_timer_stop(inventory->loop, &inventory->timer);
}

void inventory_free(struct inventory *inventory)
{
    if (inventory == NULL) {
        return;
    }
    metrics_jobs_free(inventory->jobs);
    buf_fini(&inventory->pending_counts);
    buf_fini(&inventory->counts);
    arena_reset(&inventory->arena);
    pthread_mutex_destroy(&inventory->lock);
    mem_free(inventory);
}
