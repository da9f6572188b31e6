/*
 * A client that leads by holding a stream: when its tenure is renewed for it, for how long it may believe in it, and when
 * it has lost it. Deciding code: what it says has to be carried out by others.
 *
 *     STANDS ──elected──► LEADS ──► lost: another leads, nobody could renew in time, or the client was silent
 *        ▲                              │
 *        └──────────────────────────────┘
 *
 * A client that sends heartbeats counts its validity from when it sent the last one, on its own clock: whatever was late
 * on the way, it stops in time. One that sends none is there as long as its connection is.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

struct hold_timing {
    int32_t term_ms;
    bool has_heartbeats; /* its client sends heartbeats */
    bool is_monitored;   /* it is renewed only while its client shows signs of life */
    bool is_renewing;
    struct mono last_activity;  /* the last one was received */
    uint64_t token;             /* 0: it stands */
    struct mono start;          /* the present term counts from here */
    struct mono renew_at;       /* when to renew next */
    struct mono drain_deadline; /* it was told to stop by then; MONO_NEVER: it was not */
    struct mono stopped_at;     /* with `drain_deadline`: it has for certain */
};

enum hold_due {
    HOLD_NOTHING,
    HOLD_RENEW,  /* hold_renewed() or hold_failed() follows */
    HOLD_LOSE,   /* its validity is over */
    HOLD_SILENT, /* it stands, and may be no more: it must not be elected */
};

void hold_init(struct hold_timing *hold, int32_t term_ms, bool has_heartbeats, struct mono now);

/* The client showed a sign of life. From now on, a term without one stops the renewals. */
void hold_note_activity(struct hold_timing *hold, struct mono now);
/* The same for a heartbeat. Returns true, and schedules a renewal for the reply to wait for, if the lease would otherwise be
 * more than two fifths used by the next heartbeat. */
bool hold_heartbeat(struct hold_timing *hold, struct mono now);
bool hold_is_silent(const struct hold_timing *hold, struct mono now);

/* The store elected it, or goes on with a tenure of it, asked at `start`. */
void hold_elected(struct hold_timing *hold, uint64_t token, struct mono start);
void hold_renewed(struct hold_timing *hold, struct mono start);
/* The store could not renew now. */
void hold_failed(struct hold_timing *hold, struct mono now);
void hold_lost(struct hold_timing *hold);

/* The client is told to stop by then, and not to believe in more. Returns when it has stopped for certain, even if it does
 * not hear that: what it was told before is over then. (One without heartbeats may have extended by itself until now.) One with
 * heartbeats is renewed until `deadline` and no longer, another one until that moment. */
struct mono hold_begin_drain(struct hold_timing *hold, struct mono deadline, struct mono now);

/* Its validity is over, whether that was noticed or not. */
bool hold_is_expired(const struct hold_timing *hold, struct mono now);

/* What has to be done; a renewal is begun by asking. */
enum hold_due hold_due(struct hold_timing *hold, struct mono now);
struct mono hold_next_due(
    const struct hold_timing *hold); /* when to ask again; MONO_NEVER: not before something happens */

/* For how long the client may believe in its leadership, in ms, counted from its last heartbeat, or from `now` if it
 * sends none. */
int64_t hold_left_ms(const struct hold_timing *hold, struct mono now);
