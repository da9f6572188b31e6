#include "electctl/pause/lease.h"

#include <stdio.h>

#include "core/lease.h"
#include "core/pause_name.h"
#include "electctl/drain_result.h"
#include "electctl/job_commands/session.h"
#include "electctl/run/plan.h"
#include "jobs/state.h"

/* It must not preempt a running job. Agents take PRIORITY_MAX itself for a sign of failing work. */
#define PAUSE_PRIORITY (PRIORITY_MAX - 1)
#define POLL_MS        400
/* A job whose runs follow each other is vacant for less than 250 ms. */
#define JOB_POLL_MS 50
#define JOB_WAIT_MS 1000
/* A handover can complete after the pause has given up, so its lease is short whatever --term is. */
#define HANDOVER_TERM_MAX_MS 15000
/* Thousands of drains can run in the background. The pause must adopt each lease well within its term. */
#define BACKGROUND_POLL_MAX_MS 2000
/* An agent forgets such a drain when it restarts. A repeated one waits there too, so it must be rare. */
#define DRAIN_AGAIN_MIN_MS 10000
/* With a long term, the pause must still outlast an outage of nearly that length. */
#define RENEWAL_INTERVAL_MAX_MS 5000
/* A host that has not made an attempt yet starts it within 10 s, whatever the job's backoff is. */
#define INSPECT_MS 12000
/* How much the clock of a job's host may differ from this one. */
#define CLOCK_SKEW_MS 10000

void pause_lease_init(struct pause_lease *lease, const struct pause_settings *settings,
                      struct election_name name, bool is_job)
{
    *lease = (struct pause_lease){.settings = settings, .is_job = is_job, .term_ms = settings->term_ms};
    (void)snprintf(lease->kind, sizeof lease->kind, "%.*s", STR_ARG(name.kind));
    (void)snprintf(lease->election, sizeof lease->election, "%.*s", STR_ARG(name.election));
    (void)snprintf(lease->candidate, sizeof lease->candidate, "%s%s",
                   is_job ? PAUSE_JOB_PREFIX : PAUSE_PREFIX, settings->id);
}

struct election_request pause_lease_request(const struct pause_lease *lease,
                                            struct agent_request_fields *fields)
{
    const struct pause_settings *settings = lease->settings;
    struct election_request request = {.kind = str_of(lease->kind),
                                       .election = str_of(lease->election),
                                       .candidate = str_of(lease->candidate),
                                       .priority = PAUSE_PRIORITY};
    *fields = (struct agent_request_fields){.wait_ms = 0};
    switch (lease->step) {
    case PAUSE_CAMPAIGN:
        request.op = OP_CAMPAIGN;
        request.term_ms = lease->term_ms;
        request.past = lease->past;
        /* The hosts of a failing command wait for the lease in turn, so go first. A command is never preempted. */
        request.priority = lease->is_command ? 0 : PAUSE_PRIORITY;
        fields->wait_ms = lease->is_job && lease->leader[0] != '\0' && !settings->is_direct ? JOB_WAIT_MS : 0;
        return request;
    case PAUSE_DRAIN:
        request.op = OP_HANDOVER;
        request.token = lease->last_drained; /* The next leader could be another pause. */
        request.term_ms = lease->term_ms < HANDOVER_TERM_MAX_MS ? lease->term_ms : HANDOVER_TERM_MAX_MS;
        fields->drain_ms = settings->drain_ms;
        fields->in_background = lease->may_drain_in_background && !lease->is_job && lease->write == NULL;
        return request;
    case PAUSE_INSPECT:
    case PAUSE_VERIFY:
        request.op = lease->is_job ? OP_GET_CHECKPOINT : OP_INFO;
        return request;
    case PAUSE_RENEW:
        request.op = OP_RENEW;
        request.term_ms = lease->term_ms;
        break;
    case PAUSE_WRITE:
        pause_write_request(lease->write, lease->token, &request);
        break;
    case PAUSE_RECORD:
        request.op = OP_SET_CHECKPOINT;
        request.checkpoint = str_of(lease->checkpoint);
        break;
    default:
        request.op = OP_RESIGN;
        break;
    }
    request.token = lease->token;
    return request;
}

static void move(struct pause_lease *lease, enum pause_step step, struct mono due)
{
    lease->step = step;
    lease->due = due;
}

static void schedule_renewal(struct pause_lease *lease)
{
    int64_t term_ms = lease->term_ms;
    int64_t interval_ms = term_ms / 3 < RENEWAL_INTERVAL_MAX_MS ? term_ms / 3 : RENEWAL_INTERVAL_MAX_MS;
    int64_t usable_us = term_ms * 1000 - lease_drift_us(term_ms);
    move(lease, PAUSE_RENEW, mono_add_us(lease->valid_until, interval_ms * 1000 - usable_us));
}

