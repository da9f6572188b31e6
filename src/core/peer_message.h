/*
 * What agents that share a store tell each other about a tenure, since its leader's stream may be at any of them. Nothing is
 * decided by it: it may be lost, come late, or twice. Deciding code.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "core/request.h"

enum peer_message_type {
    PEER_STEP_DOWN, /* `candidate` stands, or is named by a handover: the leader is to make place if it should. Who has just handed
                * that tenure to the candidate leaves it to it. */
    PEER_LEADER_PRIORITY, /* the leader has this priority: who should lead instead says so */
    PEER_TAKE_OVER,       /* the leader has stopped: where `candidate` stands, it takes the tenure */
    PEER_TRANSFER,        /* it stands nowhere: whoever hands over takes it for the candidate */
    PEER_STREAM_MOVED, /* the leader goes on with another stream, whose number is `priority`: an older one is over */
    PEER_HANDOVER_DONE, /* the handover to `candidate` has come to its end */
    PEER_WAITING,       /* `candidate` waits with this priority, but does not ask the leader to step down */
    PEER_WITHDRAWN,     /* `candidate` no longer waits */
};

struct peer_message {
    enum peer_message_type what;
    struct str kind;
    struct str election;
    uint64_t token;       /* of the leader's tenure */
    struct str candidate; /* empty for PEER_LEADER_PRIORITY */
    int32_t priority;     /* PEER_STREAM_MOVED: of the stream, any */
    bool named;           /* PEER_STEP_DOWN: by a handover, which has no priority */
    int32_t alive_ms;     /* the same: it has stood for so long */
    int32_t drain_ms;     /* the same: how long the leader may take to stop */
    struct lease_version
        version; /* PEER_TAKE_OVER, PEER_TRANSFER: only if nothing was promised since; none: whatever was */
};

/* One line of text that no notice of a change looks like. */
void peer_message_format(const struct peer_message *message, struct buf *out);

/* Slices of `text`. False: that is none. */
bool peer_message_parse(struct str text, struct peer_message *out) EA_MUST_CHECK;
