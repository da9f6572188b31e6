#include "api/service/keeper.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/call/closing.h"
#include "api/call/readiness.h"
#include "api/service/drain_renewal.h"
#include "api/service/kept_runs.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/lease.h"
#include "scheduler/scheduler.h"

/* The longest time between two checks of a file. With a long term, ended runs would otherwise fill the table. */
#define CHECK_MAX_MS 1000

static const char denied[] = "the process has another user than the agent, or is not dumpable";

struct keeper {
    uv_mutex_t lock; /* Protects the other fields. */
    struct kept_runs *runs;
    struct list tasks;
    /* The last lease whose run could not be added, and the cause. */
    uint64_t unprotected_token;
    const char *unprotected_cause;
    bool has_warned;
};

/* The timer and the store request for one run, on one worker. Only this task frees the run's entry. */
struct keeper_task {
    struct list link;
    struct keeper *keeper;
    struct api_worker *worker;
    struct kept_run *entry;
    struct kept_run run; /* A copy, which does not change during a request. */
    struct loop_timer timer;
    struct election_request request;
    struct arena arena;
    int32_t drain_ms;
};

/* A stall is no warning, because a healthy job can block its process. Like a leader change, it is shown by default. */
static void log_run(const struct api *api, enum log_level level, const struct kept_run *run,
                    const char *message)
{
    const struct log_field fields[] = {LOG_TEXT("kind", run->kind), LOG_TEXT("election", run->election),
                                       LOG_UINT("pid", run_file_pid(run->file))};
    if (api->options.has_default_log_level || log_enabled(level)) {
        log_write(level, "exec", message, fields, ARRAY_LENGTH(fields));
    }
}

/* Needs the lock. */
static void warn_unprotected(struct keeper *keeper, struct str kind, struct str election, const char *cause)
{
    if (!keeper->has_warned) {
        keeper->has_warned = true;
        log_warning("exec", "cannot watch a job's process; a run is repeated if it stalls for a term",
                    LOG_STR("kind", kind), LOG_STR("election", election), LOG_TEXT("why", cause));
    }
}

/* Also follows the library's own renewal, whose response a busy process can read too late. Needs the lock. */
static void publish_deadline(const struct kept_run *run)
{
    if (kept_run_has_first_lease(run)) {
        struct mono deadline = lease_valid_until(run->renewed, run->term_ms);
        run_file_set_validity(run->file, lease_left_ms(deadline, run->first_seen));
    }
}

/* --- The steps of a task --- */

static void wait_until(struct keeper_task *task, struct mono at)
{
    struct loop *loop = task->worker->loop;
    loop_timer_start(loop, &task->timer, mono_min(at, mono_add_ms(loop_now(loop), CHECK_MAX_MS)));
}

static void wait_to_retry(struct keeper_task *task)
{
    int64_t ms = task->run.term_ms / 10 < LEASE_RETRY_MAX_MS ? task->run.term_ms / 10 : LEASE_RETRY_MAX_MS;
    wait_until(task, mono_add_ms(loop_now(task->worker->loop), ms));
}

static struct election_request *prepare(struct keeper_task *task, enum election_op op,
                                        void (*done)(struct election_request *request))
{
    const struct kept_run *run = &task->run;
    struct mono now = loop_now(task->worker->loop);
    arena_reset(&task->arena);
    task->request = (struct election_request){
        .op = op,
        .kind = str_of(run->kind),
        .election = str_of(run->election),
        .candidate = str_of(op == OP_CAMPAIGN ? run->candidate : run->leader),
        .token = op == OP_CAMPAIGN ? 0 : run->token,
        .term_ms = run->term_ms,
        .priority = run->priority,
        .start = now,
        .deadline = mono_add_ms(now, task->worker->api->options.operation_timeout_ms),
        .arena = &task->arena,
        .done = done,
        .user = task,
    };
    return &task->request;
}

static void submit(const struct keeper_task *task, struct election_request *request)
{
    store_submit(task->worker->store, task->worker->index, request);
}

static bool is_allowed(const struct keeper_task *task, const struct election_request *request)
{
    return mono_before(request->start,
                       scheduler_allow(task->worker->api->scheduler, request, request->start));
}