static void wait_for_command(struct pause_lease *lease, uint64_t token, struct mono sent)
{
    if (token != lease->runner_token) {
        lease->runner_token = token;
        lease->last_drained = 0;
        lease->inspect_at = mono_add_ms(sent, INSPECT_MS);
    } else if (token != 0 && !mono_before(sent, lease->inspect_at)) {
        lease->inspect_at = mono_add_ms(sent, INSPECT_MS);
        move(lease, PAUSE_INSPECT, sent);
    }
}

/* A drain takes effect at the host's next renewal, and must not stop an attempt that has begun by then. */
static void on_inspected(struct pause_lease *lease, const struct ctl_response *response, struct wall wall)
{
    struct job_record record;
    bool is_idle = job_record_parse(str_of(response_text(response, "value")), &record) &&
                   plan_retry_time(&record).us > wall.us + (lease->leader_left_ms + CLOCK_SKEW_MS) * 1000;
    lease->last_drained = is_idle ? lease->runner_token : 0;
    lease->step = is_idle && !lease->settings->is_direct ? PAUSE_DRAIN : PAUSE_CAMPAIGN;
}

static bool is_draining_in_background(const struct pause_lease *lease, struct mono now)
{
    return lease->background_token != 0 && mono_before(now, lease->drain_again_at);
}

static void poll_drain(struct pause_lease *lease, enum pause_step step, struct mono sent)
{
    int64_t interval_ms = lease->term_ms / 5;
    move(lease, step,
         mono_add_ms(sent, interval_ms < BACKGROUND_POLL_MAX_MS ? interval_ms : BACKGROUND_POLL_MAX_MS));
}

/* The leader learns of the drain before its lease expires. If it still leads then, the drain may have been lost. */
static void on_drain_begun(struct pause_lease *lease, struct mono now)
{
    lease->background_token = lease->last_drained;
    lease->drain_again_at = mono_add_ms(
        now, lease->leader_left_ms > DRAIN_AGAIN_MIN_MS ? lease->leader_left_ms : DRAIN_AGAIN_MIN_MS);
    poll_drain(lease, PAUSE_CAMPAIGN, now);
}

static void on_campaign(struct pause_lease *lease, const struct ctl_response *response, struct mono sent)
{
    uint64_t token = object_token(response->json);
    bool is_elected = response_flag(response, "elected") && token != 0;
    job_text_set(lease->leader, sizeof lease->leader, is_elected ? "" : response_text(response, "leader"));
    lease->leader_left_ms = response_number(response, "expires_in");
    if (token != 0 && token != lease->background_token) {
        lease->background_token = 0;
    }
    if (is_elected) {
        lease->token = token;
        lease->valid_until = lease_valid_until(sent, lease->term_ms);
        bool has_nothing_to_verify = lease->write != NULL && !lease->is_job && lease->first_drained == 0;
        move(lease, has_nothing_to_verify ? PAUSE_WRITE : PAUSE_VERIFY, sent);
    } else if (lease->leader[0] == '\0') {
        char block[BLOCK_TEXT_BYTES];
        (void)error_set(&lease->error, EA_HELD, "%s", describe_block(response, block));
    } else if (strcmp(lease->leader, NAME_DISPUTED) == 0) { /* No process would respond to a drain. */
        lease->last_drained = 0;
        (void)error_set(&lease->error, EA_HELD, "blocked by a disputed lease; see electctl elect info");
    } else if (pause_id(str_of(lease->leader)).n > 0) {
        lease->last_drained = 0;
    } else if (lease->is_job) {
        lease->due = mono_add_ms(sent, JOB_POLL_MS);
        if (!str_starts(str_of(lease->leader), STR(JOBS_CANDIDATE_PREFIX))) {
            job_text_set(lease->runner, sizeof lease->runner, lease->leader);
        }
        if (lease->is_command) {
            wait_for_command(lease, token, sent);
        }
    } else if (token != 0) {
        lease->first_drained = lease->first_drained != 0 ? lease->first_drained : token;
        lease->last_drained = token;
        if (is_draining_in_background(lease, sent)) {
            poll_drain(lease, PAUSE_CAMPAIGN, sent);
        } else if (!lease->settings->is_direct) {
            move(lease, PAUSE_DRAIN, sent);
        }
    }
}

