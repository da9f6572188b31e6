#include "core/window.h"

/*
 * The delay that the window may cause in the store. It stays well below the time after which a client repeats
 * a renewal on a new connection, which is 500 ms with the default term.
 */
#define TARGET_US 100000
/* The first response from a nearer store corrects this. */
#define ASSUMED_BASE_US 200000
/* A window that was not needed for this long is reset, because the store may have become slower. */
#define UNUSED_US 2000000

void window_init(struct window *window)
{
    *window = (struct window){.size = WINDOW_INITIAL, .base_us = ASSUMED_BASE_US};
}

struct window_slot window_acquire(struct window *window, unsigned cost, struct mono now)
{
    struct window_slot slot = {.since = now, .cost = cost, .is_alone = window->in_flight < WINDOW_MIN};
    if (window->size > WINDOW_INITIAL && mono_sub(now, window->needed_at) > UNUSED_US) {
        window->size = WINDOW_INITIAL;
    }
    window->in_flight += cost;
    if (window->in_flight > window->size / 2) {
        window->needed_at = now;
    }
    return slot;
}

void window_cancel(struct window *window, const struct window_slot *slot)
{
    window->in_flight -= slot->cost;
}

void window_release(struct window *window, const struct window_slot *slot, bool has_failed, struct mono now)
{
    int64_t latency_us = mono_sub(now, slot->since);
    bool is_needed = window->in_flight > window->size / 2;
    window_cancel(window, slot);
    /* A request is slow because of the window only if it had company. Some need two round trips. */
    bool was_alone = slot->is_alone && window->in_flight < WINDOW_MIN;
    if (!was_alone && latency_us > TARGET_US + 2 * window->base_us) {
        window->size = window->size > WINDOW_MIN + slot->cost ? window->size - slot->cost : WINDOW_MIN;
    } else if (!has_failed && (is_needed || window->size < WINDOW_INITIAL)) {
        window->size = window->size + slot->cost < WINDOW_MAX ? window->size + slot->cost : WINDOW_MAX;
    }
    if (is_needed) {
        window->needed_at = now;
    }
    /* The base rises slowly and falls immediately, so that a stall of the store is soon forgotten. */
    if (!has_failed && latency_us < window->base_us) {
        window->base_us = latency_us;
    } else if (!has_failed && was_alone) {
        window->base_us += (latency_us - window->base_us) / 4;
    }
}

void window_complete(struct window *window, const struct window_slot *slot,
                     const struct election_request *request, struct mono now)
{
    if (request->is_cached) {
        window_cancel(window, slot);
    } else {
        window_release(window, slot, request->err == EA_UNAVAILABLE, now);
    }
}
