#include "store/redis/metadata/options_cache.h"

#include <string.h>

void stored_options_merge(struct stored_options *stored, const struct stored_options *other)
{
    if (other->since != 0 && (stored->since == 0 || other->since < stored->since)) {
        *stored = *other;
    }
}

size_t stored_options_write(const struct stored_options *stored, char out[OPTIONS_CACHE_TEXT_BYTES])
{
    size_t n = str_from_u64(stored->since, out);
    out[n++] = ' ';
    return n + election_options_format(&stored->options, out + n);
}

bool stored_options_read(struct str text, struct stored_options *out)
{
    struct str digits;
    struct stored_options stored = {.since = 0};
    if (!str_split(&text, ' ', &digits) || !str_to_u64(digits, &stored.since) || stored.since == 0 ||
        !(str_eq(text, STR("0 0 0")) || election_options_parse(text, &stored.options))) {
        return false;
    }
    *out = stored;
    return true;
}

static bool is_fresh(const struct options_cache_entry *entry, struct mono now)
{
    return mono_before(now, mono_add_ms(entry->updated_at, OPTIONS_CACHE_TTL_MS));
}

/*
 * An election can be in one of two slots. Returns the one that holds it, or else the less recently updated
 * one.
 */
static const struct options_cache_entry *find_slot(const struct options_cache *cache, uint64_t hash)
{
    const struct options_cache_entry *a = &cache->entries[hash % OPTIONS_CACHE_ENTRIES];
    const struct options_cache_entry *b = &cache->entries[(hash >> 32) % OPTIONS_CACHE_ENTRIES];
    if (a->hash == hash || b->hash == hash) {
        return a->hash == hash ? a : b;
    }
    return mono_before(a->updated_at, b->updated_at) ? a : b;
}

static struct options_cache_entry *entry_of(struct options_cache *cache, uint64_t hash, struct mono now)
{
    struct options_cache_entry *entry = &cache->entries[find_slot(cache, hash) - cache->entries];
    if (entry->hash != hash || !is_fresh(entry, now)) {
        *entry = (struct options_cache_entry){.hash = hash};
    }
    entry->updated_at = now;
    return entry;
}

void options_cache_put(struct options_cache *cache, uint64_t hash, const struct stored_options *stored,
                       struct mono now)
{
    stored_options_merge(&entry_of(cache, hash, now)->stored, stored);
}

struct stored_options options_cache_find(const struct options_cache *cache, uint64_t hash, struct mono now)
{
    const struct options_cache_entry *entry = find_slot(cache, hash);
    return entry->hash == hash && is_fresh(entry, now) ? entry->stored : (struct stored_options){.since = 0};
}

bool options_cache_should_send(struct options_cache *cache, uint64_t hash, struct mono now)
{
    struct options_cache_entry *entry = entry_of(cache, hash, now);
    bool cleared = entry->stored.since != 0 && !election_options_are_set(&entry->stored.options);
    if (!cleared && entry->sent_at.us != 0 &&
        mono_before(now, mono_add_ms(entry->sent_at, OPTIONS_CACHE_RESEND_MS))) {
        return false;
    }
    entry->sent_at = now;
    return true;
}