/* Returns false if the attempt has lost its lease, but may still be running. Only a service continues such a run. */
static bool verify_job(struct pause_lease *lease, const struct ctl_response *response)
{
    const struct job_attempt *attempt = &lease->record.attempt;
    struct wall before = attempt->started;
    bool has_record = job_record_parse(str_of(response_text(response, "value")), &lease->record);
    /* A record without a runner may lack its attempts. */
    bool is_unchanged =
        has_record && lease->record.runner != JOB_RUNNER_UNKNOWN && attempt->started.us == before.us;
    lease->may_have_run = lease->may_have_run || (lease->is_relied_on && !is_unchanged);
    bool may_be_running = attempt->result == JOB_RESULT_RUNNING && lease->record.runner != JOB_RUNNER_COMMAND;
    bool has_yielded = attempt->started.us == lease->yielded_to.us;
    if (may_be_running && has_yielded) { /* A partitioned runner cannot take its lease back. */
        job_text_set(lease->expired_leader, sizeof lease->expired_leader, lease->runner);
    }
    lease->yielded_to = attempt->started;
    return !may_be_running || has_yielded;
}

static void verify_election(struct pause_lease *lease, const struct ctl_response *response)
{
    const char *expired = lease->first_drained != 0
                              ? drain_expired_leader(response->json, lease->first_drained, lease->token)
                              : NULL;
    if (expired != NULL) {
        job_text_set(lease->expired_leader, sizeof lease->expired_leader, expired);
    }
    /* The history cannot rule out another leader, because the outage may have lost its write. */
    lease->may_have_run = lease->may_have_run || lease->is_relied_on;
}

static void on_verified(struct pause_lease *lease, const struct ctl_response *response, struct mono now)
{
    bool is_new = lease->token != lease->verified_token;
    if (is_new && !lease->is_job) {
        verify_election(lease, response);
    } else if (is_new && !verify_job(lease, response)) {
        lease->past = lease->token;
        move(lease, PAUSE_YIELD, now);
        return;
    }
    lease->verified_token = lease->token;
    lease->first_drained = lease->last_drained = 0;
    if (lease->write != NULL) {
        move(lease, lease->expired_leader[0] == '\0' ? PAUSE_WRITE : PAUSE_RESIGN, now);
    } else {
        schedule_renewal(lease);
    }
}

static void on_write(struct pause_lease *lease, const struct ctl_response *response, struct mono now)
{
    bool continues = pause_write_on_response(lease->write, lease->token, &lease->error,
                                             response_text(response, "value"), now);
    lease->error = (struct error)ERROR_NONE;
    if (lease->write->result != PAUSE_WRITE_PENDING) {
        move(lease, PAUSE_RESIGN, now);
    } else if (continues) {
        lease->due = now;
    } else {
        lease->step = PAUSE_CAMPAIGN; /* which renews the lease, or stops the next leader */
    }
}

static enum err note_result(struct pause_lease *lease, const struct ctl_response *response)
{
    lease->error = (struct error)ERROR_NONE;
    if (response->err != EA_OK) {
        return error_set(&lease->error, EA_UNAVAILABLE, "%s", response->error.text);
    }
    if (response->json == NULL) { /* The status is that of a proxy. */
        return error_set(&lease->error, EA_UNAVAILABLE, "unexpected response with HTTP status %d",
                         response->status);
    }
    return response->result == EA_OK
               ? EA_OK
               : error_set(&lease->error, response->result, "%s", response_text(response, "message"));
}

/* On a slow disk or link, a short lease expires before its grant is confirmed, or before the write arrives. */
static void adapt_term(struct pause_lease *lease, const struct ctl_response *response, struct mono sent,
                       struct mono now)
{
    enum err err = lease->error.code;
    bool is_grant_late = lease->step == PAUSE_CAMPAIGN && response->err == EA_OK && err == EA_UNAVAILABLE &&
                         !mono_before(now, mono_add_ms(sent, lease->term_ms));
    bool is_write_late = lease->step == PAUSE_WRITE && lease->write->compared_token == lease->token &&
                         (err == EA_HELD || err == EA_NOT_FOUND) && !mono_before(now, lease->valid_until);
    if ((is_grant_late || is_write_late) && !lease->is_term_fixed &&
        2 * lease->term_ms <= lease->settings->term_max_ms) {
        lease->term_ms *= 2;
    } else if (err == EA_INVALID && lease->step != PAUSE_WRITE && lease->term_ms > lease->settings->term_ms) {
        lease->term_ms /= 2; /* It exceeds lease.max_term. */
        lease->is_term_fixed = true;
        lease->error = (struct error)ERROR_NONE;
    }
}

