#include "store/redis/metadata/options_cache.h"

#include <string.h>

void kept_strategy_merge(struct kept_strategy *kept, const struct kept_strategy *other)
{
    if (other->since != 0 && (kept->since == 0 || other->since < kept->since)) {
        *kept = *other;
    }
}

size_t kept_strategy_write(const struct kept_strategy *kept, char out[OPTIONS_CACHE_TEXT_BYTES])
{
    size_t n = str_from_u64(kept->since, out);
    out[n++] = ' ';
    return n + election_options_format(&kept->options, out + n);
}

bool kept_strategy_read(struct str text, struct kept_strategy *out)
{
    struct str digits;
    struct kept_strategy kept = {.since = 0};
    if (!str_split(&text, ' ', &digits) || !str_to_u64(digits, &kept.since) || kept.since == 0 ||
        !(str_eq(text, STR("0 0 0")) || election_options_parse(text, &kept.options))) {
        return false;
    }
    *out = kept;
    return true;
}

static bool is_fresh(const struct options_cache_mark *mark, struct mono now)
{
    return mono_before(now, mono_add_ms(mark->heard, OPTIONS_CACHE_KNOWN_MS));
}

/* Of two places its own, or the one that was heard of longer ago. */
static const struct options_cache_mark *look(const struct options_cache *known, uint64_t hash)
{
    const struct options_cache_mark *a = &known->marks[hash % OPTIONS_CACHE_MARKS];
    const struct options_cache_mark *b = &known->marks[(hash >> 32) % OPTIONS_CACHE_MARKS];
    if (a->hash == hash || b->hash == hash) {
        return a->hash == hash ? a : b;
    }
    return mono_before(a->heard, b->heard) ? a : b;
}

static struct options_cache_mark *mark_of(struct options_cache *known, uint64_t hash, struct mono now)
{
    struct options_cache_mark *mark = &known->marks[look(known, hash) - known->marks];
    if (mark->hash != hash || !is_fresh(mark, now)) {
        *mark = (struct options_cache_mark){.hash = hash};
    }
    mark->heard = now;
    return mark;
}

void options_cache_hear(struct options_cache *known, uint64_t hash, const struct kept_strategy *kept,
                        struct mono now)
{
    kept_strategy_merge(&mark_of(known, hash, now)->kept, kept);
}

struct kept_strategy options_cache_find(const struct options_cache *known, uint64_t hash, struct mono now)
{
    const struct options_cache_mark *mark = look(known, hash);
    return mark->hash == hash && is_fresh(mark, now) ? mark->kept : (struct kept_strategy){.since = 0};
}

bool options_cache_tell(struct options_cache *known, uint64_t hash, struct mono now)
{
    struct options_cache_mark *mark = mark_of(known, hash, now);
    bool cleared = mark->kept.since != 0 && !election_options_are_set(&mark->kept.options);
    if (!cleared && mark->told.us != 0 && mono_before(now, mono_add_ms(mark->told, OPTIONS_CACHE_AGAIN_MS))) {
        return false;
    }
    mark->told = now;
    return true;
}
