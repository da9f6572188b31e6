#include "store/redis/metadata/checkpoint_read.h"

#include "core/request.h"

static bool parse(struct str value, struct stored_checkpoint *out)
{
    struct str token;
    struct str sequence;
    out->text = value;
    bool has_version = str_split(&out->text, ' ', &token) && str_to_u64(token, &out->token) &&
                       str_split(&out->text, ' ', &sequence) && str_to_u64(sequence, &out->sequence);
    out->has_position = has_version && sequence.n > 1 && sequence.p[0] == '0';
    if (str_eq(out->text, STR(CHECKPOINT_REMOVED))) {
        out->text = STR("");
    }
    return has_version && out->text.n <= CHECKPOINT_BYTES_MAX && str_is_utf8(out->text);
}

void checkpoint_read_add(struct checkpoint_read *read, struct str value, struct arena *arena)
{
    const struct stored_checkpoint *newest = &read->newest;
    struct stored_checkpoint found;
    if (!parse(value, &found)) {
        return;
    }
    if (found.token > newest->token || (found.token == newest->token && found.sequence > newest->sequence)) {
        found.text = arena_str(arena, found.text);
        *read = (struct checkpoint_read){.newest = found, .n_copies = 1};
    } else if (found.token == newest->token && found.sequence == newest->sequence &&
               str_eq(found.text, newest->text)) {
        read->n_copies++;
        read->newest.has_position |= found.has_position; /* An earlier release's repair drops the mark. */
    }
}

bool checkpoint_read_needs_write_back(const struct checkpoint_read *read, size_t n_nodes, bool is_for_listing)
{
    if (read->newest.token == 0) {
        return false;
    }
    return !is_for_listing || read->n_copies < n_nodes;
}
