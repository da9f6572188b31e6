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

enum plea_what {
    PLEA_MOVE, /* `candidate` stands, or is named by a handover: the leader is to make place if it should. Who has just handed
                * that tenure to the candidate leaves it to it. */
    PLEA_WHO,  /* the leader has this priority: who should lead instead says so */
    PLEA_TAKE, /* the leader has stopped: where `candidate` stands, it takes the tenure */
    PLEA_GIVE, /* it stands nowhere: whoever hands over takes it for the candidate */
    PLEA_HERE, /* the leader goes on with another stream, whose number is `priority`: an older one is over */
    PLEA_DONE, /* the handover to `candidate` has come to its end */
    PLEA_WAIT, /* `candidate` waits with this priority, but does not ask the leader to step down */
    PLEA_GONE, /* `candidate` no longer waits */
};

struct plea {
    enum plea_what what;
    struct str kind;
    struct str election;
    uint64_t token;       /* of the leader's tenure */
    struct str candidate; /* empty for PLEA_WHO */
    int32_t priority;     /* PLEA_HERE: of the stream, any */
    bool named;           /* PLEA_MOVE: by a handover, which has no priority */
    int32_t alive_ms;     /* the same: it has stood for so long */
    int32_t drain_ms;     /* the same: how long the leader may take to stop */
    struct tenure_version
        version; /* PLEA_TAKE, PLEA_GIVE: only if nothing was promised since; none: whatever was */
};

/* One line of text that no notice of a change looks like. */
void plea_write(const struct plea *plea, struct buf *out);

/* Slices of `text`. False: that is none. */
bool plea_read(struct str text, struct plea *out) EA_MUST_CHECK;
