/* Decides when a renewal is repeated at a single address. clients/DESIGN.md has the rules and their reasons. */
#pragma once

#include "base/clock.h"
#include "base/error.h"

#define REPEAT_ATTEMPTS_MAX 8

struct repeat_state {
    struct mono start, last_sent, now, deadline, lossy_until, limited_until;
    int64_t latency_us;
    unsigned attempts;
    enum err response; /* EA_OK while the last attempt is pending. Overload counts as EA_EXHAUSTED. */
    bool is_connecting, follows_timeout;
};

/* Returns the time of the next attempt, or MONO_NEVER. */
static inline struct mono repeat_time(const struct repeat_state *s)
{
    int64_t timeout_us = mono_sub(s->deadline, s->start);
    struct mono early = mono_add_us(s->start, timeout_us / 8);
    if (s->response != EA_OK) {
        bool is_limited = s->response == EA_EXHAUSTED || mono_before(s->now, s->limited_until);
        bool is_quick = s->attempts < 3 && mono_before(s->now, early);
        return is_quick && !is_limited && s->response != EA_INVALID ? s->now : MONO_NEVER;
    }
    bool is_lossy = mono_before(s->start, s->lossy_until);
    int64_t gap_us = timeout_us / 16 > 2 * s->latency_us ? timeout_us / 16 : 2 * s->latency_us;
    struct mono earliest = is_lossy ? early : mono_add_us(s->start, timeout_us / 2);
    struct mono at = mono_max(earliest, mono_add_us(s->last_sent, gap_us));
    bool is_needed = (s->follows_timeout || is_lossy) && s->attempts < REPEAT_ATTEMPTS_MAX;
    bool has_slow_handshake = s->is_connecting && mono_sub(s->now, s->last_sent) >= timeout_us / 16;
    return is_needed && !has_slow_handshake && mono_before(at, s->deadline) ? at : MONO_NEVER;
}
