#include "electctl/job_commands/step.h"

#include "electctl/job_commands/lease.h"

/* Added to the time in which a runner takes its lease back, for a renewal of the pause afterward. */
#define RENEWAL_MARGIN_MS 2000

/* --- changing the record --- */

static enum err check_change(struct ctl_job *job, enum job_change change)
{
    char until[WALL_TEXT_BYTES];
    switch (change) {
    case JOB_CHANGE_OLD_RUNNER:
        return jobs_fail(job, EA_CANCELLED,
                         "it was recorded by a release before 0.4.0; upgrade the service's library, "
                         "or upgrade electctl on the job's hosts and let it run once");
    case JOB_CHANGE_IS_COMMAND:
        return jobs_fail(job, EA_CANCELLED, "it is a command of electctl run; start it on its host");
    case JOB_CHANGE_IS_PAUSED:
        wall_format(job->record.paused_until, until);
        return jobs_fail(job, EA_CANCELLED, "it is paused until %s; use electctl jobs resume", until);
    default:
        return EA_OK;
    }
}

/* Fails if another command has ended the pause before this one expects it to end. */
static enum err check_pause(struct jobs_step *step, const struct job_record *record)
{
    /* A success removes the time from the record, which stores milliseconds. */
    struct wall end = record->paused_until.us != 0 ? record->paused_until : clock_wall(&clock_system);
    return end.us / 1000 < step->paused_until.us / 1000
               ? jobs_fail(&step->job, EA_CANCELLED,
                           "its pause was ended or shortened while this command waited")
               : EA_OK;
}

/* Applies the action to `record`, which is job->record or a copy, and sets step->change. */
static enum err apply(struct jobs_step *step, struct job_record *record, int64_t pause_us)
{
    const struct jobs_order *order = step->order;
    struct wall now = clock_wall(&clock_system);
    /* A renewal must not undo what another operator has done since. */
    enum err err = step->is_renewal ? check_pause(step, record) : EA_OK;
    if (err != EA_OK) {
        return err;
    }
    bool keeps_longer = order->action == JOB_ACTION_PAUSE && (order->is_for_all || step->is_renewal);
    step->change = keeps_longer && record->paused_until.us > now.us + pause_us
                       ? JOB_CHANGE_NOT_NEEDED
                       : job_apply(record, order->action, pause_us, now);
    return check_change(&step->job, step->change);
}

/* Only a service continues a run after its lease has ended. */
static bool may_be_running(const struct jobs_step *step)
{
    const struct job_record *record = &step->job.record;
    return record->attempt.result == JOB_RESULT_RUNNING && record->runner == JOB_RUNNER_SERVICE &&
           record->attempt.started.us != step->abandoned.us;
}

/* A shorter pause would let another replica start the job before the runner has taken its lease back. */
static int64_t pause_duration_us(const struct jobs_step *step)
{
    int64_t held_us = mono_sub(step->job.seized_until, clock_mono(&clock_system));
    int64_t min_us = (held_us > 0 ? held_us : 0) + (JOBS_RECLAIM_MS + RENEWAL_MARGIN_MS) * INT64_C(1000);
    return may_be_running(step) && step->order->pause_us < min_us ? min_us : step->order->pause_us;
}

static void report_pause(struct jobs_step *step, struct wall previous_end)
{
    struct ctl_job *job = &step->job;
    char until[WALL_TEXT_BYTES];
    wall_format(previous_end, until);
    if (step->change == JOB_CHANGE_NOT_NEEDED && !step->is_renewal) {
        jobs_note(job, "keeping its longer pause, until %s; resume --all would end that too", until);
    } else if (job->record.paused_until.us < previous_end.us) { /* Another operator may be relying on it. */
        jobs_note(job, "this shortens a pause that would have lasted until %s", until);
    }
}

static void report_request(struct ctl_job *job, bool was_pending)
{
    char at[WALL_TEXT_BYTES];
    wall_format(job->record.requested, at);
    if (was_pending) {
        jobs_note(job, "following the run of %s, which is already requested", at);
    } else if (job->record.requested.us == job->record.attempt.period.us) {
        jobs_note(job, "retrying the run of %s", at);
    } else {
        jobs_note(job, "starting an additional run, for %s", at);
    }
}

static void set_stored(struct jobs_step *step, enum jobs_stored stored)
{
    step->stored = stored;
    step->on_stored_change(step);
}