void pause_lease_on_response(struct pause_lease *lease, const struct ctl_response *response, struct mono sent,
                             struct mono now, struct wall wall)
{
    enum err err = note_result(lease, response);
    bool has_ended = err == EA_HELD || err == EA_NOT_FOUND;
    lease->due = mono_add_ms(sent, POLL_MS);
    adapt_term(lease, response, sent, now);
    switch (lease->step) {
    case PAUSE_CAMPAIGN:
        if (err == EA_OK) {
            on_campaign(lease, response, sent);
        }
        break;
    case PAUSE_INSPECT:
        on_inspected(lease, response, wall);
        break;
    case PAUSE_DRAIN:
        if (err == EA_OK && lease->may_drain_in_background && object_token(response->json) == 0) {
            on_drain_begun(lease, now);
        } else {
            move(lease, PAUSE_CAMPAIGN, err == EA_OK ? now : lease->due);
        }
        break;
    case PAUSE_VERIFY:
        if (err == EA_OK || (err == EA_NOT_FOUND && lease->is_job)) {
            lease->held_since = lease->verified_token == 0 ? wall : lease->held_since;
            on_verified(lease, response, now);
        } else {
            lease->step = PAUSE_CAMPAIGN; /* which renews the lease */
        }
        break;
    case PAUSE_YIELD:
        if (err == EA_OK || has_ended) {
            move(lease, PAUSE_CAMPAIGN, mono_add_ms(now, JOBS_RECLAIM_MS));
        }
        break;
    case PAUSE_WRITE:
        on_write(lease, response, now);
        break;
    case PAUSE_RENEW:
        if (err == EA_OK) {
            lease->valid_until = lease_valid_until(sent, lease->term_ms);
            schedule_renewal(lease);
        } else if (has_ended) {
            lease->has_gap = true;
            move(lease, PAUSE_CAMPAIGN, now);
        }
        break;
    case PAUSE_RECORD:
        move(lease, PAUSE_RESIGN, now);
        break;
    default:
        /* An operator can have ended the lease since its last renewal. A repeated resignation proves nothing. */
        lease->may_have_run = lease->may_have_run || (has_ended && lease->is_relied_on);
        lease->is_relied_on = false;
        lease->step = err_retryable(err) ? PAUSE_RESIGN : PAUSE_DONE;
        if (has_ended && is_draining_in_background(lease, now)) { /* The drain will still create a lease. */
            poll_drain(lease, PAUSE_RESIGN, sent);
        }
        break;
    }
}

/*
 * Like the end of a stored pause, this gives a delayed run time to finish before the job is overdue. A job that was
 * overdue before the pause stays so.
 */
static bool should_record(const struct pause_lease *lease, struct wall now)
{
    const struct job_record *record = &lease->record;
    return lease->is_relied_on && record->runner != JOB_RUNNER_UNKNOWN && !job_is_paused(record, now) &&
           record->next.us <= now.us && job_state(record, false, lease->held_since) != JOB_OVERDUE;
}

void pause_lease_release(struct pause_lease *lease, struct mono now, struct wall wall)
{
    if (lease->step > PAUSE_RENEW) {
        return;
    }
    bool records = lease->step == PAUSE_RENEW && should_record(lease, wall);
    if (records) {
        /* A waiting runner reads this within milliseconds, and would skip its run if it lay in the future. */
        lease->record.paused_until.us = wall.us - CLOCK_SKEW_MS * INT64_C(1000);
        job_record_format(&lease->record, lease->checkpoint);
    }
    if (lease->step < PAUSE_VERIFY) {
        lease->token =
            0; /* A handover or a failed campaign may have created a lease. The name is not used again. */
    }
    move(lease, records ? PAUSE_RECORD : PAUSE_RESIGN, now);
}

bool pause_lease_is_held(const struct pause_lease *lease, struct mono now)
{
    return lease->step == PAUSE_RENEW && mono_before(now, lease->valid_until);
}

bool pause_lease_is_pending(const struct pause_lease *lease, struct mono now)
{
    return !lease->is_ceded && !pause_lease_is_held(lease, now);
}

uint64_t pause_lease_challenged_token(const struct pause_lease *lease, struct mono now)
{
    if (lease->step <= PAUSE_INSPECT && lease->last_drained != 0) {
        return lease->last_drained;
    }
    /* After an outage, a handover from the pause's own lease keeps the replicas from winning the vacancy. */
    bool is_lost = lease->step == PAUSE_RENEW ? !pause_lease_is_held(lease, now)
                                              : lease->step == PAUSE_CAMPAIGN && lease->leader[0] == '\0';
    return is_lost && lease->token == lease->verified_token ? lease->token : 0;
}
