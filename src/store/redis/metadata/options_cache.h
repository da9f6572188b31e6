/*
 * The options of elections (core/strategy.h) as this agent has heard them lately. A node keeps them as "SINCE OPTIONS" in the
 * election's meta: of two that were named at once on different nodes the earlier ones count. Deciding code: no I/O, no
 * clock, one thread.
 *
 * It remembers a fixed number of elections, and forgets one that it has not heard of for a while; the nodes tell it again.
 */
#ifndef EA_STORE_REDIS_STRATEGIES_H
#define EA_STORE_REDIS_STRATEGIES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "core/strategy.h"

#define STRATEGIES_MARKS      2048  /* elections; a power of two */
#define STRATEGIES_KNOWN_MS   60000 /* without a word of it */
#define STRATEGIES_AGAIN_MS   60000 /* nodes are told again: one of them may have lost its memory */
#define STRATEGIES_TEXT_BYTES (21 + STRATEGY_TEXT_BYTES)

/* What a node keeps. */
struct kept_strategy {
    uint64_t since; /* when they were named, in microseconds since 1970; 0: none are known */
    struct strategy options;
};

/* Zeroed is none. Takes what is earlier. */
void kept_strategy_merge(struct kept_strategy *kept, const struct kept_strategy *other);

/* Writes the text, and returns its length. */
size_t kept_strategy_write(const struct kept_strategy *kept, char out[STRATEGIES_TEXT_BYTES]);
bool kept_strategy_read(struct str text, struct kept_strategy *out) __attribute__((warn_unused_result));

struct strategies {
    struct strategies_mark {
        uint64_t hash; /* of the election; 0: nothing */
        struct mono heard;
        struct mono told; /* when nodes were told last; 0: never */
        struct kept_strategy kept;
    } marks[STRATEGIES_MARKS];
};

/* All zero is a new one. */
void strategies_hear(struct strategies *known, uint64_t hash, const struct kept_strategy *kept,
                     struct mono now);

/* since 0: nothing is known. */
struct kept_strategy strategies_find(const struct strategies *known, uint64_t hash, struct mono now);

/* Whether the nodes are to be told now, and that is remembered. */
bool strategies_tell(struct strategies *known, uint64_t hash, struct mono now);

#endif
