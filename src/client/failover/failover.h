/*
 * The state machine of one libelection node. It decides when the node campaigns, renews, steps down and hands
 * over, and when the program's callbacks run.
 *
 * This module does no I/O. The caller (engine.c) passes in the time, responses and events, and fetches the
 * next request to send. At most one request is in flight. The caller owns struct failover and serializes all
 * calls.
 *
 * A handover has three steps:
 *   1. The leader signals on_start to return, and keeps renewing the lease while it waits.
 *   2. The leader transfers the lease to the successor's name.
 *   3. If no agent is used, the old leader publishes the new fencing token (peers.c). The successor then
 *      claims the lease with a compare-and-set.
 *
 * A follower does not campaign while something of its own may be left behind: a lease whose resignation
 * failed, or a campaign that it abandoned at an agent. It repeats FAILOVER_RELEASE first.
 *
 * Safety depends on four invariants, which are marked where the code maintains them:
 *   F1  hooks.set_deadline never receives a deadline later than T + lease_ttl_ms - D. T is the send time
 *       of the last successful renewal, and D is the allowance for clock drift.
 *   F2  on_start and on_stop alternate, and on_stop receives the token of the preceding on_start.
 *   F3  The node resigns or hands over only after on_start has returned, and on_stop has returned or
 *       timed out.
 *   F4  The node leads only under a lease that its own request created. A matching name is not enough,
 *       because another process may have the same name. After a handover, the successor must therefore
 *       claim the lease with a compare-and-set, which succeeds for only one process.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/sm.h"
#include "core/peer_message.h"
#include "election.h"

#define FAILOVER_STOP_MS 1000 /* how long the node waits for on_stop to return */

/*
 * The states (enum election_state) and their transitions:
 *
 *   FOLLOWING -> STANDING   a campaign or claim is sent
 *   STANDING  -> FOLLOWING  the campaign is lost or fails
 *   STANDING  -> LEADING    the lease is granted; on_start begins
 *   STANDING  -> GIVING     the lease is granted too late to use, or while closing
 *   LEADING   -> STOPPING   the lease is lost, renewals fail, or the node steps down or hands over
 *   STOPPING  -> GIVING     the callbacks have returned, and the node still holds the lease
 *   STOPPING  -> FOLLOWING  the callbacks have returned, and the lease is gone
 *   GIVING    -> FOLLOWING  the resignation or handover has completed
 *
 * After failover_close(), every transition to FOLLOWING leads on to OVER.
 */
extern const struct sm_state failover_states[ELECTION_OVER + 1];

enum failover_op {
    FAILOVER_NONE,
    FAILOVER_READ,
    FAILOVER_CAMPAIGN,
    FAILOVER_RENEW,
    FAILOVER_RESIGN,
    FAILOVER_HAND_OVER,
    /*
     * Renews a newly won lease before the node starts leading. Used after a campaign has waited a long time
     * at the agent, because the lease deadline counts from the campaign's send time.
     */
    FAILOVER_CONFIRM,
    /*
     * Takes possession of a lease that was handed over to this node's name. If several processes have that
     * name, only one claim succeeds (invariant F4).
     */
    FAILOVER_CLAIM,
    /* Repeats a failed resignation, or withdraws an abandoned campaign. Only a follower sends it. */
    FAILOVER_RELEASE
};

/* A request for the caller to send to the store. Its strings remain valid until the response is applied. */
struct failover_request {
    enum failover_op op;
    struct mono start;
    struct mono deadline;
    uint64_t token; /* fencing token of the lease to renew, release or claim */
    /*
     * For a campaign: the highest fencing token that this node has given up. The store must not renew a lease
     * with that token. If that lease still exists, the store must grant a new lease instead.
     */
    uint64_t past;
    const char *successor; /* for a handover: the new leader */
    /*
     * For a claim: the version of the stored lease right after the handover. The claim is a compare-and-set
     * on this version, so it fails if the lease has been modified since.
     */
    struct lease_version version;
    int32_t priority;
    uint64_t campaign_id; /* with an agent: the ID of a campaign, or the ID that a release withdraws */
    int64_t wait_ms;      /* for a campaign: how long the agent may wait for the lease */
    int64_t waited_ms;    /* for a campaign: how long this node has been a candidate */
};

