#include "scheduler/quiet.h"

#include "base/mem.h"

#define ENTRIES_MAX 16384
#define REFRESH_MS  600000 /* Every agent reads each announcement, so this must be long. */

static void remove_entry(struct quiet_table *table, struct quiet_lease *lease)
{
    election_map_remove(&table->map, &lease->key);
    list_remove(&lease->by_time);
    mem_free(lease);
    table->n--;
}

static void remove_oldest(struct quiet_table *table)
{
    remove_entry(table, CONTAINER_OF(table->by_time.next, struct quiet_lease, by_time));
}

void quiet_init(struct quiet_table *table, uint64_t seed)
{
    election_map_init(&table->map, seed);
    list_init(&table->by_time);
    atomic_init(&table->n, 0);
}

void quiet_fini(struct quiet_table *table)
{
    while (table->n > 0) {
        remove_oldest(table);
    }
    election_map_fini(&table->map);
}

bool quiet_is_full(const struct quiet_table *table)
{
    return table->n == ENTRIES_MAX;
}

struct quiet_lease *quiet_find(const struct quiet_table *table, struct str kind, struct str election,
                               uint64_t token)
{
    struct quiet_lease *lease = table->n > 0 ? election_map_find(&table->map, kind, election) : NULL;
    return lease != NULL && (token == 0 || lease->token == token) ? lease : NULL;
}

struct quiet_lease *quiet_put(struct quiet_table *table, const struct peer_message *message, bool is_settled,
                              struct mono now)
{
    quiet_remove(table, message->kind, message->election, message->token);
    struct quiet_lease *lease = quiet_find(table, message->kind, message->election, 0);
    if (lease == NULL) {
        if (quiet_is_full(table)) {
            remove_oldest(table);
        }
        lease = election_map_add(&table->map, sizeof *lease, message->kind, message->election);
        lease->token = message->token;
        lease->refresh_at = mono_add_ms(now, REFRESH_MS);
        list_init(&lease->by_time);
        table->n++;
    } else if (lease->token != message->token) {
        return NULL;
    }
    lease->priority = message->priority;
    lease->is_settled = is_settled;
    lease->reported_at = now;
    list_move(&table->by_time, &lease->by_time);
    return lease;
}

void quiet_remove(struct quiet_table *table, struct str kind, struct str election, uint64_t token)
{
    struct quiet_lease *lease = quiet_find(table, kind, election, 0);
    if (lease != NULL && lease->token < token) {
        remove_entry(table, lease);
    }
}

bool quiet_take_refresh(struct quiet_lease *lease, struct mono now)
{
    if (lease == NULL || mono_before(now, lease->refresh_at)) {
        return false;
    }
    lease->refresh_at = mono_add_ms(now, REFRESH_MS);
    lease->announced_hash = 0;
    return true;
}

bool quiet_covers(const struct quiet_lease *lease, int32_t priority)
{
    return lease != NULL && lease->is_settled && priority >= lease->priority && lease->announced_hash != 0 &&
           priority >= lease->announced_priority;
}

bool quiet_is_outdated(const struct quiet_lease *lease, int32_t priority)
{
    return lease != NULL && priority > lease->priority;
}
