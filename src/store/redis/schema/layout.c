#include "store/redis/schema/layout.h"

static unsigned count(const enum layout_word *words, unsigned n, enum layout_word word)
{
    unsigned found = 0;
    for (unsigned i = 0; i < n; i++) {
        found += words[i] == word ? 1 : 0;
    }
    return found;
}

static unsigned first(const enum layout_word *words, unsigned n, enum layout_word word)
{
    unsigned i = 0;
    while (i < n && words[i] != word) {
        i++;
    }
    return i;
}

struct layout_verdict layout_judge(const enum layout_word *words, unsigned n, bool patient,
                                   enum layout_word fresh)
{
    unsigned majority = n / 2 + 1;
    unsigned unheard = count(words, n, LAYOUT_UNHEARD);
    unsigned first_flat = first(words, n, LAYOUT_FLAT);
    unsigned first_kind = first(words, n, LAYOUT_KIND);
    unsigned first_none = first(words, n, LAYOUT_NONE);
    if (count(words, n, LAYOUT_FLAT) >= majority) {
        return (struct layout_verdict){.step = LAYOUT_SETTLED, .word = LAYOUT_FLAT};
    }
    if (count(words, n, LAYOUT_KIND) >= majority) {
        return (struct layout_verdict){.step = LAYOUT_SETTLED, .word = LAYOUT_KIND};
    }
    /* Without a server that remembers nothing, they disagree, and one that is down has the say. */
    if ((unheard > 0 && !patient) || n - unheard < majority || first_none == n) {
        return (struct layout_verdict){.step = LAYOUT_WAIT};
    }
    enum layout_word word = first_flat < first_kind ? LAYOUT_FLAT : first_kind < n ? LAYOUT_KIND : fresh;
    if (word == LAYOUT_UNHEARD) {
        return (struct layout_verdict){.step = LAYOUT_EXPLORE};
    }
    return (struct layout_verdict){.step = LAYOUT_WRITE, .word = word, .node = first_none};
}

static bool ends(struct str s, struct str end)
{
    return s.n > end.n && str_eq((struct str){s.p + s.n - end.n, end.n}, end);
}

bool layout_is_foreign(struct str key)
{
    return str_starts(key, STR("lease/")) || (str_starts(key, STR("info/")) && ends(key, STR("/state")));
}
