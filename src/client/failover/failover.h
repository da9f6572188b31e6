/*
 * The state machine of one libelection node. It decides when the node campaigns, renews, steps down and hands
 * over, and when the program's callbacks run.
 *
 * This is pure logic. The caller (engine.c) passes in the time, responses and events, and fetches the next
 * request to send. At most one request is in flight. The caller owns struct failover and serializes all
 * calls.
 *
 * A handover has three steps. The leader ends on_start's context and keeps renewing while the work stops. It
 * then transfers the lease to the successor's name. On a direct store, it finally announces the new token
 * (peers.c), and the successor claims the lease with a compare-and-set.
 *
 * Safety depends on four invariants, which are marked where the code maintains them:
 *   F1  The lease deadline given to hooks.set_deadline is at most the send time of the last successful
 *       renewal, plus lease_ttl_ms, minus the allowance for clock drift.
 *   F2  on_start and on_stop alternate, and on_stop receives the token of the preceding on_start.
 *   F3  The node resigns or hands over only after on_start has returned, and on_stop has returned or
 *       timed out.
 *   F4  The node leads only under a lease that its own request created, because another process may have
 *       the same name. It claims a lease that was handed to its name with a compare-and-set, which only
 *       one such process can win.
 */
#pragma once

#include <stdbool.h>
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
    /* renews a lease that was won after a long wait at the agent, to get a fresh deadline */
    FAILOVER_CONFIRM,
    /* claims a lease handed to this node's name; only one process with that name can win (invariant F4) */
    FAILOVER_CLAIM
};

/* A request for the caller to send to the store. Its strings remain valid until the response is applied. */
struct failover_request {
    enum failover_op op;
    struct mono start;
    struct mono deadline;
    uint64_t token; /* fencing token of the lease to renew, release or claim */
    /*
     * For a campaign: the highest fencing token that this node has released. If the store still has that
     * lease, it must grant a new one instead of renewing it.
     */
    uint64_t past;
    const char *successor; /* for a handover: the new leader */
    /*
     * For a claim: identifies the handover's write of the lease. The claim fails if the lease was written
     * again since.
     */
    struct lease_version version;
    int32_t priority;
    bool exclusive;    /* for a campaign: never renew an existing lease with this node's name */
    int64_t wait_ms;   /* for a campaign: how long the agent may wait for the lease */
    int64_t waited_ms; /* for a campaign: how long this node has been a candidate */
};

enum failover_outcome {
    FAILOVER_OK,     /* the request succeeded; a campaign won, or a read found a leader */
    FAILOVER_LOST,   /* another candidate holds the lease, or no lease exists */
    FAILOVER_UNKNOWN /* the store is unavailable; the request may or may not have taken effect */
};

struct failover_response {
    enum failover_outcome outcome;
    /* The current leader, or an empty string if there is none. Valid only during the call. */
    const char *leader;
    uint64_t token; /* the leader's fencing token, or 0 if unknown */
    bool held; /* True if a renewal was rejected because another lease exists. `leader` may still be empty. */
    /*
     * The lease deadline that an agent reported for a campaign or renewal, or 0. The node uses it only if it
     * is earlier than the deadline that the node computes from the term.
     */
    struct mono until;
    bool adopted; /* the campaign renewed an existing lease with this node's name */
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
    /* Starts on_start. The caller reports its return with failover_on_start_returned(). */
    void (*start)(void *arg, uint64_t token);
    /* Ends on_start's context, which tells the program to stop its work. */
    void (*end)(void *arg, uint64_t token);
    /* Starts on_stop. The caller reports its return with failover_on_stop_returned(). */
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
    struct mono pause_until; /* the node does not campaign before this time */
    unsigned deferred_ticks; /* campaigns skipped so that a node with a better priority can win */
    bool is_heartbeat_due;

    enum failover_op pending_op; /* the request in flight, or FAILOVER_NONE */
    struct mono sent_at;
    bool is_request_due; /* true to send the next request now instead of at tick_at */

