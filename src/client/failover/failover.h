/*
 * How one node takes part in the election of its project: when it stands, renews, steps down, hands over, and when the
 * program's callbacks run. Deciding code: times, chance and answers come in, wants go out; at most one question to the
 * store is under way. One thread at a time.
 *
 * What is safe rests on four rules, each asserted where it is kept:
 *   F1  A leadership is told (hooks.lead) only up to the start of the last proven renewal + lease_ttl - drift.
 *   F2  start and stop alternate, and a stop carries the token of its start.
 *   F3  A lease is given away (resigned, handed over) only after on_start has returned and on_stop has, or has had its
 *       time.
 *   F4  A node leads only under a lease that its own request created, because another process may have the same name. It
 *       claims a lease that was handed to its name with a compare-and-set, which only one such process can win.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/sm.h"
#include "core/peer_message.h"
#include "election.h"

#define FAILOVER_STOP_MS 1000 /* on_stop's time */

/*
 *                     ┌────────────lost────────────┐
 *                     ▼                            │
 *   FOLLOWING ──tick──► STANDING ──elected──► LEADING ──lost, drift, step down, hand over──► STOPPING
 *     ▲   ▲               │                                                               │    │
 *     │   └───────────────┘ not elected            ┌──────────callbacks over, still ours──┘    │ not ours
 *     │                                            ▼                                           │
 *     └─────────────────────────────────────── GIVING                                          │
 *     ▲                                                                                        │
 *     └────────────────────────────────────────────────────────────────────────────────────────┘
 *   OVER follows FOLLOWING, STANDING, STOPPING and GIVING once it was closed.
 */
extern const struct sm_state failover_states[ELECTION_OVER + 1];

enum failover_op {
    FAILOVER_NONE,
    FAILOVER_READ,
    FAILOVER_CAMPAIGN,
    FAILOVER_RENEW,
    FAILOVER_RESIGN,
    FAILOVER_HAND_OVER,
    FAILOVER_CONFIRM, /* the renewal that gives a lease won after a long wait a usable deadline */
    FAILOVER_CLAIM    /* a handover to this node, conditional on the offered token */
};

/* What the store is asked. `start` and the texts are valid until the answer. */
struct failover_request {
    enum failover_op op;
    struct mono start;
    struct mono deadline;
    uint64_t token;               /* extend, resign, hand over: of our tenure */
    uint64_t past;                /* campaign */
    const char *successor;        /* hand over: to whom */
    struct lease_version version; /* claim */
    int32_t priority;
    bool exclusive;    /* campaign: never adopt an existing lease */
    int64_t wait_ms;   /* campaign: long poll */
    int64_t waited_ms; /* campaign: duration of the candidacy so far */
};

enum failover_outcome {
    FAILOVER_OK,   /* campaign: elected; read: there is a leader; others: done */
    FAILOVER_LOST, /* campaign, extend, hand over: another holds it, `leader`; read, extend, resign: nobody */
    FAILOVER_UNKNOWN /* the store could not decide */
};

struct failover_response {
    enum failover_outcome outcome;
    const char *leader; /* campaign, read, extend: who leads; empty: nobody. Valid during the call */
    uint64_t token;     /* of the leader; 0: not known */
    bool held;          /* extend, lost: by another tenure, also if `leader` is not known */
    struct mono
        until;    /* campaign, extend: granted until then, if that is sooner than the lease says; 0: not */
    bool adopted; /* campaign: the lease already existed under this name */
    const char *successor; /* extend: a waiting candidate with a better priority; NULL or empty: none */
    struct election_options options; /* of the election, if reported */
};

/* Called inside the functions below; must not call back. */
struct failover_hooks {
    /* This node leads until then under that token; {0}, 0: not any more. */
    void (*set_deadline)(void *arg, struct mono until, uint64_t token);
    void (*start)(void *arg,
                  uint64_t token);           /* on_start begins; failover_on_start_returned() tells its end */
    void (*end)(void *arg, uint64_t token);  /* its context is over */
    void (*stop)(void *arg, uint64_t token); /* on_stop begins; failover_on_stop_returned() tells its end */
    void (*change)(void *arg, const char *leader, const char *previous, uint64_t token);
    void (*record)(void *arg, enum election_act act, const char *node, uint64_t token, const char *reason);
    void *arg;
};

struct failover_settings {
    const char *node_id; /* outlives it, as a text of at most 253 bytes */
    int32_t priority;
    enum election_strategy strategy;
    int64_t ttl_ms;
    int64_t max_drift_ms;
    int64_t tick_ms;
    int64_t fail_back_delay_ms;
    int64_t min_tenure_ms;
    int64_t close_timeout_ms;
    bool long_poll; /* campaigns wait at an agent */
    uint64_t seed;
    struct failover_hooks hooks;
};

/* A node that is alive. */
struct failover_node {
    char name[ELECTION_NAME_BYTES];
    int32_t priority;
    struct mono alive_since; /* alive without a break, as seen here */
    struct mono seen_at;
    struct wall seen_wall;
};

// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): one per instance, and grouped by topic
struct failover {
    struct failover_settings settings;
    struct sm state;
    struct rng rng;