static enum err write_change(struct jobs_step *step)
{
    struct ctl_job *job = &step->job;
    struct wall previous_end = job->record.paused_until;
    bool was_pending = job_has_request(&job->record);
    enum err err = apply(step, &job->record, pause_duration_us(step));
    if (err == EA_OK && step->change == JOB_CHANGE_WRITE) {
        set_stored(step, step->stored == JOBS_STORED ? JOBS_STORED : JOBS_MAYBE_STORED);
        step->first = job->record; /* The write can take effect even if it fails. */
        err = jobs_lease_write(job);
    }
    if (err != EA_OK) {
        return err;
    }
    set_stored(step, JOBS_STORED);
    if (step->order->action == JOB_ACTION_PAUSE) {
        report_pause(step, previous_end);
        step->paused_until = job->record.paused_until;
    } else if (step->order->action == JOB_ACTION_RUN) {
        report_request(job, was_pending);
    }
    return EA_OK;
}

/* --- the phases --- */

static enum err check(struct jobs_step *step)
{
    struct ctl_job *job = &step->job;
    enum err err = jobs_read(job);
    if (err != EA_OK) {
        return err;
    }
    struct job_record copy = step->first = job->record;
    err = apply(step, &copy, step->order->pause_us);
    if (err != EA_OK) {
        return err;
    }
    if (step->is_renewal && step->change == JOB_CHANGE_WRITE) {
        jobs_note(job, "renewing its pause, which %s while the command waited",
                  job_is_paused(&job->record, clock_wall(&clock_system)) ? "has partly elapsed"
                                                                         : "has ended");
    } else if (step->order->action == JOB_ACTION_RUN && job_is_running_retry(&job->record)) {
        jobs_note(job, "following the retry that is in progress on \"%s\"", job->record.attempt.host);
    }
    /* A job can still be running during a longer pause. */
    bool awaits_run = step->order->action == JOB_ACTION_PAUSE && !step->is_renewal;
    step->phase = step->change == JOB_CHANGE_WRITE || awaits_run ? JOBS_PHASE_CAMPAIGN : JOBS_PHASE_DONE;
    return EA_OK;
}

static void begin_waiting_for_runner(struct jobs_step *step)
{
    struct ctl_job *job = &step->job;
    step->phase = JOBS_PHASE_RUNNER;
    step->awaited = job->record.attempt.started;
    step->vacant_since = job->seized_until.us != 0 ? MONO_NEVER : clock_mono(&clock_system);
    step->was_held_by_runner = false;
    step->due = mono_add_ms(clock_mono(&clock_system), JOBS_POLL_MS);
    if (job->seized_until.us != 0) {
        jobs_note(job, "the pause is stored; waiting for the canceled run on \"%s\" to end",
                  job->record.attempt.host);
    } else {
        jobs_note(job, "%swaiting, because the attempt on \"%s\" has lost its lease but may still be running",
                  step->stored == JOBS_STORED ? "the pause is stored; " : "", job->record.attempt.host);
    }
}

/*
 * A pause is written under the first lease, because the resignation wakes the replicas that would retry. The other
 * actions depend on the attempt's result, so they let its runner go first.
 */
static enum err act_under_lease(struct jobs_step *step)
{
    const struct job_record *record = &step->job.record;
    enum job_action action = step->order->action;
    if (action != JOB_ACTION_PAUSE && may_be_running(step)) {
        if (step->first.attempt.result == JOB_RESULT_RUNNING && !job_is_retry(&step->first) &&
            step->first.attempt.started.us == record->attempt.started.us) {
            step->first.attempt.result = JOB_RESULT_LOST; /* which is what the operator has seen */
        }
        return EA_OK;
    }
    if (action == JOB_ACTION_RUN) {
        step->served = job_served_meanwhile(&step->first, record);
    }
    if (step->served.result == JOB_RESULT_NONE) {
        return write_change(step);
    }
    jobs_note(&step->job, "adding no run, because a retry or a requested run has ended meanwhile");
    return EA_OK;
}

static enum err campaign(struct jobs_step *step, bool is_alone)
{
    struct ctl_job *job = &step->job;
    const struct jobs_order *order = step->order;
    /* Waiting for a job that is running again could repeat forever. */
    bool has_lapsed = step->is_renewal && clock_wall(&clock_system).us >= step->paused_until.us;
    const struct jobs_campaign how = {.waits = order->action != JOB_ACTION_FORGET && !has_lapsed,
                                      .may_block = is_alone,
                                      .cancels = order->cancels};
    enum err err = jobs_lease_acquire(job, how, &step->due);
    if (job->has_lost_campaign) {
        step->abandoned.us = -1;
    }
    if (err != EA_OK || step->due.us != 0) {
        return err;
    }
    err = jobs_read(job);
    if (err == EA_OK) {
        err = act_under_lease(step);
    }
    jobs_lease_release(job);
    if (err == EA_OK && (may_be_running(step) || job->seized_until.us != 0)) {
        begin_waiting_for_runner(step);
    } else if (err == EA_OK) {
        step->phase = JOBS_PHASE_DONE;
    }
    return err == EA_HELD && how.waits ? EA_UNAVAILABLE : err;
}

