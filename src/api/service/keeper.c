#include "api/service/keeper.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "api/call/closing.h"
#include "api/call/readiness.h"
#include "api/service/drain_renewal.h"
#include "api/service/run_file.h"
#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/lease.h"
#include "core/names.h"
#include "jobs/record.h"
#include "scheduler/scheduler.h"

#define RUNS_MAX     4096
#define SUFFIX_BYTES 13 /* A dot and 12 digits, as in the libraries' names. */

/* Holds no pointers. After a crash in the middle of an update, a renewal fails and a campaign repairs it. */
struct kept_run {
    atomic_bool is_used;
    char file[RUN_FILE_REFERENCE_BYTES];
    char kind[KIND_BYTES_MAX + 1];
    char election[NAME_BYTES_MAX + 1];
    char leader[NAME_BYTES_MAX + 1];
    char candidate[NAME_BYTES_MAX + 1]; /* For the leases after the first. No other process has this name. */
    uint64_t token;
    uint64_t checked_token; /* The last lease of `candidate` under which the attempt was the current one. */
    int32_t term_ms;
    int32_t priority;
    int64_t timeout_ms;
    struct mono first_seen; /* After the creation of the file. */
    struct mono renewed;
    struct mono keep_until; /* 0 before the attempt, and once it has been replaced. */
    struct wall period;
    struct wall started;
    struct wall previous_started; /* Of the attempt before, to which a store that loses data can return. */
};

struct kept_runs {
    size_t n; /* No later entry has ever been used. */
    struct kept_run entries[RUNS_MAX];
};

struct keeper {
    struct kept_runs *runs;
    uv_mutex_t lock; /* Protects `runs` and `tasks`. */
    struct list tasks;
    atomic_bool has_warned;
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
    bool is_drained; /* A drain has rejected a renewal since the last successful one. */
};

static void copy_text(char *to, size_t size, struct str text)
{
    (void)snprintf(to, size, "%.*s", STR_ARG(text));
}

static bool has_first_lease(const struct kept_run *run)
{
    return strcmp(run->leader, run->candidate) != 0;
}

/* The caller holds the lock. If this ignores a newer lease, the next campaign finds it. */
static void set_lease(struct kept_run *run, const struct election_request *request)
{
    if (!mono_before(request->start, run->renewed)) {
        copy_text(run->leader, sizeof run->leader, request->candidate);
        run->token = request->lease.token;
        run->renewed = request->start;
    }
    /* Also after the library's own renewal, whose response a busy process can read too late. */
    if (has_first_lease(run)) {
        struct mono deadline = lease_valid_until(run->renewed, run->term_ms);
        run_file_set_validity(run->file, lease_left_ms(deadline, run->first_seen));
    }
}

/* --- The steps of a task --- */