    struct mono tick_at;
    struct mono pause_until; /* does not stand before */
    unsigned deferred_ticks; /* ticks left to a better node */
    bool is_heartbeat_due;

    enum failover_op pending_op; /* under way */
    struct mono sent_at;         /* when */
    bool is_request_due;         /* tell the store now, not at the next tick */

    uint64_t token;            /* of our tenure, until it was given or lost; 0: none */
    uint64_t past;             /* the highest that was given up */
    bool is_safe_to_campaign;  /* no tenure of a former life has this node's name any more: it may stand */
    bool is_held_by_same_name; /* a lease with this node's name belongs to another process */
    bool has_unique_name;      /* no other process has this node's name, so F4 does not apply */
    bool is_campaign_in_doubt; /* the outcome of the last campaign is unknown */
    bool has_campaigned;       /* the store has decided at least one campaign */
    int64_t wait_ms;           /* of the last campaign */
    bool has_lost_campaign;    /* that campaign was lost, so the next one can wait long */
    uint64_t offered_token;    /* token of a lease to claim; 0: none */
    struct lease_version offered_version;
    struct mono candidate_since;
    struct mono reserved_until; /* a handover to another node is in progress */
    struct mono demoted_until;  /* campaigns with the worst priority until then */
    struct mono challenged_at;  /* since then every renewal has named a successor; 0: the last one did not */
    struct election_options options;
    struct mono elected_at;
    struct mono renewed_at; /* the start of the last proven renewal */
    struct wall renewed_wall;

    uint64_t callback_token; /* the token of the start that has no finished stop; 0: none */
    bool is_in_on_start;     /* on_start runs */
    bool is_in_on_stop;      /* on_stop runs */
    bool holds_lease;        /* STOPPING: the lease is still ours */
    bool must_resign;        /* STOPPING: resign even if the lease seems lost */
    struct mono renew_until; /* STOPPING: renewed until then */
    struct mono on_stop_deadline;
    struct mono close_deadline; /* closing: on_start is not waited for any longer */
    bool is_handing_over;
    struct mono successor_valid_until; /* the heir counts as a candidate until then */
    bool has_abandoned_callback;       /* closed while a callback runs */
    bool is_closing;
    char successor[ELECTION_NAME_BYTES];

    char leader[ELECTION_NAME_BYTES]; /* as known; empty: nobody */
    uint64_t leader_token;
    char former_leader
        [ELECTION_NAME_BYTES]; /* led, and left or died: what it said of itself until then does not count */
    struct mono former_leader_at;

    struct failover_node nodes[ELECTION_NODES_MAX]; /* the others and this one */
    size_t n_nodes;
};

void failover_init(struct failover *f, const struct failover_settings *settings, struct mono now);

/* --- news --- */

void failover_tick(struct failover *f, struct mono now);
void failover_on_response(struct failover *f, const struct failover_response *response, struct mono now,
                          struct wall wall);
void failover_on_start_returned(struct failover *f, int result, struct mono now); /* on_start returned */
void failover_on_stop_returned(struct failover *f, struct mono now);              /* on_stop returned */
/* The election changed hands, somebody said: the truth is asked for now. */
void failover_poll_soon(struct failover *f, struct mono now);
/* An event reported a new leader. During a long poll there is no other way to learn of it. */
void failover_on_leader_event(struct failover *f, const char *leader, uint64_t token, struct mono now);
void failover_step_down(struct failover *f, struct mono now);
/* The same, and `successor` leads next. */
void failover_hand_over(struct failover *f, const char *successor, struct mono now);
/* A message about this election from another process on the store. */
void failover_on_message(struct failover *f, const struct peer_message *message, struct mono now);
void failover_close(struct failover *f, struct mono now);
/* What hooks.lead prolonged was over already: somebody was told so. */
void failover_on_late_renewal(struct failover *f, struct mono now);

/* --- nodes --- */

/* A server tells that a node was alive so long ago. */
void failover_on_heartbeat(struct failover *f, const char *name, int32_t priority, int64_t age_us,
                           struct mono now, struct wall wall);
/* How long a silent node counts as alive. Less than lease_ttl: a leader that died is not alive any more when the next
 * one is elected. */
int64_t failover_heartbeat_timeout_us(const struct failover *f);
/* Whether this node may be elected or leads: only then it says that it lives. */
bool failover_is_candidate(const struct failover *f, struct mono now);

/* The priority to advertise, which is the worst one while the node is demoted. */
int32_t failover_priority(const struct failover *f, struct mono now);
/* How long the node has been a candidate without interruption. */
int32_t failover_waited_ms(const struct failover *f, struct mono now);

/* --- wants --- */

/* What to ask the store now; anything but FAILOVER_NONE is answered by failover_on_response() before there is another. */
struct failover_request failover_next_request(struct failover *f, struct mono now);

/* Once a tick: whether to tell that this node lives, and to hear who else does. */
bool failover_take_heartbeat(struct failover *f);

/* When failover_tick() and failover_next_request() should be called again, if nothing happens before. */
struct mono failover_next_wakeup(const struct failover *f);

static inline enum election_state failover_state(const struct failover *f)
{
    return (enum election_state)sm_now(&f->state);
}
