#include "electctl/job_commands/change.h"

#include "base/mem.h"
#include "electctl/interrupt.h"
#include "electctl/job_commands/lookup.h"
#include "electctl/job_commands/run.h"
#include "electctl/job_commands/step.h"

#define EVENT_POLL_MS 5
#define SILENT_MS     1000 /* a request that fails after this long has probably timed out */
#define STATE_BYTES   120

/* One command, with a step for each of its jobs. */
struct jobs_batch {
    const struct jobs_order *order;
    struct jobs_session session;
    struct jobs_step *steps;
    size_t n;
    size_t n_pending;
    enum outcome worst;
    struct direct_observer observer;
    bool has_event;
};

/* --- reporting --- */

static const char *describe_state(const struct jobs_batch *batch, char out[STATE_BYTES])
{
    static const char *const states[][JOBS_STORED + 1] = {
        [JOB_ACTION_RUN] = {"no run was requested", "the run may have been requested",
                            "the run remains requested"},
        [JOB_ACTION_PAUSE] = {"the pause is not stored",
                              "the pause may not be stored; see electctl jobs show",
                              "the pause is stored, but a run may be in progress"},
        [JOB_ACTION_RESUME] = {"the job is not resumed", "the job may have been resumed",
                               "the job is resumed"},
        [JOB_ACTION_FORGET] = {"the job is not retired", "the job may have been retired",
                               "the job is retired"},
    };
    size_t counts[JOBS_STORED + 1] = {0};
    if (!batch->order->is_for_all || batch->n == 0) {
        return states[batch->order->action][batch->n > 0 ? batch->steps[0].stored : JOBS_NOT_STORED];
    }
    for (size_t i = 0; i < batch->n; i++) {
        counts[batch->steps[i].stored]++;
    }
    (void)snprintf(out, STATE_BYTES, "the %s is stored for %s%zu of %zu jobs; see electctl jobs",
                   batch->order->action == JOB_ACTION_PAUSE ? "pause" : "change",
                   counts[JOBS_MAYBE_STORED] > 0 ? "at least " : "", counts[JOBS_STORED], batch->n);
    return out;
}

static void publish_state(const struct jobs_batch *batch)
{
    char state[STATE_BYTES];
    interrupt_set_state(describe_state(batch, state));
}

static void on_stored_change(struct jobs_step *step)
{
    publish_state(CONTAINER_OF(step->job.session, struct jobs_batch, session));
}

static enum outcome print_change(struct jobs_step *step)
{
    struct ctl_job *job = &step->job;
    char until[WALL_TEXT_BYTES];
    char text[2 * WALL_TEXT_BYTES];
    switch (step->order->action) {
    case JOB_ACTION_RUN:
        return step->served.result != JOB_RESULT_NONE ? jobs_run_report(job, &step->served)
                                                      : jobs_run_follow(job);
    case JOB_ACTION_PAUSE:
        wall_format(job->record.paused_until, until);
        (void)snprintf(text, sizeof text, "is paused until %s", until);
        jobs_print_result(job, text, json_pack("{s:s}", "paused_until", until));
        break;
    case JOB_ACTION_RESUME:
        jobs_print_result(job, step->change == JOB_CHANGE_WRITE ? "is resumed" : "is not paused",
                          json_object());
        break;
    case JOB_ACTION_FORGET:
        jobs_print_result(job, "is no longer listed, until it runs again", json_object());
        break;
    }
    return OUTCOME_SUCCESS;
}

static void finish(struct jobs_batch *batch, struct jobs_step *step, enum err err)
{
    char state[STATE_BYTES];
    if (err == EA_NOT_FOUND && !batch->order->is_for_all) {
        jobs_suggest(&step->job, batch->order->invocation);
    }
    enum outcome outcome = err == EA_OK ? print_change(step) : jobs_report(&step->job, err);
    batch->worst = outcome > batch->worst ? outcome : batch->worst;
    batch->n_pending--;
    step->phase = JOBS_PHASE_DONE;
    step->paused_until.us = err == EA_OK ? step->paused_until.us : 0;
    /* The store's error does not say how far the command has come. */
    if (err_retryable(err) && batch->n_pending == 0 && batch->order->action != JOB_ACTION_FORGET) {
        (void)fprintf(stderr, "electctl: %s\n", describe_state(batch, state));
    }
}

/* --- waiting --- */

static void wake(struct jobs_batch *batch, struct str kind, struct str election)
{
    for (size_t i = 0; i < batch->n; i++) {
        struct jobs_step *step = &batch->steps[i];
        if (step->phase == JOBS_PHASE_CAMPAIGN &&
            (election.n == 0 ||
             (str_eq(election, str_of(step->job.name)) && str_eq(kind, str_of(step->job.kind))))) {
            step->has_event = true;
            batch->has_event = true;
        }
    }
}

static void on_event(struct direct_observer *observer, const struct election_event *event)
{
    wake(CONTAINER_OF(observer, struct jobs_batch, observer), event->kind, event->election);
}

