/*
 * Logs each leader change with the caller that caused it. The agent owns one instance.
 *
 * The store reports a change and completes the request that caused it in either order, and possibly on
 * different threads. A log line is therefore held back for half a second, and then matched with its caller.
 * Changes made through other agents are logged without a caller.
 */
#pragma once

#include "core/request.h"
#include "net/loop.h"

struct api_call;
struct change_log;

/* The log lines are written on the thread of `loop`. */
struct change_log *change_log_new(struct loop *loop);
/* Writes the remaining lines. Later changes are not logged. Call it on the loop's thread. */
void change_log_close(struct change_log *log);
/* Call it after the loop is freed. `log` may be NULL. */
void change_log_free(struct change_log *log);

/* Queues a log line for a leader change. Thread-safe. */
void change_log_event(struct change_log *log, const struct election_event *event, struct mono now);

/*
 * Records that this call's campaign, handover or resignation changed the leader. Call it on the call's worker
 * thread.
 */
void change_log_cause(struct change_log *log, const struct api_call *call,
                      const struct election_request *request);