static void stop_keeping(struct keeper_task *task)
{
    uv_mutex_lock(&task->keeper->lock);
    task->entry->keep_until = (struct mono){0};
    uv_mutex_unlock(&task->keeper->lock);
}

static void on_resigned(struct election_request *request)
{
    wait_to_retry(request->user);
}

static void on_record(struct election_request *request)
{
    struct keeper_task *task = request->user;
    struct job_record record;
    if (request->err == EA_OK &&
        (!job_record_parse(request->info.checkpoint, &record) || kept_run_is_replaced(&task->run, &record))) {
        stop_keeping(task);
        submit(task, prepare(task, OP_RESIGN, on_resigned));
        return;
    }
    if (request->err == EA_OK || request->err == EA_NOT_FOUND) {
        uv_mutex_lock(&task->keeper->lock);
        task->entry->checked_token = task->run.token;
        uv_mutex_unlock(&task->keeper->lock);
    }
    wait_to_retry(task);
}

/* Continues after a successful renewal or campaign. */
static void hold(struct keeper_task *task, const struct election_request *request)
{
    struct api_worker *worker = task->worker;
    struct kept_run *entry = task->entry;
    closing_note_lease(worker->api->options.closing, request, CLOSING_BY_SUCCESSOR, loop_now(worker->loop));
    store_subscribe(worker->store, STORE_MESSAGES); /* They announce drains. */

    uv_mutex_lock(&task->keeper->lock);
    kept_run_set_lease(entry, request);
    publish_deadline(entry);
    bool reports =
        !entry->is_reported && !mono_before(request->start, mono_add_ms(entry->last_request, entry->term_ms));
    entry->is_reported = entry->is_reported || reports;
    task->run = *entry;
    uv_mutex_unlock(&task->keeper->lock);

    /* After an outage, the keeper can be first although the library is not late. */
    if (!mono_before(request->start, kept_run_late_at(&task->run, task->run.last_request))) {
        atomic_fetch_add_explicit(&worker->api->stalled_renewals, 1, memory_order_relaxed);
    }
    if (reports) {
        log_run(worker->api, LOG_INFO, &task->run,
                "job's process is stalled; no other replica starts the job while its run exists");
    }
    if (kept_run_has_first_lease(&task->run) || task->run.token == task->run.checked_token) {
        wait_to_retry(task);
    } else { /* Another process may have started the job between the two leases. */
        submit(task, prepare(task, OP_GET_CHECKPOINT, on_record));
    }
}

static void on_campaigned(struct election_request *request)
{
    if (request->err == EA_OK && request->elected) {
        hold(request->user, request);
    } else {
        wait_to_retry(request->user);
    }
}

static void on_lease_ended(struct keeper_task *task)
{
    uv_mutex_lock(&task->keeper->lock);
    run_file_set_validity(task->run.file, 0);
    bool is_drained = task->entry->drain != KEPT_RUN_NO_DRAIN;
    if (is_drained) {
        task->entry->drain = KEPT_RUN_DRAINED;
    }
    uv_mutex_unlock(&task->keeper->lock);
    struct election_request *campaign = prepare(task, OP_CAMPAIGN, on_campaigned);
    if (!is_drained && !closing_has_begun(task->worker->api->options.closing) &&
        run_file_check(task->run.file) == EA_OK && is_allowed(task, campaign)) {
        submit(task, campaign);
    } else {
        wait_to_retry(task);
    }
}

static void on_renewed(struct election_request *request)
{
    if (request->err == EA_OK) {
        hold(request->user, request);
    } else if (request->err == EA_HELD || request->err == EA_NOT_FOUND) {
        on_lease_ended(request->user);
    } else {
        wait_to_retry(request->user);
    }
}

static void on_extended_for_drain(struct election_request *request)
{
    struct keeper_task *task = request->user;
    if (request->err == EA_OK) {
        drain_renewal_extended(task->worker, request, task->drain_ms);
        closing_note_lease(task->worker->api->options.closing, request, CLOSING_BY_SUCCESSOR,
                           loop_now(task->worker->loop));
    }
    wait_to_retry(task);
}

