#include "store/redis/catalog/slot_set.h"

/* Only the server's own line has brackets: [SLOT->-TARGET] for a migrating slot, and [SLOT-<-SOURCE] for an import. */
void slot_set_add_migrating(struct slot_set *set, struct str nodes)
{
    for (struct str entry; nodes.n > 0 && str_split(&nodes, '[', &entry);) {
        struct str number;
        uint64_t slot;
        if (str_split(&entry, '-', &number) && entry.n > 0 && entry.p[0] == '>' &&
            str_to_u64(number, &slot) && slot < REDIS_SLOTS) {
            slot_set_add(set, (unsigned)slot);
        }
    }
}
