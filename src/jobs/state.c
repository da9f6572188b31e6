#include "jobs/state.h"

#include <stdio.h>

#include "core/pause_name.h"

#define SECOND_US          INT64_C(1000000)
#define CLOCK_AHEAD_MAX_US (3600 * SECOND_US)
#define PAUSE_GRACE_US     (300 * SECOND_US)

/*
 * An attempt that started less than this long ago is never reported as lost. The caller reads the leader
 * first and the record second. An attempt that starts between the two reads would appear to run without a
 * leader.
 */
#define START_RACE_US (2 * SECOND_US)

const char *job_state_name(enum job_state state)
{
    static const char *const names[] = {"ok", "running", "failed", "overdue", "paused"};
    return names[state];
}

bool job_is_paused(const struct job_record *record, struct wall now)
{
    return now.us < record->paused_until.us;
}

bool job_apply_leader(struct job_record *record, struct str leader, struct wall now)
{
    bool is_pause = pause_id(leader).n > 0;
    if (is_pause && !job_is_paused(record, now)) {
        record->paused_until.us = now.us + 1;
    }
    return leader.n > 0 && !is_pause;
}

static int64_t last_duration_us(const struct job_record *record)
{
    if (record->attempt.result != JOB_RESULT_RUNNING) {
        return record->attempt.duration_ms * 1000;
    }
    /* A running attempt has replaced the recorded duration. The last success gives an upper bound for it. */
    int64_t us = record->success.finished.us - record->success.invoked.us;
    return us > 0 ? us : 0;
}

static int64_t silence_end_us(const struct job_record *record)
{
    return record->paused_until.us != 0 ? record->paused_until.us + PAUSE_GRACE_US + last_duration_us(record)
                                        : 0;
}

bool job_is_silenced(const struct job_record *record, struct wall now)
{
    return now.us <= silence_end_us(record);
}

static int64_t deadline_us(const struct job_record *record)
{
    return record->overdue.us != 0 ? record->overdue.us : record->due.us;
}

struct wall job_due(const struct job_record *record)
{
    int64_t end_us = silence_end_us(record);
    bool is_postponed = record->due.us != 0 && deadline_us(record) < end_us;
    return (struct wall){is_postponed ? end_us : deadline_us(record)};
}

enum job_result job_attempt_result(const struct job_record *record, bool has_leader, struct wall now)
{
    const struct job_attempt *attempt = &record->attempt;
    bool just_started =
        now.us > attempt->started.us - START_RACE_US && now.us < attempt->started.us + START_RACE_US;
    return attempt->result == JOB_RESULT_RUNNING && !has_leader && !just_started ? JOB_RESULT_LOST
                                                                                 : attempt->result;
}

enum job_state job_state(const struct job_record *record, bool has_leader, struct wall now)
{
    if (job_is_paused(record, now)) {
        return JOB_PAUSED;
    }
    enum job_result result = job_attempt_result(record, has_leader, now);
    /*
     * If the last success has a timestamp far in the future, the host that recorded it had a wrong clock. The
     * due time is then too late as well, and would hide missed runs. Report such a job as overdue.
     */
    bool from_future = record->success.finished.us > now.us + CLOCK_AHEAD_MAX_US;
    if (record->due.us != 0 && !job_is_silenced(record, now) &&
        (now.us > deadline_us(record) || from_future)) {
        return JOB_OVERDUE;
    }
    if (job_result_is_failure(result)) {
        return JOB_FAILED;
    }
    /*
     * The first format of the record has no attempts, so `result` is JOB_RESULT_NONE. Such a job counts as
     * running while its election has a leader.
     */
    return result == JOB_RESULT_RUNNING || (result == JOB_RESULT_NONE && has_leader) ? JOB_RUNNING : JOB_OK;
}

bool job_has_request(const struct job_record *record)
{
    const struct job_attempt *attempt = &record->attempt;
    int64_t at_us = record->requested.us;
    return at_us > record->success.invoked.us &&
           (at_us > attempt->period.us || (at_us == attempt->period.us && attempt->number == 0));
}

bool job_is_retry(const struct job_record *record)
{
    const struct job_attempt *failure = &record->last_failure;
    /* `electctl jobs run` restarts the numbering, so attempt 1 can be a retry too. */
    return record->attempt.number > 1 ||
           (failure->result != JOB_RESULT_NONE && failure->period.us == record->attempt.period.us);
}

static bool is_in_next_period(const struct job_record *record, struct wall at)
{
    return record->next.us != 0 && at.us >= record->next.us;
}

bool job_is_exhausted(const struct job_record *record, bool has_leader, struct wall now)
{
    const struct job_retry *retry = &record->retry;
    bool is_too_late = is_in_next_period(record, retry->at) || is_in_next_period(record, now);
    return job_result_is_failure(job_attempt_result(record, has_leader, now)) &&
           (retry->max_attempts > 0 || (retry->at.us != 0 && is_too_late));
}

struct wall job_retry_at(const struct job_record *record, bool has_leader, struct wall now)
{
    struct wall at = record->retry.at.us > record->paused_until.us ? record->retry.at : record->paused_until;
    /* Only a host that is waiting retries a command, and it holds the lease during the backoff. */
    bool has_runner = record->runner == JOB_RUNNER_SERVICE || has_leader;
    bool is_planned = record->retry.at.us != 0 && has_runner && !is_in_next_period(record, at) &&
                      !is_in_next_period(record, now) &&
                      job_result_is_failure(job_attempt_result(record, has_leader, now));
    return (struct wall){is_planned ? at.us : 0};
}

void job_history(const struct job_record *record, enum job_result result, char out[JOB_HISTORY_BYTES])
{
    const char *letter = job_result_is_failure(result)    ? "f"
                         : result != JOB_RESULT_SUCCEEDED ? ""
                         : job_is_retry(record)           ? "r"
                                                          : "s";
    char all[JOB_HISTORY_BYTES + 1];
    int n = snprintf(all, sizeof all, "%s%s", record->history, letter);
    job_text_set(out, JOB_HISTORY_BYTES, n < JOB_HISTORY_BYTES ? all : all + 1);
}
