#include "store/redis/topology/run_ids.h"

bool twins_heard(struct twins *twins, uint64_t id, struct mono asked, struct mono now)
{
    unsigned found = 0;
    while (found < TWINS_KNOWN && twins->ids[found] != id) {
        found++;
    }
    if (found == TWINS_KNOWN) {
        twins->last = (twins->last + 1) % TWINS_KNOWN;
        twins->ids[twins->last] = id;
        twins->since = now;
    } else if (found != twins->last && mono_before(twins->since, asked)) {
        if (mono_sub(now, twins->since) < TWINS_NEAR_MS * 1000) {
            twins->split_until = mono_add_ms(now, TWINS_SPLIT_MS);
        }
        twins->last = found;
        twins->since = now;
    } /* else it is the one that was heard last, or an answer from before */
    return !mono_before(now, twins->split_until);
}