/* A drain rejects the keeper's renewal as it would the library's, so that its timeout also ends a stalled run. */
static void drain(struct keeper_task *task, struct election_request *renewal)
{
    uv_mutex_lock(&task->keeper->lock);
    task->entry->drain = KEPT_RUN_DRAINING;
    run_file_set_validity(task->run.file, 0);
    uv_mutex_unlock(&task->keeper->lock);
    task->drain_ms = drain_renewal_prepare(task->worker, renewal, false, renewal->start);
    if (task->drain_ms > 0) {
        renewal->done = on_extended_for_drain;
        submit(task, renewal);
    } else {
        wait_to_retry(task);
    }
}

static void renew(struct keeper_task *task)
{
    struct election_request *request = prepare(task, OP_RENEW, on_renewed);
    if (!is_allowed(task, request)) {
        drain(task, request);
    } else if (mono_before(request->start, task->run.awaited_until)) {
        wait_to_retry(task); /* The store is slow, and a second renewal would only add to its load. */
    } else {
        submit(task, request);
    }
}

static void on_timeout(struct keeper_task *task, struct mono now)
{
    const struct kept_run *run = &task->run;
    if (run_file_has_returned(run->file)) {
        uv_mutex_lock(&task->keeper->lock);
        if (task->entry->keep_until.us != 0) { /* The result may just have been stored. */
            task->entry->keep_until = MONO_NEVER;
        }
        uv_mutex_unlock(&task->keeper->lock);
    } else if (!mono_before(now, kept_run_late_at(run, run->last_request))) {
        /* A library that is not late reports the timeout itself. */
        log_run(task->worker->api, LOG_WARNING, run,
                "stalled job has exceeded its timeout; a retry may overlap with it");
        stop_keeping(task);
    }
}

static void task_free(struct keeper_task *task)
{
    loop_timer_stop(task->worker->loop, &task->timer);
    list_remove(&task->link);
    arena_fini(&task->arena);
    mem_free(task);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct keeper_task *task = CONTAINER_OF(timer, struct keeper_task, timer);
    struct keeper *keeper = task->keeper;
    struct mono now = loop_now(loop);
    enum err err = run_file_check(task->entry->file);
    uv_mutex_lock(&keeper->lock);
    if (err == EA_DENIED && mono_before(now, task->entry->keep_until)) {
        warn_unprotected(keeper, str_of(task->entry->kind), str_of(task->entry->election), denied);
    }
    if (err == EA_NOT_FOUND || err == EA_DENIED) {
        task->entry->is_used = false;
        task_free(task);
        uv_mutex_unlock(&keeper->lock);
        return;
    }
    task->run = *task->entry;
    uv_mutex_unlock(&keeper->lock);

    const struct kept_run *run = &task->run;
    struct mono late = kept_run_late_at(run, run->renewed);
    if (mono_before(now, late)) {
        wait_until(task, late);
    } else if (!mono_before(now, run->keep_until)) {
        if (run->keep_until.us != 0) {
            on_timeout(task, now);
        }
        wait_to_retry(task);
    } else if (err == EA_OK && run->drain != KEPT_RUN_DRAINED &&
               readiness_state(task->worker->api) == READINESS_ACTIVE) {
        renew(task);
    } else {
        wait_to_retry(task);
    }
}

/* Needs the lock. */
static void task_start(struct keeper *keeper, struct api_worker *worker, struct kept_run *entry)
{
    struct keeper_task *task = mem_zalloc(sizeof *task);
    task->keeper = keeper;
    task->worker = worker;
    task->entry = entry;
    task->timer.fire = on_timer;
    arena_init(&task->arena, NULL, 0);
    list_insert(&keeper->tasks, &task->link);
    wait_until(task, kept_run_late_at(entry, entry->renewed));
}

/* --- The clients' requests --- */

bool keeper_note_request(struct api_worker *worker, struct election_request *request, struct str file)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL || file.n == 0) {
        return false;
    }
    uv_mutex_lock(&keeper->lock);
    struct kept_run *run = kept_runs_find(keeper->runs, request, file);
    if (run != NULL) {
        run->last_request = loop_now(worker->loop);
        if (request->op == OP_CAMPAIGN) {
            request->candidate = arena_str(request->arena, str_of(run->candidate));
        } else { /* As long as the library waits for the response. */
            run->awaited_until = mono_add_ms(run->last_request, run->term_ms / 3);
        }
        if (run->is_reported) {
            run->is_reported = false;
            log_run(worker->api, LOG_INFO, run, "job's process is no longer stalled");
        }
    }
    uv_mutex_unlock(&keeper->lock);
    return run != NULL && request->op == OP_CAMPAIGN;
}