static void on_lagged(struct direct_observer *observer, struct str kind, struct str election)
{
    wake(CONTAINER_OF(observer, struct jobs_batch, observer), kind, election);
}

/* A store has no queue of campaigns. Polling alone would miss the short gap between two consecutive runs. */
static void wait_for_next_step(struct jobs_batch *batch)
{
    struct direct *direct = batch->session.connection.direct;
    struct mono until = MONO_NEVER;
    if (direct != NULL && batch->observer.on_event == NULL) {
        batch->observer = (struct direct_observer){.on_event = on_event, .on_lagged = on_lagged};
        direct_observe(direct, &batch->observer);
    }
    for (size_t i = 0; i < batch->n; i++) {
        until = batch->steps[i].phase != JOBS_PHASE_DONE ? mono_min(until, batch->steps[i].due) : until;
    }
    for (int64_t us; !batch->has_event && (us = mono_sub(until, clock_mono(&clock_system))) > 0;) {
        int64_t ms = (us + 999) / 1000;
        jobs_session_sleep(&batch->session, direct != NULL && ms > EVENT_POLL_MS ? EVENT_POLL_MS : ms);
    }
}

/* --- the jobs in turn --- */

/* Each of the remaining jobs would take a timeout of its own. */
static void abandon(struct jobs_batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        struct jobs_step *step = &batch->steps[i];
        if (step->phase != JOBS_PHASE_DONE) {
            finish(batch, step, jobs_fail(&step->job, EA_UNAVAILABLE, "the agent or store does not respond"));
        }
    }
}

static void advance(struct jobs_batch *batch, struct jobs_step *step)
{
    struct mono began = clock_mono(&clock_system);
    enum err err = jobs_step_advance(step, batch->n_pending == 1);
    bool is_silent = err_retryable(err) && mono_sub(clock_mono(&clock_system), began) / 1000 >= SILENT_MS;
    publish_state(batch);
    if (batch->order->action == JOB_ACTION_FORGET ? err != EA_OK : !jobs_tolerates(&step->job, err)) {
        finish(batch, step, err);
        if (is_silent) {
            abandon(batch);
        }
    } else if (err != EA_OK) {
        step->due = mono_add_ms(clock_mono(&clock_system), jobs_retry_delay_ms(&batch->session));
    } else if (step->phase == JOBS_PHASE_DONE) {
        finish(batch, step, EA_OK);
    }
}

/* No job waits for another, so the idle jobs are changed before they can start. */
static void complete(struct jobs_batch *batch)
{
    while (batch->n_pending > 0) {
        batch->has_event = false;
        for (size_t i = 0; i < batch->n; i++) {
            struct jobs_step *step = &batch->steps[i];
            bool is_due = step->has_event || !mono_before(clock_mono(&clock_system), step->due);
            step->has_event = false;
            for (; is_due && step->phase != JOBS_PHASE_DONE; is_due = step->due.us == 0) {
                advance(batch, step);
            }
        }
        if (batch->n_pending > 0) {
            wait_for_next_step(batch);
        }
    }
}

static void add_steps(struct jobs_batch *batch, const json_t *rows)
{
    batch->n = batch->n_pending = json_array_size(rows);
    batch->steps = mem_zalloc((batch->n + 1) * sizeof *batch->steps);
    for (size_t i = 0; i < batch->n; i++) {
        const json_t *row = json_array_get(rows, i);
        batch->steps[i] = (struct jobs_step){.job = {.session = &batch->session,
                                                     .kind = object_text(row, "kind"),
                                                     .name = object_text(row, "election")},
                                             .order = batch->order,
                                             .abandoned = {-1},
                                             .on_stored_change = on_stored_change};
    }
}

enum outcome jobs_change(const struct jobs_order *order)
{
    const struct invocation *invocation = order->invocation;
    const char *name = order->is_for_all ? NULL : invocation->args[1];
    struct jobs_batch batch = {.order = order};
    json_t *rows = json_array();
    publish_state(&batch);
    jobs_session_open(&batch.session, invocation, name, name != NULL ? DIRECT_CHANGE : DIRECT_CHANGE_ALL,
                      order->deadline);
    if (name != NULL) {
        (void)json_array_append_new(rows, json_pack("{s:o,s:s}", "kind",
                                                    output_json_string(str_of(invocation->global->kind)),
                                                    "election", name));
    } else {
        batch.worst = jobs_select_all(&batch.session, rows);
    }
    add_steps(&batch, rows);
    complete(&batch);
    /* The first pauses have elapsed while the command waited for other jobs. */
    for (size_t i = 0; batch.n > 1 && i < batch.n; i++) {
        batch.n_pending += jobs_step_renew(&batch.steps[i]);
    }
    complete(&batch);
    batch.n = 0; /* Closing the store can report events. */
    mem_free(batch.steps);
    json_decref(rows);
    return (enum outcome)session_close(&batch.session.connection, batch.worst);
}
