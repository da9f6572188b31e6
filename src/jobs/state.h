/* Derives a job's state from its record. The functions are pure, and the caller owns all arguments. */
#pragma once

#include "jobs/record.h"

enum job_state { JOB_OK, JOB_RUNNING, JOB_FAILED, JOB_OVERDUE, JOB_PAUSED };

/* Returns "ok", "running", "failed", "overdue" or "paused". */
const char *job_state_name(enum job_state state);

/*
 * Returns the result to show for the last attempt. Returns JOB_RESULT_LOST if the record shows a running
 * attempt but the election has no leader.
 *
 * The caller must read the leader before the record, or both at once. In the opposite order, a job that
 * finishes between the two reads would be reported as JOB_RESULT_LOST.
 */
enum job_result job_attempt_result(const struct job_record *record, bool has_leader, struct wall now);

/*
 * Returns the job's overall state. A job that is past its due time is JOB_OVERDUE, even if it is still
 * running or has failed. An attempt with JOB_RESULT_LOST counts as a failure. JOB_PAUSED overrides the others.
 */
enum job_state job_state(const struct job_record *record, bool has_leader, struct wall now);

/*
 * If `electctl pause` holds the lease, marks the record as paused at this moment. The result must not be stored.
 * Returns the `has_leader` for the other functions.
 */
bool job_apply_leader(struct job_record *record, struct str leader, struct wall now);

bool job_is_paused(const struct job_record *record, struct wall now);

/* Whether the job must raise no alert, because it is paused or has not had time to run since its pause. */
bool job_is_silenced(const struct job_record *record, struct wall now);

/* Returns the time after which the job is overdue, allowing for a pause. Returns 0 if it is unknown. */
struct wall job_due(const struct job_record *record);

/* Whether the last attempt repeats an earlier one for the same period. */
bool job_is_retry(const struct job_record *record);

/*
 * Whether the last attempt has failed and will not be retried, because of the limit or because the next period
 * begins first. False if the runner has not recorded that.
 */
bool job_is_exhausted(const struct job_record *record, bool has_leader, struct wall now);

/* Returns the time of the automatic retry of a failed attempt, allowing for a pause. Returns 0 if none is known. */
struct wall job_retry_at(const struct job_record *record, bool has_leader, struct wall now);

/* Whether `electctl jobs run` has requested a run or a retry that has not started. */
bool job_has_request(const struct job_record *record);

/*
 * Writes one letter for each of the latest periods, oldest first: "s" (succeeded), "r" (succeeded after a retry)
 * or "f" (failed). The last attempt is included with the given result, unless that is JOB_RESULT_RUNNING.
 */
void job_history(const struct job_record *record, enum job_result result, char out[JOB_HISTORY_BYTES]);
