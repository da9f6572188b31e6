#include "http/h2/guard.h"

#include <assert.h>

#include <nghttp2/nghttp2.h>

#define SECOND_US 1000000

void h2_guard_init(struct h2_guard *guard, int64_t ping_min_us, uint32_t streams, struct mono now)
{
    uint32_t resets = streams > H2_GUARD_RESETS ? streams : H2_GUARD_RESETS;
    *guard = (struct h2_guard){
        .ping_min_us = ping_min_us,
        .last_ping = {INT64_MIN / 2},
        .last_refill = now,
        .overhead = H2_GUARD_OVERHEAD_MAX,
        .resets = resets,
        .resets_max = resets,
    };
}

static uint32_t add_capped(uint32_t allowance, int64_t by, uint32_t max)
{
    return by >= max - allowance ? max : allowance + (uint32_t)by;
}

/*
 * Adds one token to each bucket for every full 10 ms since the last refill. Any remaining time counts toward
 * the next refill.
 */
static void refill(struct h2_guard *guard, struct mono now)
{
    const int64_t grain_us = SECOND_US / H2_GUARD_OVERHEAD_PER_SECOND;
    static_assert(H2_GUARD_RESETS_PER_SECOND == H2_GUARD_OVERHEAD_PER_SECOND,
                  "one grain of time adds one of each");
    int64_t grains = mono_sub(now, guard->last_refill) / grain_us;
    if (grains > 0) {
        guard->last_refill = mono_add_us(guard->last_refill, grains * grain_us);
        guard->overhead = add_capped(guard->overhead, grains, H2_GUARD_OVERHEAD_MAX);
        guard->resets = add_capped(guard->resets, grains, guard->resets_max);
    }
}

enum h2_violation h2_guard_frame(struct h2_guard *guard, uint8_t type, uint8_t flags, size_t length,
                                 struct mono now)
{
    uint32_t cost = 1;
    switch (type) {
    case NGHTTP2_HEADERS:
        guard->overhead = add_capped(guard->overhead, H2_GUARD_OVERHEAD_PER_REQUEST, H2_GUARD_OVERHEAD_MAX);
        return H2_NO_VIOLATION;
    case NGHTTP2_DATA:
        if (length > 0 || (flags & NGHTTP2_FLAG_END_STREAM) != 0) {
            return H2_NO_VIOLATION;
        }
        break;
    case NGHTTP2_SETTINGS:
        /* An acknowledgment of our own SETTINGS causes no extra work. */
        cost = (flags & NGHTTP2_FLAG_ACK) != 0 ? 1 : H2_GUARD_SETTINGS_COST;
        break;
    default:
        break;
    }
    if (guard->overhead < cost) {
        refill(guard, now);
        if (guard->overhead < cost) {
            return H2_TOO_MANY_FRAMES;
        }
    }
    guard->overhead -= cost;
    return H2_NO_VIOLATION;
}

enum h2_violation h2_guard_ping(struct h2_guard *guard, struct mono now)
{
    /* Allow 10% of slack for network jitter. */
    bool early = mono_sub(now, guard->last_ping) < guard->ping_min_us - guard->ping_min_us / 10;
    guard->last_ping = now;
    if (early && ++guard->strikes > H2_GUARD_PING_STRIKES) {
        return H2_TOO_MANY_PINGS;
    }
    return H2_NO_VIOLATION;
}

enum h2_violation h2_guard_reset(struct h2_guard *guard, struct mono now)
{
    refill(guard, now);
    if (guard->resets == 0) {
        return H2_TOO_MANY_RESETS;
    }
    guard->resets--;
    return H2_NO_VIOLATION;
}

void h2_guard_response_sent(struct h2_guard *guard)
{
    guard->strikes = 0;
    guard->last_ping = (struct mono){INT64_MIN / 2};
    guard->overhead = add_capped(guard->overhead, H2_GUARD_OVERHEAD_PER_RESPONSE, H2_GUARD_OVERHEAD_MAX);
}

const char *h2_violation_text(enum h2_violation violation)
{
    static const char *const texts[H2_VIOLATION_COUNT] = {
        [H2_NO_VIOLATION] = "",
        [H2_TOO_MANY_PINGS] = "too_many_pings",
        [H2_TOO_MANY_RESETS] = "too_many_resets",
        [H2_TOO_MANY_FRAMES] = "too_many_frames",
        [H2_TOO_MANY_HEADERS] = "too_many_headers",
    };
    assert(violation < H2_VIOLATION_COUNT);
    return texts[violation];
}
