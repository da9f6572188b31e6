#include "store/redis/conn/lineage.h"

void lineage_add(struct redis_lineage *lineage, uint64_t former_id, struct mono now)
{
    if (former_id == 0) {
        return;
    }
    unsigned i = 0;
    while (i < LINEAGE_IDS && atomic_load(&lineage->ids[i]) != former_id) {
        i++;
    }
    if (i == LINEAGE_IDS) { /* concurrent calls may add it twice, which is harmless */
        i = atomic_fetch_add(&lineage->next, 1) % LINEAGE_IDS;
        atomic_store(&lineage->ids[i], former_id);
    }
    atomic_store(&lineage->until_us[i], mono_add_ms(now, LINEAGE_REJECT_MS).us);
}

bool lineage_is_superseded(const struct redis_lineage *lineage, uint64_t id, struct mono now)
{
    for (unsigned i = 0; i < LINEAGE_IDS; i++) {
        if (atomic_load(&lineage->ids[i]) == id && now.us < atomic_load(&lineage->until_us[i])) {
            return true;
        }
    }
    return false;
}