enum failover_outcome {
    FAILOVER_OK, /* the request succeeded; a campaign won, or a read found a leader */
    /* The store responded, but another candidate holds the lease or the lease was not found. */
    FAILOVER_LOST,
    FAILOVER_UNKNOWN /* the store is unavailable; the request may or may not have taken effect */
};

struct failover_response {
    enum failover_outcome outcome;
    /*
     * The current leader, or an empty string if there is none. The string only needs to stay valid during
     * failover_on_response().
     */
    const char *leader;
    uint64_t token; /* the leader's fencing token, or 0 if unknown */
    /*
     * True if a renewal was rejected because another lease exists. The response does not always name that
     * lease's holder, so `leader` can be empty.
     */
    bool held;
    /*
     * The lease deadline that an agent reported for a campaign or renewal, or 0. The node uses it only if it
     * is earlier than the deadline that the node computes from the term.
     */
    struct mono until;
    bool may_be_open;   /* the campaign has failed, but an agent may still grant it */
    bool is_overloaded; /* the agent has rejected the request because of overload */
    bool adopted;       /* the campaign renewed an existing lease with this node's name */
    /*
     * A waiting candidate with a better priority, as reported by an agent in response to a renewal. May be
     * NULL or empty.
     */
    const char *successor;
    struct election_options options; /* the election's options, if the response has them */
};

/*
 * Actions that the state machine triggers. Hooks are called synchronously and must not call any failover
 * function.
 */
struct failover_hooks {
    /*
     * Publishes the lease deadline and token of this node's leadership. Both are 0 when the leadership ends.
     */
    void (*set_deadline)(void *arg, struct mono until, uint64_t token);
    /*
     * Starts the program's on_start callback. When on_start returns, the engine must call
     * failover_on_start_returned().
     */
    void (*start)(void *arg, uint64_t token);
    /* Signals the program to stop its work, by ending the context that was passed to on_start. */
    void (*end)(void *arg, uint64_t token);
    /*
     * Starts the program's on_stop callback. When on_stop returns, the engine must call
     * failover_on_stop_returned().
     */
    void (*stop)(void *arg, uint64_t token);
    void (*change)(void *arg, const char *leader, const char *previous, uint64_t token);
    void (*record)(void *arg, enum election_act act, const char *node, uint64_t token, const char *reason);
    void *arg;
};

struct failover_settings {
    const char *node_id; /* at most 253 bytes; must outlive the state machine */
    int32_t priority;
    enum election_strategy strategy;
    int64_t ttl_ms;
    int64_t max_drift_ms;
    int64_t tick_ms;
    int64_t fail_back_delay_ms;
    int64_t min_tenure_ms;
    int64_t close_timeout_ms;
    bool long_poll; /* true if the node uses an agent, where a campaign can wait for the lease */
    uint64_t seed;
    struct failover_hooks hooks;
};

/* What a follower has to release before its next campaign. */
struct failover_release {
    uint64_t token;       /* fencing token of the lease to resign, or 0 */
    uint64_t campaign_id; /* the campaign to withdraw, or 0 */
    struct mono retry_at;
    struct mono until; /* when to give up, because a term has passed */
};

/* A node whose heartbeats are arriving. */
struct failover_node {
    char name[ELECTION_NAME_BYTES];
    int32_t priority;
    struct mono alive_since; /* start of the current unbroken series of heartbeats */
    struct mono seen_at;
    struct wall seen_wall;
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): grouped by topic; padding is negligible */
struct failover {
    struct failover_settings settings;
    struct sm state;
    struct rng rng;

