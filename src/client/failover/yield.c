/*
 * When a node lets other nodes go first: while its work keeps failing, after its process has started, and when
 * a preferred follower can fill a vacancy.
 */
#include <string.h>

#include "client/failover/internal.h"
#include "core/names.h"

/* The same two limits as in the other libraries ("Failing work" in clients/DESIGN.md). */
#define YIELD_MIN_TERMS 10
#define YIELD_MAX_TERMS 100
/* Caps the time to recover. The other libraries instead ignore the duration of a longer failed call. */
#define RECOVERY_MAX_MS INT64_C(300000)

static int64_t shorter(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t longer(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* --- failing work --- */

int32_t failover_priority(const struct failover *f, struct mono now)
{
    bool demoted = sm_now(&f->state) != ELECTION_LEADING && mono_before(now, f->demoted_until);
    return demoted ? PRIORITY_MAX : f->settings.priority;
}

/* Forgets earlier failures once the current leadership has lasted long enough. */
void failover_check_recovery(struct failover *f, struct mono now)
{
    if (f->is_failing && !mono_before(now, mono_add_ms(f->elected_at, f->recovery_ms))) {
        f->is_failing = false;
        f->demoted_until = now;
    }
}

/* Records that the leader's on_start has failed. From the second consecutive failure, the node yields. */
void failover_count_failure(struct failover *f, struct mono now)
{
    int64_t term_ms = f->settings.ttl_ms;
    if (f->has_own_backoff) {
        return;
    }
    failover_check_recovery(f, now);
    if (f->is_failing) {
        int64_t ms = longer(mono_sub(now, f->failing_since) / 1000, YIELD_MIN_TERMS * term_ms);
        f->demoted_until = mono_add_ms(now, shorter(ms, YIELD_MAX_TERMS * term_ms));
    } else {
        f->is_failing = true;
        f->failing_since = now;
        f->recovery_ms = term_ms;
    }
    /* Work that fails with a timeout must not appear to recover during each attempt. */
    int64_t ran_ms = mono_sub(now, f->elected_at) / 1000;
    f->recovery_ms = longer(f->recovery_ms, shorter(2 * ran_ms, RECOVERY_MAX_MS));
}

/* --- a new process --- */

/*
 * The leader knows nodes only by name, so it would count a crashed process's time toward the fail-back delay
 * of its replacement. A new process therefore preempts no leader until its predecessor's last heartbeat has
 * timed out, or until it has waited for the whole delay itself. This works with leaders of every release.
 */
struct mono failover_quiet_until(const struct failover *f, int64_t delay_ms)
{
    int64_t gap_ms = failover_heartbeat_timeout_us(f) / 1000 + f->settings.tick_ms;
    bool preempts = f->settings.strategy == ELECTION_PRIORITY;
    return mono_add_ms(f->started_at, preempts ? shorter(delay_ms, gap_ms) : 0);
}

bool failover_is_advertised(const struct failover *f, struct mono now)
{
    /* The election's option is unknown until the store has responded to a campaign. */
    int64_t delay_ms =
        f->has_campaigned ? longer(f->settings.fail_back_delay_ms, f->options.fail_back_delay_ms) : INT64_MAX;
    return failover_is_candidate(f, now) &&
           (sm_now(&f->state) == ELECTION_LEADING || !mono_before(now, failover_quiet_until(f, delay_ms)));
}

/* --- vacancies --- */

/* The fail-back delay protects only a leader, so it does not apply here. */
static bool has_preferred_follower(const struct failover *f, struct mono now)
{
    for (size_t i = 0; f->settings.strategy == ELECTION_PRIORITY && i < f->n_nodes; i++) {
        const struct failover_node *node = &f->nodes[i];
        if (node->priority < failover_priority(f, now) && !failover_is_self(f, node->name) &&
            strcmp(node->name, f->leader) != 0) {
            return true;
        }
    }
    return false;
}

/* The time by which a working follower has filled a vacancy that exists now. A tick has 20% jitter. */
static struct mono deferral_end(const struct failover *f, struct mono now)
{
    return mono_add_ms(now, f->settings.tick_ms * 3 / 2 + f->options.lock_delay_ms);
}

/* Applies the store's report. A lease that exists now can end at any time before the next tick. */
void failover_update_deferral(struct failover *f, bool has_leader, struct mono now)
{
    struct mono end = deferral_end(f, now);
    f->defer_until = has_leader ? mono_add_ms(end, f->settings.tick_ms) : mono_min(f->defer_until, end);
    /* The preferred follower may have left too, so campaign as soon as the deferral ends. */
    if (mono_before(now, f->defer_until) && has_preferred_follower(f, now)) {
        f->tick_at = mono_min(f->tick_at, f->defer_until);
    }
}

/*
 * Returns true if the node must poll with a read, because a campaign could take a vacancy from a preferred
 * follower. That follower may be unable to win, so the deferral ends unless reads keep finding a leader.
 */
bool failover_defer_campaign(struct failover *f, struct mono now)
{
    /* An agent ranks the campaigns that wait there. The first campaign fetches the election's options. */
    bool must_campaign = f->leader[0] != '\0' && (f->settings.long_poll || !f->has_campaigned);
    if (must_campaign || !has_preferred_follower(f, now)) {
        return false;
    }
    if (f->defer_until.us == 0) {
        f->defer_until = deferral_end(f, now);
    }
    return mono_before(now, f->defer_until);
}
