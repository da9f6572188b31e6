#include "electctl/job_commands/lease.h"

#include "core/names.h"
#include "core/write_order.h"
#include "electctl/interrupt.h"

#define TERM_MS         10000
#define AGENT_WAIT_MS   5000
#define OWED_POLL_MS    25
#define POLL_MIN_MS     5
#define RESIGN_ATTEMPTS 3
#define DRAIN_MS        10000
/* If the leader does not respond, a handover with a drain lasts until its lease has expired. */
#define LEASE_MAX_MS 3600000

int64_t jobs_campaign_interval_ms(const struct job_record *record, int64_t left_ms, struct wall now)
{
    bool is_owed = record->next.us != 0 && record->next.us <= now.us;
    int64_t ms = is_owed && record->runner == JOB_RUNNER_SERVICE ? OWED_POLL_MS : JOBS_POLL_MS;
    return left_ms <= 0 || left_ms > ms ? ms : left_ms < POLL_MIN_MS ? POLL_MIN_MS : left_ms;
}

static struct ctl_response *response_of(struct ctl_job *job)
{
    return &job->session->connection.response;
}

static enum err accept_lease(struct ctl_job *job)
{
    if (job->seized_until.us != 0) {
        job->seized_until =
            mono_add_ms(clock_mono(&clock_system), response_number(response_of(job), "expires_in"));
    }
    return str_to_u64(str_of(response_text(response_of(job), "token")), &job->token)
               ? EA_OK
               : jobs_fail(job, EA_PROTOCOL, "the response has no fencing token");
}

/* --- canceling a run --- */

/*
 * Takes the lease from a replica, whose next renewal then fails and cancels the function. A drain would not do:
 * the replica would resign, and another could win the vacancy before its agent has learned of the handover.
 *
 * The replica relies on its lease until that renewal, so the new lease is never resigned. It lasts at least as long
 * as the old one (core/DESIGN.md, E7).
 */
static enum err seize(struct ctl_job *job, const char *leader)
{
    struct mono before = job->seized_until;
    job->seized_until = mono_add_ms(clock_mono(&clock_system), TERM_MS); /* in case the response is lost */
    enum err err = jobs_submit(job, (struct election_request){.op = OP_HANDOVER,
                                                              .candidate = str_of(job->candidate),
                                                              .from = str_of(leader),
                                                              .term_ms = TERM_MS});
    if (err != EA_OK && !err_retryable(err)) {
        job->seized_until = before;
    }
    return err == EA_OK ? accept_lease(job) : err;
}

/* `electctl run` stops its command, records that, and then passes the lease on without a vacancy. */
static enum err drain(struct ctl_job *job)
{
    struct ctl_session *connection = &job->session->connection;
    connection->fields.drain_ms = DRAIN_MS;
    connection->agent.timeout_ms += DRAIN_MS + LEASE_MAX_MS;
    enum err err =
        jobs_submit(job, (struct election_request){
                             .op = OP_HANDOVER, .candidate = str_of(job->candidate), .term_ms = TERM_MS});
    connection->agent.timeout_ms -= DRAIN_MS + LEASE_MAX_MS;
    connection->fields.drain_ms = 0;
    return err == EA_OK ? accept_lease(job) : err;
}

/* Call after a campaign that a runner has won. Sets job->token if the command now has the lease. */
static enum err cancel_run(struct ctl_job *job, bool may_block)
{
    char leader[NAME_BYTES_MAX + 1];
    job_text_set(leader, sizeof leader, response_text(response_of(job), "leader"));
    enum err err = jobs_read(job);
    bool is_command = job->record.runner == JOB_RUNNER_COMMAND;
    enum job_result result = job->record.attempt.result;
    bool is_running = result == JOB_RESULT_RUNNING || result == JOB_RESULT_TIMEOUT; /* which can still hang */
    /* A replica that runs nothing is about to resign. A drain blocks, so the other jobs go first. */
    if (err != EA_OK || (is_command ? !may_block && !job->has_lost_campaign : !is_running)) {
        return err;
    }
    jobs_note(job, "canceling the run on \"%s\"", leader);
    interrupt_set_state("a run may have been canceled, but its pause is not stored; repeat the command");
    err = is_command ? drain(job) : seize(job, leader);
    if (err == EA_DENIED) {
        return jobs_fail(job, err,
                         "permission to take its lease was denied, and nothing was changed; "
                         "use the admin role, or omit --cancel");
    }
    return err == EA_HELD ? EA_OK : err;
}

/* --- campaigning --- */

/* Returns EA_OK if the command may wait for the lease. */
static enum err report_wait(struct ctl_job *job, bool waits, const char *reason, bool is_standby)
{
    if (!waits || is_standby) {
        return jobs_fail(job, EA_HELD, "%s; retry later", reason);
    }
    if (!mono_before(clock_mono(&clock_system), job->session->deadline)) {
        return jobs_fail(job, EA_HELD, "%s, and --wait has expired; nothing was changed", reason);
    }
    bool is_pause = strcmp(job->session->verb, "pause") == 0;
    jobs_note(job, "waiting, because %s%s", reason, is_pause ? "; the job is not paused yet" : "");
    return EA_OK;
}