    struct mono tick_at;
    unsigned overloads;        /* consecutive requests that an overloaded agent has rejected */
    struct mono backoff_until; /* after those, the node neither reads nor campaigns before this time */
    struct mono pause_until;   /* the node does not campaign before this time */
    struct mono defer_until;   /* a vacancy is left to a preferred follower until this time; 0 if unset */
    bool won_after_deferral;   /* no preferred follower took the vacancy that this leadership filled */
    struct mono started_at;
    bool is_heartbeat_due;

    enum failover_op pending_op; /* the request in flight, or FAILOVER_NONE */
    struct mono sent_at;
    bool was_sent_while_closing;
    bool is_request_due; /* true to send the next request now instead of at tick_at */

    uint64_t token; /* The fencing token of this node's lease, or 0 if the node has no lease. */
    /*
     * The highest fencing token that this node has given up or must not use. The node leads only under higher
     * tokens.
     */
    uint64_t past;
    /*
     * True once a read has shown that no other process holds a lease under this node's name. The node must
     * not campaign while this is false. Its campaign could renew the other process's lease, and both
     * processes would then lead (invariant F4).
     */
    bool is_safe_to_campaign;
    bool is_held_by_same_name; /* another process with this node's name holds the lease */
    bool has_unique_name;      /* true if no other process can have this node's name */
    bool is_finite_work;       /* the work ends by itself, so the node keeps leading while its agent exits */
    bool is_campaign_in_doubt; /* the outcome of the last campaign is unknown */
    bool has_campaigned;       /* true once the store has responded to a campaign, whether elected or not */
    int64_t wait_ms;           /* the wait limit that the last campaign sent to the agent */
    uint64_t campaign_id;      /* the ID of the last campaign at an agent */
    struct failover_release release;
    /* True if the last campaign was lost. The next campaign then uses a longer wait_ms. */
    bool has_lost_campaign;
    uint64_t offered_token; /* token of a lease that was handed to this node, or 0 */
    struct lease_version offered_version;
    struct mono candidate_since;
    /* The node does not campaign before this time, because the lease is being handed over to another node. */
    struct mono reserved_until;
    /* Until this time, the node campaigns with the worst priority. */
    struct mono demoted_until;
    bool has_own_backoff; /* only job_demote() sets demoted_until, and on_start's result does not */
    bool is_failing;      /* on_start has failed, and the work has not recovered since */
    struct mono failing_since;
    int64_t recovery_ms; /* while is_failing: how long a leadership must last to count as a recovery */
    /*
     * The time at which a renewal response first reported a waiting candidate with a better priority. Reset
     * to 0 by any renewal response that reports no such candidate.
     */
    struct mono challenged_at;
    struct election_options options;
    struct mono elected_at;
    struct mono renewed_at; /* send time of the last successful campaign or renewal */
    struct wall renewed_wall;

    /* The token passed to on_start, until the matching on_stop has returned. Otherwise 0. */
    uint64_t callback_token;
    bool is_in_on_start;
    bool is_in_on_stop;
    bool holds_lease; /* while STOPPING: the node still holds the lease */
    /*
     * While STOPPING: true if the node must resign even though the agent rejected its renewal. The agent may
     * have rejected the renewal because of a handover, and that handover waits for the resignation.
     */
    bool must_resign;
    struct mono stopped_at;  /* when STOPPING began */
    struct mono renew_until; /* while STOPPING: keep renewing until this time */
    struct mono on_stop_deadline;
    struct mono close_deadline;  /* when a closing node stops waiting for on_start */
    bool is_step_down_requested; /* the node pauses for one term once its work has stopped */
    bool is_handing_over;
    /*
     * The time until which `successor` is assumed to be alive. After it, the node resigns instead of handing
     * over.
     */
    struct mono successor_valid_until;
    bool has_abandoned_callback; /* the node closed while a callback was still running */
    bool is_closing;
    char successor[ELECTION_NAME_BYTES];
    int32_t successor_term_ms; /* the term that an operator's handover has requested, or 0 */

    char leader[ELECTION_NAME_BYTES]; /* the last known leader; empty if there is none */
    uint64_t leader_token;
    /*
     * The last leader that resigned or failed. Heartbeats that it sent before former_leader_at do not count
     * as a sign of life.
     */
    char former_leader[ELECTION_NAME_BYTES];
    struct mono former_leader_at;

