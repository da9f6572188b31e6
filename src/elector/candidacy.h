/*
 * A candidacy at an election agent: what to ask it next, until when we lead, and who else does. Deciding code.
 *
 *               ┌──────────── lost, or the agent cannot tell ─┐
 *               ▼                                             │
 *     ┌──► STANDING ──elected──► HOLDING ──(extends)──► another leads: STANDING
 *     │      │                     │
 *     │      └──no answer──┐       └── sick, or stopped
 *     │                    ▼                │
 *     └──it is over── LEAVING (resigns) ◄───┘
 *
 * Each tenure has a name of its own: the pod's, a dot, and 16 hex digits. What has been resigned, or was perhaps granted to
 * somebody who did not hear of it, is never taken for the next one: neither in this life of the process nor in another.
 * Pages show the name without its end, so that an application finds its own.
 *
 * We lead until what the agent granted is over, counted from before we asked. A grant that comes after a long wait may be
 * over by then: it is extended before we lead.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/sm.h"
#include "base/str.h"

#define CANDIDACY_NAME_BYTES 254 /* an agent's limit, and a terminator */
#define CANDIDACY_ENDING     17  /* ".0123456789abcdef" */

#define CANDIDACY_WAIT_US INT64_C(10000000)

enum candidacy_state {
    CANDIDACY_CAMPAIGNING,
    CANDIDACY_HOLDING,
    CANDIDACY_RESIGNING,
    CANDIDACY_STOPPED,
    CANDIDACY_STATES
};
extern const struct sm_state candidacy_states[CANDIDACY_STATES];

enum candidacy_action { CANDIDACY_NOTHING, CANDIDACY_CAMPAIGN, CANDIDACY_RENEW, CANDIDACY_RESIGN };

enum candidacy_outcome {
    CANDIDACY_DONE,    /* elected, extended, resigned */
    CANDIDACY_LOST,    /* another leads; of an extension or resignation: the tenure is over */
    CANDIDACY_FAILED,  /* nothing was decided */
    CANDIDACY_UNKNOWN, /* perhaps it was done */
};

struct candidacy_result {
    enum candidacy_outcome outcome;
    struct str leader; /* of a campaign: who leads; empty: nobody is known to */
    uint64_t token;
    int64_t granted_us; /* DONE: for how long it was granted */
};

struct candidacy {
    char pod[CANDIDACY_NAME_BYTES];  /* as the application knows itself */
    char name[CANDIDACY_NAME_BYTES]; /* as the agent knows us */
    int64_t term_us;
    struct sm state;
    struct rng rng;

    uint64_t token; /* 0: of a tenure that we know nothing of */
    struct mono valid_until;
    struct mono renew_at;
    struct mono resign_deadline; /* LEAVING: whatever we hear */
    bool has_led;                /* in this tenure */

    enum candidacy_action pending;
    struct mono sent;
    struct mono retry_at;
    unsigned failures; /* in a row */
    bool unhealthy;
    bool stopped;

    /* --- what is heard of others --- */
    char observed_leader[CANDIDACY_NAME_BYTES]; /* empty: nobody leads */
    uint64_t observed_token;
    uint64_t ended_token;           /* the greatest token of a tenure that is over */
    struct mono vacant_from;        /* shown then, so that a quick succession is one change */
    struct mono disconnected_since; /* nothing has been heard since; MONO_NEVER: we hear */

    /* --- what is shown --- */
    char leader[CANDIDACY_NAME_BYTES];
    bool leads;
    bool known;  /* there has been a leader */
    bool unsure; /* nobody can tell now */
    uint64_t changes;
    uint64_t won;
    uint64_t lost;
};

/* `pod` has at most CANDIDACY_NAME_BYTES - CANDIDACY_ENDING - 1 bytes; copied. */
void candidacy_init(struct candidacy *c, const char *pod, int64_t term_us, uint64_t seed);

/* --- news --- */

void candidacy_set_health(struct candidacy *c, bool healthy, struct mono now);
void candidacy_stop(struct candidacy *c, struct mono now);
/* The present state, as a stream of events begins with it. */
void candidacy_observe_state(struct candidacy *c, struct str leader, uint64_t token, struct mono now);
/* Changes. */
void candidacy_observe_elected(struct candidacy *c, struct str leader, uint64_t token, struct mono now);
void candidacy_observe_ended(struct candidacy *c, uint64_t token, struct mono now);
/* The stream of events broke. */
void candidacy_observe_disconnect(struct candidacy *c, struct mono now);
/* Time has passed. Call it before anything is shown. */
void candidacy_tick(struct candidacy *c, struct mono now);

/* --- acts --- */

/* What to ask now. Anything but CANDIDACY_NOTHING is answered before there is another. */
enum candidacy_action candidacy_next_action(struct candidacy *c, struct mono now);
void candidacy_complete(struct candidacy *c, const struct candidacy_result *result, struct mono now);
/* What is under way should not go on, since we lead no more or want to: call it off, and answer CANDIDACY_UNKNOWN. */
bool candidacy_should_cancel(const struct candidacy *c);

/* For so long a campaign waits at the agent. Then it asks again, perhaps another one: this one may hang. */
static inline int64_t candidacy_campaign_wait_us(const struct candidacy *c)
{
    return c->term_us < CANDIDACY_WAIT_US ? c->term_us : CANDIDACY_WAIT_US;
}

/* When candidacy_next_action() should be called again, if nothing happens before. */
struct mono candidacy_next_wakeup(const struct candidacy *c, struct mono now);

static inline bool candidacy_is_finished(const struct candidacy *c)
{
    return sm_now(&c->state) == CANDIDACY_STOPPED;
}
