#include "config/suggest.h"

#include <stddef.h>
#include <string.h>

static char fold(char c)
{
    return c == '-' ? '_' : ascii_lower(c);
}

static unsigned min_of(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

unsigned edit_distance(struct str a, struct str b, unsigned limit)
{
    size_t difference = a.n > b.n ? a.n - b.n : b.n - a.n;
    if (a.n > SUGGESTION_BYTES_MAX || b.n > SUGGESTION_BYTES_MAX || difference > limit) {
        return limit + 1;
    }
    /* Keep only three rows of the edit-distance matrix, because a swap refers at most two rows back. */
    unsigned rows[3][SUGGESTION_BYTES_MAX + 1] = {{0}};
    unsigned *before = rows[0];
    unsigned *above = rows[1];
    unsigned *row = rows[2];
    for (size_t j = 0; j <= b.n; j++) {
        above[j] = (unsigned)j;
    }
    for (size_t i = 1; i <= a.n; i++) {
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= b.n; j++) {
            char x = fold(a.p[i - 1]);
            char y = fold(b.p[j - 1]);
            unsigned d = min_of(above[j] + 1, row[j - 1] + 1);
            d = min_of(d, above[j - 1] + (x != y ? 1 : 0));
            if (i > 1 && j > 1 && x == fold(b.p[j - 2]) && y == fold(a.p[i - 2])) {
                d = min_of(d, before[j - 2] + 1);
            }
            row[j] = d;
        }
        unsigned *spare = before;
        before = above;
        above = row;
        row = spare;
    }
    return above[b.n] > limit ? limit + 1 : above[b.n];
}

/*
 * Returns true if `word` starts with `part`, followed by '.', '_' or '-'. For example, "config" is the first
 * part of "config_file". `part` must have at least 3 characters to match.
 */
static bool is_first_part(struct str part, const char *word)
{
    struct str whole = str_of(word);
    return part.n >= 3 && whole.n > part.n && strchr("._-", whole.p[part.n]) != NULL &&
           edit_distance(part, (struct str){whole.p, part.n}, 0) == 0;
}

void suggestion_consider(struct suggestion *suggestion, const char *word)
{
    /* Allow one typo per three letters, and at most three. A higher limit would suggest unrelated names. */
    unsigned limit = suggestion->wanted.n >= 9 ? 3 : (unsigned)suggestion->wanted.n / 3;
    if (suggestion->name != NULL) {
        if (suggestion->distance == 0) {
            return;
        }
        limit = suggestion->distance - 1;
    }
    unsigned distance = edit_distance(suggestion->wanted, str_of(word), limit);
    if (distance <= limit) {
        suggestion->name = word;
        suggestion->distance = distance;
    } else if (suggestion->name == NULL && is_first_part(suggestion->wanted, word)) {
        suggestion->name = word;
        suggestion->distance = limit + 1; /* A prefix match ranks below any match within the typo limit. */
    }
}