static void wait_until(struct keeper_task *task, struct mono at)
{
    loop_timer_start(task->worker->loop, &task->timer, at);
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

/* The libraries' rule for a run that must no longer hold a lease. */
static bool is_replaced(const struct kept_run *run, const struct job_record *record)
{
    const struct job_attempt *last = &record->attempt;
    if (record->success.invoked.us >= run->period.us || last->period.us > run->period.us) {
        return true;
    }
    return last->period.us == run->period.us && last->started.us != run->started.us &&
           last->started.us != run->previous_started.us;
}

static void on_resigned(struct election_request *request)
{
    wait_to_retry(request->user);
}

static void on_record(struct election_request *request)
{
    struct keeper_task *task = request->user;
    struct job_record record;
    bool must_stop = request->err == EA_OK && (!job_record_parse(request->info.checkpoint, &record) ||
                                               is_replaced(&task->run, &record));
    uv_mutex_lock(&task->keeper->lock);
    if (must_stop) {
        task->entry->keep_until = (struct mono){0};
    } else if (request->err == EA_OK || request->err == EA_NOT_FOUND) {
        task->entry->checked_token = task->run.token;
    }
    uv_mutex_unlock(&task->keeper->lock);
    if (must_stop) {
        submit(task, prepare(task, OP_RESIGN, on_resigned));
    } else {
        wait_to_retry(task);
    }
}

static void hold(struct keeper_task *task, const struct election_request *request)
{
    struct api_worker *worker = task->worker;
    task->is_drained = false;
    closing_note_lease(worker->api->options.closing, request, CLOSING_BY_SUCCESSOR, loop_now(worker->loop));
    store_subscribe(worker->store, STORE_MESSAGES); /* They announce drains. */
    uv_mutex_lock(&task->keeper->lock);
    set_lease(task->entry, request);
    task->run = *task->entry;
    uv_mutex_unlock(&task->keeper->lock);
    if (has_first_lease(&task->run) || task->run.token == task->run.checked_token) {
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

static void on_renewed(struct election_request *request)
{
    struct keeper_task *task = request->user;
    if (request->err == EA_OK) {
        hold(task, request);
        return;
    }
    if (request->err == EA_HELD || request->err == EA_NOT_FOUND) {
        run_file_set_validity(task->run.file, 0);
        struct election_request *campaign = prepare(task, OP_CAMPAIGN, on_campaigned);
        /* After a drain has timed out, the operator wants another replica to run the job. */
        if (!task->is_drained && !closing_has_begun(task->worker->api->options.closing) &&
            run_file_check(task->run.file) == EA_OK && is_allowed(task, campaign)) {
            submit(task, campaign);
            return;
        }
    }
    wait_to_retry(task);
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

/* A drain rejects this renewal as it would the library's, so that its timeout also ends a run that hangs. */
static void renew(struct keeper_task *task)
{
    struct election_request *request = prepare(task, OP_RENEW, on_renewed);
    if (is_allowed(task, request)) {
        submit(task, request);
        return;
    }
    run_file_set_validity(task->run.file, 0);
    task->is_drained = true;
    task->drain_ms = drain_renewal_prepare(task->worker, request, request->start);
    if (task->drain_ms > 0) {
        request->done = on_extended_for_drain;
        submit(task, request);
    } else {
        wait_to_retry(task);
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
    enum err err = run_file_check(task->entry->file);
    uv_mutex_lock(&keeper->lock);
    task->run = *task->entry;
    bool has_ended = err == EA_NOT_FOUND || err == EA_DENIED;
    if (has_ended) {
        task->entry->is_used = false;
        task_free(task);
    }
    uv_mutex_unlock(&keeper->lock);
    if (has_ended) {
        return;
    }
    /* The libraries renew after at most a third of the term. */
    struct mono late = mono_add_ms(task->run.renewed, task->run.term_ms * INT64_C(2) / 5);
    if (mono_before(loop_now(loop), late)) {
        task->is_drained = false; /* The library has a lease again. */
        wait_until(task, late);
    } else if (err == EA_OK && mono_before(loop_now(loop), task->run.keep_until) &&
               readiness_state(task->worker->api) == READINESS_ACTIVE) {
        renew(task);
    } else {
        wait_to_retry(task);
    }
}

/* The caller holds the lock. */
static void task_start(struct keeper *keeper, struct api_worker *worker, struct kept_run *entry)
{
    struct keeper_task *task = mem_zalloc(sizeof *task);
    task->keeper = keeper;
    task->worker = worker;
    task->entry = entry;
    task->timer.fire = on_timer;
    arena_init(&task->arena, NULL, 0);
    list_insert(&keeper->tasks, &task->link);
    wait_until(task, loop_now(worker->loop));
}

/* --- The clients' requests --- */

static bool is_for(const struct kept_run *run, const struct election_request *request)
{
    return run->is_used && str_eq(str_of(run->election), request->election) &&
           str_eq(str_of(run->kind), request->kind);
}

/* The caller holds the lock. */
static struct kept_run *find(struct kept_runs *runs, const struct election_request *request, struct str file)
{
    for (struct kept_run *run = runs->entries; run < runs->entries + runs->n; run++) {
        if (is_for(run, request) && str_eq(str_of(run->file), file)) {
            return run;
        }
    }
    return NULL;
}

/* Returns why the run cannot be kept, or NULL. The caller holds the lock. */
static const char *add(struct api_worker *worker, const struct election_request *request, struct str file,
                       int64_t timeout_ms)
{
    struct kept_runs *runs = worker->api->keeper->runs;
    struct kept_run *run = runs->entries;
    while (run < runs->entries + runs->n && run->is_used) {
        run++;
    }
    if (run == runs->entries + RUNS_MAX) {
        return "too many runs";
    }
    *run = (struct kept_run){.term_ms = request->term_ms,
                             .priority = request->priority,
                             .timeout_ms = timeout_ms,
                             .first_seen = request->start};
    copy_text(run->file, sizeof run->file, file);
    enum err err = run_file_check(run->file);
    if (err != EA_OK) {
        /* A late request can refer to a run that has ended. */
        return err == EA_DENIED ? "its process has another user than the agent, or is not dumpable" : NULL;
    }
    copy_text(run->kind, sizeof run->kind, request->kind);
    copy_text(run->election, sizeof run->election, request->election);
    set_lease(run, request);
    job_text_set(run->candidate, sizeof run->candidate - SUFFIX_BYTES, run->leader);
    (void)snprintf(run->candidate + strlen(run->candidate), SUFFIX_BYTES + 1, ".%012" PRIx64,
                   str_hash(file, 0) >> 16);
    runs->n += run == runs->entries + runs->n;
    run->is_used = true;
    task_start(worker->api->keeper, worker, run);
    return NULL;
}

void keeper_note_lease(struct api_worker *worker, const struct election_request *request, struct str file,
                       int64_t timeout_ms)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL || file.n == 0) {
        return;
    }
    const char *problem = NULL;
    uv_mutex_lock(&keeper->lock);
    struct kept_run *run = find(keeper->runs, request, file);
    if (run != NULL) {
        set_lease(run, request);
    } else if (request->op == OP_RENEW) {
        problem = add(worker, request, file, timeout_ms);
    }
    uv_mutex_unlock(&keeper->lock);
    if (problem != NULL && !atomic_exchange(&keeper->has_warned, true)) {
        log_warning("exec", "cannot watch a job's run; it is repeated if its process stalls for a term",
                    LOG_STR("election", request->election), LOG_TEXT("why", problem));
    }
}

void keeper_note_checkpoint(struct api_worker *worker, const struct election_request *request)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL) {
        return;
    }
    uv_mutex_lock(&keeper->lock);
    for (struct kept_run *run = keeper->runs->entries; run < keeper->runs->entries + keeper->runs->n; run++) {
        struct job_record record;
        if (is_for(run, request) && run->started.us == 0 && run->token == request->token &&
            str_eq(str_of(run->leader), request->candidate) &&
            job_record_parse(request->checkpoint, &record) && record.attempt.result == JOB_RESULT_RUNNING) {
            run->period = record.attempt.period;
            run->started = record.attempt.started;
            run->previous_started = record.last_failure.started;
            run->keep_until = run->timeout_ms > 0 ? mono_add_ms(request->start, run->timeout_ms) : MONO_NEVER;
        }
    }
    uv_mutex_unlock(&keeper->lock);
}

bool keeper_join_campaign(struct api_worker *worker, struct election_request *request, struct str file)
{
    struct keeper *keeper = worker->api->keeper;
    if (keeper == NULL || file.n == 0) {
        return false;
    }
    uv_mutex_lock(&keeper->lock);
    const struct kept_run *run = find(keeper->runs, request, file);
    if (run != NULL) {
        request->candidate = arena_str(request->arena, str_of(run->candidate));
    }
    uv_mutex_unlock(&keeper->lock);
    return run != NULL;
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

struct kept_runs *kept_runs_new(void)
{
    void *memory =
        mmap(NULL, sizeof(struct kept_runs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return memory != MAP_FAILED ? memory : NULL;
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
        if (keeper->runs->entries[i].is_used) {
            task_start(keeper, &api->workers[0], &keeper->runs->entries[i]);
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
