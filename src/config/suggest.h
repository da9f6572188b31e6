/*
 * Finds the closest match for a misspelled name, for "did you mean" messages. Pure logic, without allocation.
 */
#pragma once

#include "base/str.h"

/* The best match found so far. To initialize it, set `wanted` and zero the other members. */
struct suggestion {
    struct str wanted;
    const char *name; /* NULL if no name is similar enough */
    unsigned distance;
};

/*
 * Records the valid name `word` as the suggestion if it is the best match for `wanted` so far. `word` must
 * outlive the struct.
 *
 * A name that differs by a typo is a better match than a name that only starts with `wanted` (as
 * "config_file" starts with "config").
 */
void suggestion_consider(struct suggestion *suggestion, const char *word);

/*
 * Returns the number of insertions, deletions, replacements and swaps of adjacent characters between two
 * names, or limit + 1 if it exceeds `limit`. ASCII case is ignored, and '-' equals '_'. Names longer than
 * SUGGESTION_BYTES_MAX never match.
 */
#define SUGGESTION_BYTES_MAX 63
unsigned edit_distance(struct str a, struct str b, unsigned limit);
