#include "scheduler/departure.h"

#include "base/mem.h"
#include "core/names.h"

#define ENTRIES_MAX 16384
/* Counts from the handover's last message. It exceeds the placeholder's term plus the longest pause. */
#define RETENTION_MS 15000
/*
 * How long the candidates of the former leader's replica leave the vacancy to other replicas. The former
 * leader waits longer, so that the work moves to another process even if there is only one replica.
 */
#define REPLICA_PAUSE_MS 2000
#define LEADER_PAUSE_MS  2500

static struct departure *oldest(const struct departures *table)
{
    return list_is_empty(&table->by_time) ? NULL
                                          : CONTAINER_OF(table->by_time.next, struct departure, by_time);
}

static void remove_entry(struct departures *table, struct departure *departure)
{
    election_map_remove(&table->map, &departure->key);
    list_remove(&departure->by_time);
    mem_free(departure);
    table->n--;
}

void departures_init(struct departures *table, uint64_t seed, bool is_private)
{
    election_map_init(&table->map, seed);
    list_init(&table->by_time);
    atomic_init(&table->n, 0);
    table->is_private = is_private;
}

void departures_fini(struct departures *table)
{
    departures_expire(table, MONO_NEVER);
    election_map_fini(&table->map);
}

void departures_expire(struct departures *table, struct mono now)
{
    struct departure *at;
    while ((at = oldest(table)) != NULL && !mono_before(now, mono_add_ms(at->updated_at, RETENTION_MS))) {
        remove_entry(table, at);
    }
}

struct departure *departure_find(const struct departures *table, struct str kind, struct str election)
{
    return table->n > 0 ? election_map_find(&table->map, kind, election) : NULL;
}

struct departure *departure_put(struct departures *table, const struct peer_message *handover,
                                struct mono now)
{
    struct departure *departure = departure_find(table, handover->kind, handover->election);
    if (departure != NULL && departure->token > handover->token) {
        return NULL;
    }
    if (departure != NULL ? departure->token < handover->token : table->n == ENTRIES_MAX) {
        remove_entry(table, departure != NULL ? departure : oldest(table));
        departure = NULL;
    }
    if (departure == NULL) {
        departure = election_map_add(&table->map, sizeof *departure, handover->kind, handover->election);
        departure->token = handover->token;
        list_init(&departure->by_time);
        table->n++;
    }
    departure->is_step_down = str_eq(handover->candidate, STR(STEP_DOWN_NAME));
    departure->updated_at = now;
    departure->vacant_at = MONO_NEVER;
    list_move(&table->by_time, &departure->by_time);
    return departure;
}

void departure_note_lease(struct departures *table, struct str kind, struct str election, struct str leader,
                          uint64_t token)
{
    struct departure *departure = departure_find(table, kind, election);
    if (departure == NULL || leader.n == 0 || str_eq(leader, STR(STEP_DOWN_NAME))) {
        return;
    }
    if (token > departure->token) {
        remove_entry(table, departure);
    } else if (token == departure->token) {
        departure->leader_hash = str_hash(leader, table->map.seed);
        departure->replica_hash = str_hash(name_stem(leader), table->map.seed);
    }
}

void departure_note_event(struct departures *table, const struct election_event *event, struct mono now)
{
    departure_note_lease(table, event->kind, event->election, event->leader, event->token);
    struct departure *departure = departure_find(table, event->kind, event->election);
    if (departure == NULL || event->token <= departure->token) {
        return;
    }
    /* The entry has survived a later lease, so that lease is the placeholder's. */
    if (event->action == ACTION_HANDED_OVER) {
        departure_note_lease(table, event->kind, event->election, event->previous, departure->token);
    } else if (event->action != ACTION_ELECTED) {
        departure->vacant_at = now; /* A vacancy before the placeholder's lease does not count. */
    }
}

int64_t departure_pause_ms(const struct departures *table, const struct departure *departure,
                           struct str candidate, uint64_t past)
{
    if (departure == NULL || !departure->is_step_down) {
        return 0;
    }
    if (past == departure->token || str_hash(candidate, table->map.seed) == departure->leader_hash) {
        return LEADER_PAUSE_MS;
    }
    /* A private agent does not compare names, because replicas on one host have the same default name. */
    bool is_same_replica = table->is_private
                               ? departure->is_local
                               : str_hash(name_stem(candidate), table->map.seed) == departure->replica_hash;
    return is_same_replica ? REPLICA_PAUSE_MS : 0;
}

void departure_note_vacancy(struct departure *departure, struct mono now)
{
    if (departure != NULL) {
        departure->vacant_at = mono_min(departure->vacant_at, now);
    }
}

struct mono departure_paused_until(const struct departures *table, const struct departure *departure,
                                   struct str candidate, uint64_t past)
{
    int64_t pause_ms = departure_pause_ms(table, departure, candidate, past);
    if (pause_ms == 0) {
        return (struct mono){0};
    }
    return departure->vacant_at.us == MONO_NEVER.us ? MONO_NEVER
                                                    : mono_add_ms(departure->vacant_at, pause_ms);
}
