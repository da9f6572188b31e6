#include "api/hold/timing.h"

#include "api/call/ticks.h"
#include "core/lease.h"

#define US_PER_MS INT64_C(1000)

/*
 * Renewal times are rounded to a multiple of a batch interval, so that many renewals reach the store
 * together. The batch interval is one thirtieth of the term, but at most that of the agent's ticks.
 */
#define BATCH_MAX_US (TICKS_INTERVAL_MS * US_PER_MS)

static int64_t term_fraction_us(const struct hold_timing *hold, int64_t divisor)
{
    return hold->term_ms * US_PER_MS / divisor;
}

static int64_t batch_interval_us(const struct hold_timing *hold)
{
    return term_fraction_us(hold, 30) < BATCH_MAX_US ? term_fraction_us(hold, 30) : BATCH_MAX_US;
}

static struct mono round_down(const struct hold_timing *hold, int64_t at_us)
{
    return (struct mono){at_us - (at_us - hold->tick_phase_ms * US_PER_MS) % batch_interval_us(hold)};
}

bool hold_is_silent(const struct hold_timing *hold, struct mono now)
{
    return hold->is_monitored && !mono_before(now, mono_add_ms(hold->last_activity, hold->term_ms));
}

/*
 * Schedules the next renewal. The time is rounded down to a multiple of the batch interval.
 *
 * During a drain, the final renewal is sent about one term before the drain ends, so that the lease expires
 * at the end of the drain. A successor can take the lease sooner. The final renewal also makes the lease last
 * longer than any earlier renewal that the client sent through another agent.
 */
static void schedule_renewal(struct hold_timing *hold)
{
    /*
     * Without heartbeats, or during a drain, renew after a third of the term. Otherwise hold_heartbeat()
     * normally triggers the renewal, so schedule only a fallback at half the term.
     */
    bool follows_heartbeats = hold->has_heartbeats && hold->drain_deadline.us == MONO_NEVER.us;
    int64_t at = hold->start.us + term_fraction_us(hold, follows_heartbeats ? 2 : 3);
    hold->renew_at = round_down(hold, at);
    if (hold->drain_deadline.us != MONO_NEVER.us) {
        int64_t valid_us = mono_sub(lease_valid_until(hold->start, hold->term_ms), hold->start);
        struct mono last =
            mono_add_us(hold->has_heartbeats ? hold->drain_deadline : hold->stopped_at, -valid_us);
        hold->renew_at = mono_before(hold->start, last) ? mono_min(hold->renew_at, last) : MONO_NEVER;
    }
}

void hold_init(struct hold_timing *hold, int32_t term_ms, bool has_heartbeats, struct mono now)
{
    *hold = (struct hold_timing){.term_ms = term_ms,
                                 .has_heartbeats = has_heartbeats,
                                 .is_monitored = has_heartbeats,
                                 .last_activity = now,
                                 .drain_deadline = MONO_NEVER};
}

void hold_note_activity(struct hold_timing *hold, struct mono now)
{
    hold->is_monitored = true;
    hold->last_activity = now;
}

bool hold_heartbeat(struct hold_timing *hold, struct mono now)
{
    int64_t age_at_next_us = mono_sub(now, hold->start) + mono_sub(now, hold->last_activity);
    hold_note_activity(hold, now);
    if (hold->token == 0 || hold->drain_deadline.us != MONO_NEVER.us ||
        age_at_next_us <= 2 * term_fraction_us(hold, 5)) {
        return false;
    }
    int64_t at = now.us + batch_interval_us(hold) - 1;
    hold->renew_at = mono_min(hold->renew_at, round_down(hold, at));
    return true;
}

void hold_elected(struct hold_timing *hold, uint64_t token, struct mono start)
{
    hold->token = token;
    if (!hold->has_heartbeats) {
        hold->last_activity = start;
    }
    hold_renewed(hold, start);
}

void hold_renewed(struct hold_timing *hold, struct mono start)
{
    hold->start = start;
    hold->is_renewing = false;
    schedule_renewal(hold);
}

void hold_failed(struct hold_timing *hold, struct mono now)
{
    hold->is_renewing = false;
    hold->renew_at =
        mono_min(mono_add_us(now, term_fraction_us(hold, 10)), mono_add_ms(now, LEASE_RETRY_MAX_MS));
}

void hold_lost(struct hold_timing *hold)
{
    hold->token = 0;
    hold->is_renewing = false;
    hold->drain_deadline = MONO_NEVER;
}

struct mono hold_begin_drain(struct hold_timing *hold, struct mono deadline, struct mono now)
{
    hold->drain_deadline = deadline;
    hold->stopped_at =
        mono_max(deadline, mono_add_ms(hold->has_heartbeats ? hold->start : now, hold->term_ms));
    schedule_renewal(hold);
    return hold->stopped_at;
}

bool hold_is_expired(const struct hold_timing *hold, struct mono now)
{
    return !mono_before(now, lease_valid_until(hold->start, hold->term_ms));
}

enum hold_due hold_due(struct hold_timing *hold, struct mono now)
{
    bool silent = hold_is_silent(hold, now);
    if (hold->token == 0) {
        return silent && hold->has_heartbeats ? HOLD_SILENT : HOLD_NOTHING;
    }
    if (hold_is_expired(hold, now)) {
        return HOLD_LOSE;
    }
    if (hold->is_renewing || silent || mono_before(now, hold->renew_at)) {
        return HOLD_NOTHING;
    }
    hold->is_renewing = true;
    return HOLD_RENEW;
}

struct mono hold_next_due(const struct hold_timing *hold)
{
    struct mono silent = hold->has_heartbeats || (hold->is_monitored && hold->token != 0)
                             ? mono_add_ms(hold->last_activity, hold->term_ms)
                             : MONO_NEVER;
    if (hold->token == 0) {
        return silent;
    }
    struct mono expires = lease_valid_until(hold->start, hold->term_ms);
    bool renews = !hold->is_renewing && mono_before(hold->renew_at, silent);
    return renews ? mono_min(hold->renew_at, expires) : expires;
}

int64_t hold_left_ms(const struct hold_timing *hold, struct mono now)
{
    struct mono from = hold->has_heartbeats ? hold->last_activity : now;
    int64_t left_us = mono_sub(mono_min(mono_add_ms(hold->start, hold->term_ms), hold->drain_deadline), from);
    left_us -= lease_drift_us((left_us + US_PER_MS - 1) / US_PER_MS);
    return left_us > 0 ? left_us / US_PER_MS : 0;
}
