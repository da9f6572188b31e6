/*
 * Logs each leader change together with the caller that caused it. The agent owns one instance.
 *
 * The change comes from a store event, and the caller comes from the completed request. The event and the
 * completion can arrive in either order and on different threads. Each log line is therefore delayed by half
 * a second, so that both have arrived. Changes made through other agents are logged without a caller.
 */
#pragma once

#include "core/request.h"
#include "net/loop.h"

struct api_call;
struct change_log;

/*
 * The log lines are written on the thread of `loop`. With `only_own`, the changes that own_changes.h selects are
 * logged, whatever the log level.
 */
struct change_log *change_log_new(struct loop *loop, bool only_own);
/*
 * Writes all queued lines and stops logging changes. This function must run on the thread of the log's loop.
 */
void change_log_close(struct change_log *log);
/* The log's loop must already have been freed. `log` can be NULL. */
void change_log_free(struct change_log *log);

/* Queues a log line for a leader change. Thread-safe. */
void change_log_event(struct change_log *log, const struct election_event *event, struct mono now);

/* Reports a completed read or write of a checkpoint, which shows whether the election is a job. Thread-safe. */
void change_log_checkpoint(struct change_log *log, const struct election_request *request);

/*
 * Records `call` as the cause of a leader change. `request` is a successful campaign, handover or
 * resignation. This function must run on the worker thread of `call`.
 */
void change_log_cause(struct change_log *log, const struct api_call *call,
                      const struct election_request *request);
