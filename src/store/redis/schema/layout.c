#include "store/redis/schema/layout.h"

static unsigned count(const enum layout_value *values, unsigned n, enum layout_value layout)
{
    unsigned found = 0;
    for (unsigned i = 0; i < n; i++) {
        found += values[i] == layout ? 1 : 0;
    }
    return found;
}

static unsigned first(const enum layout_value *values, unsigned n, enum layout_value layout)
{
    unsigned i = 0;
    while (i < n && values[i] != layout) {
        i++;
    }
    return i;
}

struct layout_decision layout_decide(const enum layout_value *values, unsigned n, bool timed_out,
                                     enum layout_value layout_if_new)
{
    unsigned majority = n / 2 + 1;
    unsigned unknown = count(values, n, LAYOUT_UNKNOWN);
    unsigned first_flat = first(values, n, LAYOUT_FLAT);
    unsigned first_kind = first(values, n, LAYOUT_KIND);
    unsigned first_none = first(values, n, LAYOUT_NONE);
    if (count(values, n, LAYOUT_FLAT) >= majority) {
        return (struct layout_decision){.step = LAYOUT_DECIDED, .layout = LAYOUT_FLAT};
    }
    if (count(values, n, LAYOUT_KIND) >= majority) {
        return (struct layout_decision){.step = LAYOUT_DECIDED, .layout = LAYOUT_KIND};
    }
    /*
     * Wait for more replies in three cases:
     *
     *  - Some nodes have not replied, and the wait for them has not timed out.
     *  - Fewer than a majority of nodes have replied.
     *  - Every node that replied stores a layout, but no layout has a majority yet.
     */
    if ((unknown > 0 && !timed_out) || n - unknown < majority || first_none == n) {
        return (struct layout_decision){.step = LAYOUT_WAIT};
    }
    enum layout_value layout = first_flat < first_kind ? LAYOUT_FLAT
                               : first_kind < n        ? LAYOUT_KIND
                                                       : layout_if_new;
    if (layout == LAYOUT_UNKNOWN) {
        return (struct layout_decision){.step = LAYOUT_SCAN};
    }
    if (layout == LAYOUT_NONE) {
        return (struct layout_decision){.step = LAYOUT_EMPTY};
    }
    return (struct layout_decision){.step = LAYOUT_WRITE, .layout = layout, .node = first_none};
}

static bool ends_with(struct str s, struct str end)
{
    return s.n > end.n && str_eq((struct str){s.p + s.n - end.n, end.n}, end);
}

bool layout_is_foreign(struct str key)
{
    return str_starts(key, STR("lease/")) || (str_starts(key, STR("info/")) && ends_with(key, STR("/state")));
}

enum layout_value layout_parse(struct str reply)
{
    if (reply.n == 0) {
        return LAYOUT_NONE;
    }
    return str_eq(reply, STR("kind")) ? LAYOUT_KIND : LAYOUT_FLAT;
}
