#include "store/redis/metadata/throttle.h"

/* A candidate can be in one of two slots. Returns the one that holds it, or else the older one. */
static struct throttle_entry *entry_of(struct throttle *throttle, uint64_t hash)
{
    struct throttle_entry *a = &throttle->entries[hash % THROTTLE_ENTRIES];
    struct throttle_entry *b = &throttle->entries[(hash >> 32) % THROTTLE_ENTRIES];
    if (a->hash == hash || b->hash == hash) {
        return a->hash == hash ? a : b;
    }
    return mono_before(a->at, b->at) ? a : b;
}

bool throttle_pass(struct throttle *throttle, uint64_t hash, struct mono now)
{
    struct throttle_entry *entry = entry_of(throttle, hash);
    if (entry->hash == hash && mono_before(now, mono_add_ms(entry->at, THROTTLE_INTERVAL_MS))) {
        return false;
    }
    struct mono free_at = mono_before(throttle->free_at, now) ? now : throttle->free_at;
    if (mono_sub(free_at, now) > (THROTTLE_BURST - 1) * THROTTLE_GAP_US) {
        return false; /* over the total rate limit; the candidate's next campaign can try again */
    }
    throttle->free_at = mono_add_us(free_at, THROTTLE_GAP_US);
    *entry = (struct throttle_entry){hash, now};
    return true;
}
