#include "electctl/bench/safety_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void note_over(struct safety_check *judge, struct mono when)
{
    judge->over = mono_max(judge->over, when);
}

/* This token's belief, or room for it. */
static struct belief *belief_of(struct safety_check *judge, uint64_t token)
{
    struct belief *room = &judge->beliefs[0];
    for (size_t i = 0; i < SAFETY_CHECK_BELIEFS; i++) {
        struct belief *belief = &judge->beliefs[i];
        if (belief->token == token) {
            return belief;
        }
        room = mono_before(belief->until, room->until) ? belief : room;
    }
    *room = (struct belief){.token = 0};
    return room;
}

static void find_others(const struct safety_check *judge, const char *who, uint64_t token, struct mono now,
                        struct buf *wrong)
{
    for (size_t i = 0; i < SAFETY_CHECK_BELIEFS; i++) {
        const struct belief *other = &judge->beliefs[i];
        if (other->token != 0 && other->token != token && mono_before(now, other->until)) {
            buf_format(wrong,
                       "two leaders: %s was granted token %" PRIu64 " while %s holds token %" PRIu64
                       " for %" PRId64 " ms more\n",
                       who, token, other->who, other->token, mono_sub(other->until, now) / 1000);
        }
    }
}

void safety_check_leads(struct safety_check *judge, const char *who, uint64_t token, uint64_t known,
                        struct mono until, struct mono now, int64_t *gap_us, struct buf *wrong)
{
    struct belief *belief = belief_of(judge, token);
    bool fresh = belief->token == 0;
    *gap_us = -1;
    if (token == 0) {
        buf_format(wrong, "%s was elected without a fencing token\n", who);
    }
    if (fresh && token < known) {
        buf_format(wrong,
                   "fencing token decreased: %s campaigned after %" PRIu64
                   " was issued, and received %" PRIu64 "\n",
                   who, known, token);
    }
    if (!fresh && strcmp(belief->who, who) != 0) {
        buf_format(wrong, "token %" PRIu64 " was given to %s and to %s\n", token, belief->who, who);
    }
    if (belief->ended) {
        buf_format(wrong, "%s leads again with token %" PRIu64 ", which had been released\n", who, token);
    }
    judge->highest = token > judge->highest ? token : judge->highest;
    if (!mono_before(now, until)) {
        return; /* told too late to believe in it */
    }
    find_others(judge, who, token, now, wrong);
    if (fresh) {
        judge->tenures++;
        *gap_us = judge->over.us != 0 ? mono_sub(now, mono_min(judge->over, now)) : -1;
        belief->token = token;
        (void)snprintf(belief->who, sizeof belief->who, "%s", who);
    }
    belief->until = mono_max(belief->until, until);
    note_over(judge, belief->until);
}

void safety_check_gives_up(struct safety_check *judge, uint64_t token, struct mono now)
{
    judge->over = (struct mono){0};
    for (size_t i = 0; i < SAFETY_CHECK_BELIEFS; i++) {
        struct belief *belief = &judge->beliefs[i];
        if (belief->token == token && token != 0) {
            belief->until = mono_min(belief->until, now);
            belief->ended = true;
        }
        if (belief->token != 0) {
            note_over(judge, belief->until);
        }
    }
}
