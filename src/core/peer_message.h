/*
 * The messages that processes on a shared store exchange for preemption and handover. They are needed because
 * the leader and its successor may be connected to different agents. A message can be lost, delayed or
 * duplicated, so safety never depends on one.
 *
 * The functions are pure, and a parsed message points into the caller's text.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "core/request.h"

/* `electctl elect step-down` is a handover with drain to this placeholder, which then resigns. */
#define STEP_DOWN_NAME "electctl/step-down"

enum peer_message_type {
    /*
     * Asks the leader to step down for `candidate`. The candidate has a better priority or is the target of a
     * handover. If the receiving agent has already handed the lease over to `candidate`, it replies with
     * PEER_TAKE_OVER.
     */
    PEER_STEP_DOWN,
    /* Announces the leader's priority. A candidate with a better priority replies with PEER_STEP_DOWN. */
    PEER_LEADER_PRIORITY,
    /*
     * The leader has stopped working. The agent at which `candidate` is waiting should transfer the lease to
     * `candidate`.
     */
    PEER_TAKE_OVER,
    /*
     * The leader has stopped, but `candidate` is not waiting at any agent. The process that requested the
     * handover should transfer the lease itself.
     */
    PEER_TRANSFER,
    /*
     * The leader has reconnected on a new Hold stream. The agent that serves the leader's old stream should
     * close the old stream. The field `priority` carries the number of the new stream.
     */
    PEER_STREAM_MOVED,
    PEER_HANDOVER_DONE, /* The handover to `candidate` has finished, successfully or not. */
    PEER_WAITING,   /* `candidate` is waiting with this priority, but does not ask the leader to step down. */
    PEER_WITHDRAWN, /* `candidate` is no longer waiting. */
    /* The client has withdrawn the campaigns of `candidate` whose ID is in the field `token`. */
    PEER_CAMPAIGN_WITHDRAWN,
};

struct peer_message {
    enum peer_message_type type;
    struct str kind;
    struct str election;
    uint64_t token;       /* The fencing token of the lease that the message is about. */
    struct str candidate; /* Empty for PEER_LEADER_PRIORITY. */
    int32_t priority;     /* For PEER_STREAM_MOVED, this carries the stream's number instead of a priority. */
    bool by_handover;     /* The candidate is the target of a handover, so priorities do not apply. */
    /*
     * For PEER_STEP_DOWN, how long the candidate has been waiting. With `by_handover`, it is the handover's
     * term instead.
     */
    int32_t waited_ms;
    int32_t drain_ms; /* For PEER_STEP_DOWN, how long the leader may take to stop. */
    /*
     * For PEER_TAKE_OVER and PEER_TRANSFER: the latest version of the lease that the sender knows. The
     * handover must fail if the lease has been renewed since this version. A zeroed version disables the
     * check.
     */
    struct lease_version version;
};

/*
 * Appends the message to `out` as one line of text. Leader change events travel on the same channel, so the
 * line starts with a prefix that marks it as a peer message.
 */
void peer_message_format(const struct peer_message *message, struct buf *out);

/* Returns false if `text` is not a valid peer message. The strings in *out point into `text`. */
[[nodiscard]] bool peer_message_parse(struct str text, struct peer_message *out);
