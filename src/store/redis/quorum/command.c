/* Marker comparisons, and the names of commands and results. */
#include "store/redis/quorum/command.h"

#include <assert.h>
#include <string.h>

bool quorum_marker_equal(const struct quorum_marker *a, const struct quorum_marker *b)
{
    return a->exists == b->exists && a->blank == b->blank && a->nonce == b->nonce &&
           strcmp(a->run_id, b->run_id) == 0 && strcmp(a->replication_id, b->replication_id) == 0;
}

bool quorum_marker_matches(const struct quorum_marker *marker, const char *run_id, uint64_t nonce)
{
    return marker->exists && marker->nonce == nonce && strcmp(marker->run_id, run_id) == 0;
}

const char *quorum_verb_name(enum quorum_verb verb)
{
    static const char *const names[] = {
#define VERB(name, text, script) text,
        QUORUM_VERBS(VERB)
#undef VERB
    };
    assert(verb < QUORUM_VERB_COUNT);
    return names[verb];
}

const char *quorum_result_name(enum quorum_result result)
{
    static const char *const names[] = {"ok",      "new",   "name", "none",     "no",     "changed", "low",
                                        "missing", "other", "bare", "amnesiac", "failed", "dropped", "lost"};
    static_assert(sizeof(names) / sizeof(names[0]) == QUORUM_RESULT_COUNT, "a word for each answer");
    assert(result < QUORUM_RESULT_COUNT);
    return names[result];
}
