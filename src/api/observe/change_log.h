/*
 * Logs each leader change with the caller that caused it.
 *
 * The store reports a change and completes the request behind it in either order, and possibly on different threads. A line is
 * therefore held back for half a second, and then joined with its caller. Changes that other agents made have no caller here.
 */
#pragma once

#include "core/request.h"
#include "net/loop.h"

struct api_call;
struct change_log;

/* Lines are written on `loop`. */
struct change_log *change_log_new(struct loop *loop);
/* On that loop's thread: writes the remaining lines. Later changes are not logged. */
void change_log_close(struct change_log *log);
/* After the loop is freed. NULL is allowed. */
void change_log_free(struct change_log *log);

/* Any thread. */
void change_log_event(struct change_log *log, const struct election_event *event, struct mono now);

/* On the call's lane: its campaign, handover or resignation has changed the leader. */
void change_log_cause(struct change_log *log, const struct api_call *call,
                      const struct election_request *request);
