#include "core/window.h"

/*
 * The delay that the window may cause in the store. It stays well below the time after which a client repeats
 * a renewal on a new connection, which is 500 ms with the default term.
 */
#define TARGET_US 100000
/* A window that was not needed for this long is reset, because the store may have become slower. */
#define UNUSED_US 2000000

void window_init(struct window *window)
{
    *window = (struct window){.size = WINDOW_INITIAL};
}

struct window_slot window_acquire(struct window *window, unsigned cost, struct mono now)
{
    struct window_slot slot = {.since = now, .cost = cost, .measures_base = window->in_flight < WINDOW_MIN};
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

void window_release(struct window *window, const struct window_slot *slot, bool is_limiting, struct mono now)
{
    int64_t latency_us = mono_sub(now, slot->since);
    /* Some requests need two round trips. */
    if (!slot->measures_base && latency_us > TARGET_US + 2 * window->base_us) {
        window->size = window->size > WINDOW_MIN + slot->cost ? window->size - slot->cost : WINDOW_MIN;
    } else if (is_limiting || window->size < WINDOW_INITIAL) {
        window->size = window->size + slot->cost < WINDOW_MAX ? window->size + slot->cost : WINDOW_MAX;
    }
    if (is_limiting) {
        window->needed_at = now;
    }
    if (slot->measures_base) {
        /* It rises slowly and falls immediately, so that a stall of the store is soon forgotten. */
        window->base_us =
            latency_us < window->base_us ? latency_us : window->base_us + (latency_us - window->base_us) / 4;
    }
    window_cancel(window, slot);
}