    uint64_t token; /* The fencing token of this node's lease until it is released or lost, otherwise 0. */
    uint64_t past; /* The highest token that this node has released. It never leads under that token again. */
    /*
     * True once a read has shown that no other process holds a lease under this node's name. An earlier
     * campaign could renew that process's lease, and both would lead (invariant F4).
     */
    bool is_safe_to_campaign;
    bool is_held_by_same_name; /* another process with this node's name holds the lease */
    bool has_unique_name;      /* true if no other process can have this node's name */
    bool is_campaign_in_doubt; /* the outcome of the last campaign is unknown */
    bool has_campaigned;       /* true once any campaign has been won or lost */
    int64_t wait_ms;           /* the wait limit that the last campaign sent to the agent */
    bool has_lost_campaign;    /* true if the last campaign lost; the next then gets a longer wait_ms */
    uint64_t offered_token;    /* token of a lease that was handed to this node, or 0 */
    struct lease_version offered_version;
    struct mono candidate_since;
    /* The node does not campaign before this time, because the lease is being handed over to another node. */
    struct mono reserved_until;
    /* Until this time, the node campaigns with the worst priority. Set by job_demote(). */
    struct mono demoted_until;
    /*
     * When the agent began to report, in every renewal response, that a candidate with a better priority is
     * waiting. 0 if the last response reported none.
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
    /* while STOPPING: an agent rejected a renewal, maybe for a handover that resigning completes */
    bool must_resign;
    struct mono renew_until; /* while STOPPING: keep renewing until this time */
    struct mono on_stop_deadline;
    struct mono close_deadline; /* when a closing node stops waiting for on_start */
    bool is_handing_over;
    /*
     * The time until which `successor` is assumed to be alive. After it, the node resigns instead of handing
     * over.
     */
    struct mono successor_valid_until;
    bool has_abandoned_callback; /* the node closed while a callback was still running */
    bool is_closing;
    char successor[ELECTION_NAME_BYTES];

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
/* Applies a handover or preemption message from another process that uses the same store. */
void failover_on_message(struct failover *f, const struct peer_message *message, struct mono now);
void failover_close(struct failover *f, struct mono now);
/*
 * Steps down because a renewal succeeded only after the previous lease deadline, so the program may already
 * have seen its leadership end.
 */
void failover_on_late_renewal(struct failover *f, struct mono now);

/* --- live nodes --- */

/* Records that the store last received a heartbeat from the node `name`, `age_us` ago. */
void failover_on_heartbeat(struct failover *f, const char *name, int32_t priority, int64_t age_us,
                           struct mono now, struct wall wall);
/*
 * How long a node counts as alive after its last heartbeat. This is less than the term, so that a crashed
 * leader no longer counts as alive when its successor is elected.
 */
int64_t failover_heartbeat_timeout_us(const struct failover *f);
/*
 * Whether this node leads or is ready to be elected. Only then do its heartbeats advertise it as a candidate.
 */
bool failover_is_candidate(const struct failover *f, struct mono now);

/*
 * The priority to send in campaigns and heartbeats. Until demoted_until, a follower sends the worst priority.
 */
int32_t failover_priority(const struct failover *f, struct mono now);
/* How long the node has been a candidate without interruption. */
int32_t failover_waited_ms(const struct failover *f, struct mono now);

/* --- outputs: requests, heartbeats and the next wakeup --- */

/*
 * Returns the request to send now, if any. After a request, returns FAILOVER_NONE until
 * failover_on_response() is called.
 */
struct failover_request failover_next_request(struct failover *f, struct mono now);

/* Returns true if a heartbeat is due, and marks it as sent. A heartbeat is due about every tick_ms. */
bool failover_take_heartbeat(struct failover *f);

/* When to call failover_tick() and failover_next_request() again if no other input arrives first. */
struct mono failover_next_wakeup(const struct failover *f);

static inline enum election_state failover_state(const struct failover *f)
{
    return (enum election_state)sm_now(&f->state);
}
