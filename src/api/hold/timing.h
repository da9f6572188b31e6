/*
 * The timing of a Hold stream: when the agent renews the client's lease, which deadline it reports, and when
 * the lease is lost. Pure logic; the session owns the struct, calls these functions on its thread and carries
 * out the results.
 *
 *     campaigning ──elected──► leading ──► lost: replaced, not renewed in time, or the client was silent
 *          ▲                                 │
 *          └─────────────────────────────────┘
 *
 * A gRPC client sends heartbeats. It measures its lease deadline on its own clock from the time it sent the
 * last one, so it stops in time regardless of network delays. An HTTP client sends none, and counts as alive
 * while its connection is open.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

struct hold_timing {
    int32_t term_ms;
    bool has_heartbeats;
    bool is_monitored; /* If true, renewals stop once the client has been inactive for a term. */
    bool is_renewing;
    struct mono last_activity; /* When the client's last heartbeat or renewal was received. */
    uint64_t token;            /* The lease's fencing token, or 0 while campaigning. */
    struct mono start;         /* When the request for the last grant or renewal was submitted. */
    struct mono renew_at;
    /* When the client must have stopped, or MONO_NEVER if no drain is in progress. */
    struct mono drain_deadline;
    struct mono stopped_at; /* While draining, the time by which the client has certainly stopped. */
};

enum hold_due {
    HOLD_NOTHING,
    HOLD_RENEW,  /* Renew the lease, then call hold_renewed() or hold_failed(). */
    HOLD_LOSE,   /* The lease deadline has passed. */
    HOLD_SILENT, /* The candidate has sent no heartbeat for a term, and must not be elected. */
};

void hold_init(struct hold_timing *hold, int32_t term_ms, bool has_heartbeats, struct mono now);

/* Records activity of the client. From now on, a term without activity stops the renewals. */
void hold_note_activity(struct hold_timing *hold, struct mono now);
/*
 * Records a heartbeat. Schedules a renewal and returns true if waiting for the next heartbeat would leave the
 * lease unrenewed for more than two fifths of the term. The caller should then delay its reply to the
 * heartbeat until the renewal completes.
 */
bool hold_heartbeat(struct hold_timing *hold, struct mono now);
bool hold_is_silent(const struct hold_timing *hold, struct mono now);

/* Records a grant or a resumed lease. `start` is when the request was submitted to the store. */
void hold_elected(struct hold_timing *hold, uint64_t token, struct mono start);
void hold_renewed(struct hold_timing *hold, struct mono start);
/* Records a failed renewal, and schedules a retry. */
void hold_failed(struct hold_timing *hold, struct mono now);
void hold_lost(struct hold_timing *hold);

/*
 * Begins a drain: the client is asked to stop by `deadline`, and is given no later lease deadline. Returns
 * the time by which the client has certainly stopped even if it misses the `drain` event: the later of
 * `deadline` and the end of its current term. An HTTP client may just have sent its own renewal, so its term
 * is counted from `now`.
 *
 * Renewals keep the stored lease valid until `deadline` for a gRPC client, and until the returned time for an
 * HTTP client.
 */
struct mono hold_begin_drain(struct hold_timing *hold, struct mono deadline, struct mono now);

/* Returns whether the lease deadline has passed. */
bool hold_is_expired(const struct hold_timing *hold, struct mono now);

/* Returns the action that is due now. HOLD_RENEW also marks a renewal as in flight. */
enum hold_due hold_due(struct hold_timing *hold, struct mono now);
/* Returns when to call hold_due() again, or MONO_NEVER if only a new input can make an action due. */
struct mono hold_next_due(const struct hold_timing *hold);

/*
 * Returns how long the client may consider itself the leader, in milliseconds. This is measured from its last
 * heartbeat, or from `now` if it sends none.
 */
int64_t hold_left_ms(const struct hold_timing *hold, struct mono now);