/* Returns why the run cannot be kept, or NULL. Needs the lock. */
static const char *add(struct api_worker *worker, const struct election_request *renewal, struct str file,
                       int64_t timeout_ms)
{
    char reference[RUN_FILE_REFERENCE_BYTES];
    (void)snprintf(reference, sizeof reference, "%.*s", STR_ARG(file));
    enum err err = run_file_check(reference);
    if (err == EA_DENIED) {
        return denied;
    }
    if (err == EA_NOT_FOUND) {
        return "the process is not in the agent's /proc; it may have another PID namespace";
    }
    struct kept_run *run = kept_runs_add(worker->api->keeper->runs, renewal, reference, timeout_ms);
    if (run == NULL) {
        return "too many concurrent runs";
    }
    publish_deadline(run);
    task_start(worker->api->keeper, worker, run);
    return NULL;
}

void keeper_note_result(struct api_worker *worker, const struct election_request *request, struct str file,
                        int64_t timeout_ms)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL || file.n == 0) {
        return;
    }
    bool leads = request->err == EA_OK && (request->op == OP_RENEW || request->elected);
    uv_mutex_lock(&keeper->lock);
    struct kept_run *run = kept_runs_find(keeper->runs, request, file);
    if (run != NULL) {
        run->awaited_until = (struct mono){0};
        if (leads) {
            kept_run_set_lease(run, request);
            publish_deadline(run);
        }
    } else if (leads && request->op == OP_RENEW) {
        const char *cause = add(worker, request, file, timeout_ms);
        if (cause != NULL) {
            keeper->unprotected_token = request->lease.token;
            keeper->unprotected_cause = cause;
        }
    }
    uv_mutex_unlock(&keeper->lock);
}

void keeper_note_checkpoint(struct api_worker *worker, const struct election_request *request)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL) {
        return;
    }
    uv_mutex_lock(&keeper->lock);
    kept_runs_note_checkpoint(keeper->runs, request);
    /* The warning waits for a write, because a delayed renewal can name the file of a run that has ended. */
    if (keeper->unprotected_cause != NULL && keeper->unprotected_token == request->token) {
        warn_unprotected(keeper, request->kind, request->election, keeper->unprotected_cause);
    }
    uv_mutex_unlock(&keeper->lock);
}

/* --- Lifecycle --- */

bool keeper_is_needed(struct keeper *keeper, struct mono now)
{
    bool is_needed = false;
    uv_mutex_lock(&keeper->lock);
    for (size_t i = 0; i < keeper->runs->n && !is_needed; i++) {
        const struct kept_run *run = &keeper->runs->entries[i];
        is_needed = run->is_used && mono_before(now, run->keep_until) &&
                    mono_before(now, mono_add_ms(run->renewed, run->term_ms)) &&
                    run_file_check(run->file) == EA_OK;
    }
    uv_mutex_unlock(&keeper->lock);
    return is_needed;
}

struct keeper *keeper_new(struct api *api)
{
    if (api->options.kept_runs == NULL) {
        return NULL;
    }
    struct keeper *keeper = mem_zalloc(sizeof *keeper);
    keeper->runs = api->options.kept_runs;
    list_init(&keeper->tasks);
    if (uv_mutex_init(&keeper->lock) != 0) {
        abort();
    }
    for (size_t i = 0; i < keeper->runs->n; i++) {
        struct kept_run *run = &keeper->runs->entries[i];
        if (run->is_used) {
            run->awaited_until = (struct mono){0};
            task_start(keeper, &api->workers[0], run);
        }
    }
    return keeper;
}

void keeper_free(struct keeper *keeper)
{
    if (keeper == NULL) {
        return;
    }
    while (!list_is_empty(&keeper->tasks)) {
        task_free(CONTAINER_OF(keeper->tasks.next, struct keeper_task, link));
    }
    uv_mutex_destroy(&keeper->lock);
    mem_free(keeper);
}
