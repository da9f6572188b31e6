#include "api/hold/timing.h"

#include "core/lease.h"

#define US_PER_MS INT64_C(1000)

/* Renewals wait for others, so that many leave together: for a thirtieth of the term, but no longer than this. */
#define TOGETHER_US (64 * US_PER_MS)

static int64_t part_us(const struct hold *hold, int64_t parts)
{
    return hold->term_ms * US_PER_MS / parts;
}

static int64_t together_us(const struct hold *hold)
{
    return part_us(hold, 30) < TOGETHER_US ? part_us(hold, 30) : TOGETHER_US;
}

bool hold_is_silent(const struct hold *hold, struct mono now)
{
    return hold->watched && !mono_before(now, mono_add_ms(hold->heard, hold->term_ms));
}

/* A third of the term, up to the next moment at which others renew, too. Who is to finish is renewed for as long as that, and no
 * longer: its tenure ends by itself then, if nobody else goes on with it. And a renewal hides what was extended elsewhere before
 * it: that is over then, too. */
static void plan(struct hold *hold)
{
    /* Heartbeats trigger their own renewals; the timer only bridges a late one. */
    bool follows_heartbeats = hold->heartbeats && hold->finish.us == MONO_NEVER.us;
    int64_t at = hold->start.us + part_us(hold, follows_heartbeats ? 2 : 3);
    hold->renew.us = at - at % together_us(hold);
    if (hold->finish.us != MONO_NEVER.us) {
        int64_t valid_us = mono_sub(lease_valid_until(hold->start, hold->term_ms), hold->start);
        struct mono last = mono_add_us(hold->heartbeats ? hold->finish : hold->stopped, -valid_us);
        hold->renew = mono_before(hold->start, last) ? mono_min(hold->renew, last) : MONO_NEVER;
    }
}

void hold_init(struct hold *hold, int32_t term_ms, bool heartbeats, struct mono now)
{
    *hold = (struct hold){.term_ms = term_ms,
                          .heartbeats = heartbeats,
                          .watched = heartbeats,
                          .heard = now,
                          .finish = MONO_NEVER};
}

void hold_heard(struct hold *hold, struct mono now)
{
    hold->watched = true;
    hold->heard = now;
}

bool hold_heartbeat(struct hold *hold, struct mono now)
{
    int64_t age_at_next_us = mono_sub(now, hold->start) + mono_sub(now, hold->heard);
    hold_heard(hold, now);
    if (hold->token == 0 || hold->finish.us != MONO_NEVER.us || age_at_next_us <= 2 * part_us(hold, 5)) {
        return false;
    }
    int64_t at = now.us + together_us(hold) - 1;
    hold->renew = mono_min(hold->renew, (struct mono){at - at % together_us(hold)});
    return true;
}

void hold_elected(struct hold *hold, uint64_t token, struct mono start)
{
    hold->token = token;
    hold->heard = hold->heartbeats ? hold->heard : start;
    hold_renewed(hold, start);
}

void hold_renewed(struct hold *hold, struct mono start)
{
    hold->start = start;
    hold->renewing = false;
    plan(hold);
}

void hold_failed(struct hold *hold, struct mono now)
{
    hold->renewing = false;
    hold->renew = mono_add_us(now, part_us(hold, 10));
}

void hold_lost(struct hold *hold)
{
    hold->token = 0;
    hold->renewing = false;
    hold->finish = MONO_NEVER;
}

struct mono hold_finish(struct hold *hold, struct mono by, struct mono now)
{
    hold->finish = by;
    hold->stopped = mono_max(by, mono_add_ms(hold->heartbeats ? hold->start : now, hold->term_ms));
    plan(hold);
    return hold->stopped;
}

bool hold_is_over(const struct hold *hold, struct mono now)
{
    return !mono_before(now, lease_valid_until(hold->start, hold->term_ms));
}

enum hold_due hold_due(struct hold *hold, struct mono now)
{
    bool silent = hold_is_silent(hold, now);
    if (hold->token == 0) {
        return silent && hold->heartbeats ? HOLD_SILENT : HOLD_NOTHING;
    }
    if (hold_is_over(hold, now)) {
        return HOLD_LOSE;
    }
    if (hold->renewing || silent || mono_before(now, hold->renew)) {
        return HOLD_NOTHING;
    }
    hold->renewing = true;
    return HOLD_RENEW;
}

struct mono hold_next(const struct hold *hold)
{
    struct mono silent = hold->heartbeats || (hold->watched && hold->token != 0)
                             ? mono_add_ms(hold->heard, hold->term_ms)
                             : MONO_NEVER;
    if (hold->token == 0) {
        return silent;
    }
    struct mono over = lease_valid_until(hold->start, hold->term_ms);
    bool renews = !hold->renewing && mono_before(hold->renew, silent);
    return renews ? mono_min(hold->renew, over) : over;
}

int64_t hold_left_ms(const struct hold *hold, struct mono now)
{
    struct mono from = hold->heartbeats ? hold->heard : now;
    int64_t left_us = mono_sub(mono_min(mono_add_ms(hold->start, hold->term_ms), hold->finish), from);
    left_us -= lease_drift_us((left_us + US_PER_MS - 1) / US_PER_MS);
    return left_us > 0 ? left_us / US_PER_MS : 0;
}
