#include "store/redis/topology/run_ids.h"

bool run_ids_add(struct run_ids *twins, uint64_t id, struct mono asked, struct mono now)
{
    unsigned found = 0;
    while (found < RUN_IDS_KNOWN && twins->ids[found] != id) {
        found++;
    }
    if (found == RUN_IDS_KNOWN) {
        twins->last = (twins->last + 1) % RUN_IDS_KNOWN;
        twins->ids[twins->last] = id;
        twins->since = now;
    } else if (found != twins->last && mono_before(twins->since, asked)) {
        if (mono_sub(now, twins->since) < RUN_IDS_NEAR_MS * 1000) {
            twins->split_until = mono_add_ms(now, RUN_IDS_SPLIT_MS);
        }
        twins->last = found;
        twins->since = now;
    } /* else it is the one that was heard last, or an answer from before */
    return !mono_before(now, twins->split_until);
}