    struct failover_node nodes[ELECTION_NODES_MAX]; /* live nodes, including this one */
    size_t n_nodes;
};

void failover_init(struct failover *f, const struct failover_settings *settings, struct mono now);

/* --- inputs: time, responses, events and the program's calls --- */

void failover_tick(struct failover *f, struct mono now);
void failover_on_response(struct failover *f, const struct failover_response *response, struct mono now,
                          struct wall wall);
void failover_on_start_returned(struct failover *f, int result, struct mono now);
void failover_on_stop_returned(struct failover *f, struct mono now);
/* Makes a follower send its next request within a few milliseconds, because the leader may have changed. */
void failover_poll_soon(struct failover *f, struct mono now);
/*
 * Records a new leader that the agent's event stream reported. While a campaign is waiting at the agent, only
 * events reveal leader changes.
 */
void failover_on_leader_event(struct failover *f, const char *leader, uint64_t token, struct mono now);
void failover_step_down(struct failover *f, struct mono now);
/* Like failover_step_down(), but transfers the lease to `successor` instead of resigning. */
void failover_hand_over(struct failover *f, const char *successor, struct mono now);
/* The term with which this node hands over its lease: the operator's, and at least its own. */
int32_t failover_handover_term_ms(const struct failover *f);
/* Applies a handover or preemption message from another process that uses the same store. */
void failover_on_message(struct failover *f, const struct peer_message *message, struct mono now);
void failover_close(struct failover *f, struct mono now);
/*
 * Steps down after a late renewal: one whose successful response arrived after the previous lease deadline.
 * The node cannot keep leading, because the program may already have observed that deadline expire.
 */
void failover_on_late_renewal(struct failover *f, struct mono now);

/* --- live nodes --- */

/* Records a heartbeat of the node `name`. `age_us` is the time since the store received that heartbeat. */
void failover_on_heartbeat(struct failover *f, const char *name, int32_t priority, int64_t age_us,
                           struct mono now, struct wall wall);
/*
 * How long a node counts as alive after its last heartbeat. This is less than the term, so that a crashed
 * leader no longer counts as alive when its successor is elected.
 */
int64_t failover_heartbeat_timeout_us(const struct failover *f);
/* Returns true if this node is the leader or is currently willing to campaign. */
bool failover_is_candidate(const struct failover *f, struct mono now);
/* Returns true if this node's heartbeats list it as a candidate. A new process may have to wait for that. */
bool failover_is_advertised(const struct failover *f, struct mono now);

/*
 * Returns the priority to send in campaigns and heartbeats. After repeated failures or job_demote(), a
 * follower sends the worst priority for a while, so that it does not preempt the leader.
 */
int32_t failover_priority(const struct failover *f, struct mono now);
/* How long the node has been a candidate without interruption. */
int32_t failover_waited_ms(const struct failover *f, struct mono now);

/* --- outputs: requests, heartbeats and the next wakeup --- */

/*
 * Returns the next request to send. The request's `op` is FAILOVER_NONE if there is nothing to send now. Only
 * one request can be in flight, so nothing more is returned until the caller has passed the response to
 * failover_on_response().
 */
struct failover_request failover_next_request(struct failover *f, struct mono now);

/*
 * Returns true if a closing node must not wait for its pending request to an agent. The caller then cancels
 * the request, and passes FAILOVER_UNKNOWN to failover_on_response().
 */
bool failover_should_cancel(const struct failover *f);

/* Returns true if a heartbeat is due, and marks it as sent. A heartbeat is due about every tick_ms. */
bool failover_take_heartbeat(struct failover *f);

/*
 * Returns the time at which the caller must next call failover_tick() and failover_next_request(), even if no
 * response or event has arrived.
 */
struct mono failover_next_wakeup(const struct failover *f);

static inline enum election_state failover_state(const struct failover *f)
{
    return (enum election_state)sm_now(&f->state);
}
