/*
 * The changes that electctl makes to a job's record. They assume that the caller holds the job's lease, so an
 * attempt that is still recorded as running is lost. The functions are pure, and the caller owns all arguments.
 */
#pragma once

#include "jobs/state.h"

/* Replaces the attempt, and keeps the old one in the history and, unless it succeeded, as the last failure. */
void job_replace_attempt(struct job_record *record, const struct job_attempt *next);

enum job_action { JOB_ACTION_RUN, JOB_ACTION_PAUSE, JOB_ACTION_RESUME, JOB_ACTION_FORGET };

enum job_change {
    JOB_CHANGE_WRITE,
    JOB_CHANGE_NOT_NEEDED,
    /* The reasons for rejecting an action: */
    JOB_CHANGE_OLD_RUNNER,
    JOB_CHANGE_IS_COMMAND,
    JOB_CHANGE_IS_PAUSED,
};

/* Applies an operator's action. The record changes only if the result is JOB_CHANGE_WRITE. */
enum job_change job_apply(struct job_record *record, enum job_action action, int64_t pause_us,
                          struct wall now);

/*
 * Returns the attempt that serves a request, or one with JOB_RESULT_NONE if none has started. `request` is the
 * record that JOB_ACTION_RUN produced, and `current` is a later one.
 */
struct job_attempt job_requested_attempt(const struct job_record *request, const struct job_record *current);

bool job_is_running_retry(const struct job_record *record);

/*
 * Returns an attempt that has ended while `electctl jobs run` waited for the lease, and makes its request
 * unnecessary: a retry of the time that had failed, or the run that was already requested. Otherwise returns one
 * with JOB_RESULT_NONE. `first` is the record that the command read first.
 */
struct job_attempt job_served_meanwhile(const struct job_record *first, const struct job_record *current);