static enum err on_lost_campaign(struct ctl_job *job, struct jobs_campaign how)
{
    const struct ctl_response *response = response_of(job);
    enum jobs_lease_state lease = jobs_lease_state(response);
    bool is_standby = election_block_parse(str_of(response_text(response, "blocked"))) == BLOCK_STANDBY;
    char block[BLOCK_TEXT_BYTES];
    char reason[ELECTION_TEXT_BYTES];
    if (lease == JOBS_LEASE_OF_RUNNER) {
        (void)snprintf(reason, sizeof reason, "it is running on \"%s\"", response_text(response, "leader"));
    } else if (lease == JOBS_LEASE_OF_ELECTCTL) {
        (void)snprintf(reason, sizeof reason, "another electctl command holds its lease");
    } else {
        (void)snprintf(reason, sizeof reason, "its lease is not available (%s)",
                       describe_block(response, block)[0] != '\0' ? block : "see electctl elect info");
    }
    if (how.cancels && lease == JOBS_LEASE_OF_RUNNER && !is_standby) {
        enum err err = cancel_run(job, how.may_block);
        if (err != EA_OK || job->token != 0) {
            return err;
        }
    }
    return report_wait(job, how.waits, reason, is_standby);
}

static void choose_candidate(struct ctl_job *job)
{
    struct rng rng;
    rng_seed_system(&rng);
    if (strcmp(job->session->verb, "forget") == 0) {
        (void)snprintf(job->candidate, sizeof job->candidate, JOBS_FORGET_CANDIDATE);
    } else {
        (void)snprintf(job->candidate, sizeof job->candidate, JOBS_CANDIDATE_PREFIX "%08x",
                       (unsigned)rng_next(&rng));
    }
}

enum err jobs_lease_acquire(struct ctl_job *job, struct jobs_campaign how, struct mono *retry_at)
{
    struct ctl_session *connection = &job->session->connection;
    const struct ctl_response *response = &connection->response;
    struct mono sent = clock_mono(&clock_system);
    /* A store has no queue. The first campaign does not wait, so that the command can report the reason. */
    bool can_queue = how.may_block && !how.cancels && connection->direct == NULL;
    int64_t left_ms = can_queue && job->has_lost_campaign ? mono_sub(job->session->deadline, sent) / 1000 : 0;
    /* The hosts of a failing command wait for the lease in turn, so go first. A command is never preempted. */
    bool goes_first = how.waits && job->record.runner == JOB_RUNNER_COMMAND;
    /* After a resignation, a new name. Otherwise the same, which recovers a lease whose response was lost. */
    if (job->candidate[0] == '\0' || (job->token != 0 && job->seized_until.us == 0)) {
        choose_candidate(job);
    }
    job->token = 0;
    retry_at->us = 0;
    connection->fields.wait_ms = left_ms < 0 ? 0 : left_ms < AGENT_WAIT_MS ? left_ms : AGENT_WAIT_MS;
    enum err err = jobs_submit(job, (struct election_request){.op = OP_CAMPAIGN,
                                                              .candidate = str_of(job->candidate),
                                                              .term_ms = TERM_MS,
                                                              .priority = goes_first ? 0 : PRIORITY_MAX});
    connection->fields.wait_ms = 0;
    if (err == EA_BAD_METHOD) {
        return jobs_fail(job, err, "the address is read-only, like that of a monitor; use --store");
    }
    if (err != EA_OK || response_flag(response, "elected")) {
        return err == EA_OK ? accept_lease(job) : err;
    }
    left_ms = response_number(response, jobs_lease_state(response) == JOBS_LEASE_BLOCKED ? "blocked_for"
                                                                                         : "expires_in");
    *retry_at =
        can_queue ? mono_add_ms(sent, job->has_lost_campaign ? JOBS_POLL_MS : 0)
                  : mono_add_ms(clock_mono(&clock_system),
                                jobs_campaign_interval_ms(&job->record, left_ms, clock_wall(&clock_system)));
    err = on_lost_campaign(job, how);
    job->has_lost_campaign = true;
    if (job->token != 0) {
        retry_at->us = 0;
    }
    return err;
}

/* --- with the lease --- */

enum err jobs_lease_write(struct ctl_job *job)
{
    char text[JOB_RECORD_BYTES];
    job_record_format(&job->record, text);
    uint64_t sequence = write_order_next_sequence(clock_wall(&clock_system));
    enum err err = jobs_submit(job, (struct election_request){.op = OP_SET_CHECKPOINT,
                                                              .candidate = str_of(job->candidate),
                                                              .token = job->token,
                                                              .checkpoint = str_of(text),
                                                              .sequence = sequence});
    return err == EA_HELD || err == EA_NOT_FOUND
               ? jobs_fail(job, EA_HELD, "the lease ended before the write; retry")
               : err;
}

void jobs_lease_release(struct ctl_job *job)
{
    struct ctl_response previous = *response_of(job);
    const struct election_request resign = {
        .op = OP_RESIGN, .candidate = str_of(job->candidate), .token = job->token};
    job->has_lost_campaign = false;
    if (job->seized_until.us != 0) {
        return;
    }
    *response_of(job) = (struct ctl_response){.json = NULL};
    /* The lease would expire by itself, but only a resignation notifies the replicas immediately. */
    for (int i = 0; i < RESIGN_ATTEMPTS && err_retryable(jobs_submit(job, resign)); i++) {
        jobs_session_sleep(job->session, JOBS_POLL_MS);
    }
    if (err_retryable(response_of(job)->result)) {
        job->token = 0; /* The next campaign then resumes this lease, instead of waiting for its end. */
    }
    response_fini(response_of(job));
    *response_of(job) = previous;
}