static enum err wait_for_paused_run(struct jobs_step *step, enum jobs_lease_state lease, bool is_abandoned)
{
    struct ctl_job *job = &step->job;
    const struct job_attempt *attempt = &job->record.attempt;
    bool is_running = attempt->result == JOB_RESULT_RUNNING;
    /* A function can continue after its result `timeout` is stored. */
    bool is_held =
        lease == JOBS_LEASE_OF_RUNNER || (lease == JOBS_LEASE_OF_ELECTCTL && job->seized_until.us != 0);
    bool is_same = attempt->started.us == step->awaited.us;
    enum err err = check_pause(step, &job->record);
    if (err != EA_OK) {
        return err;
    }
    if (!is_same || (!is_running && !is_held) || is_abandoned) {
        if (is_same) {
            jobs_note(job, "the run on \"%s\" has ended with the result %s", attempt->host,
                      job_result_name(is_running ? JOB_RESULT_LOST : attempt->result));
        }
        job->seized_until.us = 0;
        step->phase = JOBS_PHASE_DONE;
        (void)jobs_step_renew(step);
    } else if (lease != JOBS_LEASE_VACANT &&
               !mono_before(clock_mono(&clock_system), job->session->deadline)) {
        return jobs_fail(job, EA_HELD,
                         "the pause is stored, but --wait has expired before the run on \"%s\" has ended",
                         attempt->host);
    } else if (is_running && lease == JOBS_LEASE_OF_RUNNER && step->was_held_by_runner) {
        /* A runner that only stores its result holds the lease too briefly for two reads. */
        jobs_note(job, "the pause is stored, but the run continues on \"%s\"; waiting for it to end",
                  attempt->host);
    }
    step->was_held_by_runner = lease == JOBS_LEASE_OF_RUNNER;
    return EA_OK;
}

static enum err wait_for_runner(struct jobs_step *step)
{
    enum jobs_lease_state lease;
    enum err err = jobs_read_progress(&step->job, &lease);
    struct mono now = clock_mono(&clock_system);
    /* During an outage, the runner has had no chance to take the lease either. */
    bool is_vacant = err == EA_OK && lease == JOBS_LEASE_VACANT;
    step->vacant_since = is_vacant ? mono_min(step->vacant_since, now) : MONO_NEVER;
    bool is_abandoned = is_vacant && mono_sub(now, step->vacant_since) / 1000 >= JOBS_RECLAIM_MS;
    if (err != EA_OK) {
        return err;
    }
    step->abandoned.us = is_abandoned ? step->awaited.us : -1;
    step->due = mono_add_ms(now, JOBS_POLL_MS);
    if (step->order->action == JOB_ACTION_PAUSE) {
        return wait_for_paused_run(step, lease, is_abandoned);
    }
    if (!is_vacant || !may_be_running(step)) {
        step->phase = JOBS_PHASE_CAMPAIGN;
        step->due.us = 0;
    }
    return EA_OK;
}

enum err jobs_step_advance(struct jobs_step *step, bool is_alone)
{
    step->due.us = 0;
    enum err err = step->phase == JOBS_PHASE_CHECK      ? check(step)
                   : step->phase == JOBS_PHASE_CAMPAIGN ? campaign(step, is_alone)
                                                        : wait_for_runner(step);
    if (err == EA_NOT_FOUND && step->paused_until.us != 0) {
        return jobs_fail(&step->job, EA_CANCELLED,
                         "the store has lost its record, and with it the pause; repeat the command when the "
                         "job is listed");
    }
    return err;
}

bool jobs_step_renew(struct jobs_step *step)
{
    int64_t pause_us = step->order->pause_us;
    if (step->paused_until.us == 0 ||
        step->paused_until.us >= clock_wall(&clock_system).us + pause_us - pause_us / 10) {
        return false;
    }
    step->is_renewal = true;
    step->phase = JOBS_PHASE_CHECK;
    step->due.us = 0;
    return true;
}
