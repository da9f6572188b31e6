#include "core/shards/name.h"

#include "core/names.h"

/* Parses a decimal number without leading zeros. Returns -1 if it is malformed or above `max`. */
static int parse_number(struct str text, int max)
{
    uint64_t value = 0;
    bool valid = str_to_u64(text, &value) && value <= (uint64_t)max && (text.n == 1 || text.p[0] != '0');
    return valid ? (int)value : -1;
}

static bool skip_prefix(struct str *text, struct str prefix)
{
    if (!str_starts(*text, prefix)) {
        return false;
    }
    *text = str_from(text->p + prefix.n, text->n - prefix.n);
    return true;
}

int shard_count_parse(struct str text)
{
    int count = parse_number(text, SHARDS_MAX);
    return count > 0 ? count : 0;
}

static bool parse_suffix(struct str suffix, struct shard_name *out)
{
    if (skip_prefix(&suffix, STR(SLOT_PREFIX))) {
        out->is_slot = true;
        out->index = parse_number(suffix, SLOTS_MAX - 1);
        return out->index >= 0;
    }
    struct str index;
    if (!str_split(&suffix, '-', &index) || !skip_prefix(&suffix, STR("of-"))) {
        return false;
    }
    out->shards = shard_count_parse(suffix);
    out->index = parse_number(index, SHARDS_MAX - 1);
    return out->index >= 0 && out->index < out->shards;
}

bool shard_name_parse(struct str election, struct shard_name *out)
{
    const char *dot = election.n > 0 ? memrchr(election.p, '.', election.n) : NULL;
    if (dot == NULL) {
        return false;
    }
    *out = (struct shard_name){.group = str_from(election.p, (size_t)(dot - election.p))};
    return parse_suffix(str_from(dot + 1, election.n - out->group.n - 1), out) &&
           shard_group_check(out->group, NULL) == EA_OK;
}

struct str shard_name_format(const struct shard_name *name, struct arena *arena)
{
    return name->is_slot
               ? arena_format(arena, "%.*s." SLOT_PREFIX "%d", STR_ARG(name->group), name->index)
               : arena_format(arena, "%.*s.%d-of-%d", STR_ARG(name->group), name->index, name->shards);
}

enum err shard_group_check(struct str group, struct error *error)
{
    if (group.n > GROUP_BYTES_MAX) {
        return error_set(error, EA_INVALID, "group: must be 1 to %d bytes, got %zu", GROUP_BYTES_MAX,
                         group.n);
    }
    if (group.n == 0) {
        return name_check("group", group, error);
    }
    if (!str_is_utf8(group) || str_has_control(group)) {
        return error_set(error, EA_INVALID, "group: must be UTF-8 without control characters");
    }
    if (memchr(group.p, '/', group.n) != NULL) {
        return error_set(error, EA_INVALID, "group: must not contain \"/\", got \"%.*s\"", STR_ARG(group));
    }
    return EA_OK;
}

struct str shard_group_next_page(struct str group, struct str last, struct arena *arena)
{
    /*
     * In sort order, a group's elections form two ranges. Shard names start with "GROUP." and a digit. Slot
     * names start with "GROUP.member-" and a digit. Since ':' follows '9' in ASCII, the prefix followed by
     * ':' is an upper bound for each range.
     */
    static const char *const prefixes[] = {".", "." SLOT_PREFIX};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        struct str end = arena_format(arena, "%.*s%s:", STR_ARG(group), prefixes[i]);
        struct str start = str_from(end.p, end.n - 1);
        if (str_cmp(last, end) < 0) {
            return str_cmp(last, start) > 0 ? last : start;
        }
    }
    return STR("");
}
