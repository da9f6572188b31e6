#include "store/record/record.h"

#include "base/mem.h"

static void move_slice(struct str *slice, char **at)
{
    if (slice->n > 0) {
        memcpy(*at, slice->p, slice->n);
    }
    slice->p = *at;
    *at += slice->n;
}

void cas_record_copy(struct cas_record *to, const struct cas_record *from)
{
    struct cas_record copy = *from;
    size_t bytes = copy.metadata.n + copy.checkpoint.n + copy.stepped_down.n;
    for (size_t i = 0; i < copy.n_recent; i++) {
        bytes += copy.recent[i].holder.n;
    }
    copy.extra = json_incref(copy.extra);
    copy.owned = mem_alloc(bytes);
    char *at = copy.owned;
    move_slice(&copy.metadata, &at);
    move_slice(&copy.checkpoint, &at);
    move_slice(&copy.stepped_down, &at);
    for (size_t i = 0; i < copy.n_recent; i++) {
        move_slice(&copy.recent[i].holder, &at);
    }
    cas_record_fini(to);
    *to = copy;
}

void cas_record_fini(struct cas_record *record)
{
    json_decref(record->extra);
    mem_free(record->owned);
    *record = (struct cas_record){.last = ACTION_COUNT};
}

int32_t cas_record_longest_ms(const struct cas_record *record)
{
    int32_t longest_ms = 0;
    for (size_t i = 0; i < CAS_TERMS_KEPT; i++) {
        if (record->terms_ms[i] > longest_ms) {
            longest_ms = record->terms_ms[i];
        }
    }
    return longest_ms;
}

enum election_action cas_action_parse(struct str word)
{
    unsigned action = 0;
    while (action < ACTION_COUNT &&
           !str_eq(word, str_of(election_action_name((enum election_action)action)))) {
        action++;
    }
    return (enum election_action)action;
}

bool cas_version_is_older(const char *version, const char *than)
{
    uint64_t a;
    uint64_t b;
    return str_to_u64(str_of(version), &a) && str_to_u64(str_of(than), &b) && a < b;
}
