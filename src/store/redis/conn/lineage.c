#include "store/redis/conn/lineage.h"

/* Returns the index of the server's entry, or of the least recently seen entry if it has none. */
static unsigned find(const struct redis_lineage *lineage, uint64_t id)
{
    unsigned oldest = 0;
    for (unsigned i = 0; i < LINEAGE_SERVERS; i++) {
        if (lineage->entries[i].server.id == id) {
            return i;
        }
        if (mono_before(lineage->entries[i].seen, lineage->entries[oldest].seen)) {
            oldest = i;
        }
    }
    return oldest;
}

static bool is_successor_of(const struct lineage_entry *a, const struct lineage_entry *b)
{
    return a->server.former_id != 0 && a->server.former_id == b->server.replication_id;
}

/*
 * Both servers report that they are the primary. Returns true if `a` is the real one, and `b` has that role
 * only because it restarted.
 *
 * The replication IDs are not enough to decide this. A replica that restarts as a primary from its RDB file
 * reports the same IDs as a promoted replica. The function therefore also uses the uptime.
 */
static bool outranks(const struct lineage_entry *a, const struct lineage_entry *b, struct mono now)
{
    if (b->server.has_replicas || !mono_before(now, a->alive_until) ||
        mono_sub(now, a->reached) >= LINEAGE_MOVED_MS * 1000) {
        return false;
    }
    if (a->server.has_replicas) {
        return b->young || !is_successor_of(b, a);
    }
    return a->server.former_id != 0 && b->young && !is_successor_of(b, a) &&
           mono_before(a->started, b->started);
}

static bool is_former(const struct redis_lineage *lineage, const struct lineage_entry *entry, struct mono now)
{
    for (unsigned i = 0; i < LINEAGE_SERVERS; i++) {
        const struct lineage_entry *other = &lineage->entries[i];
        bool replaces = is_successor_of(other, entry) &&
                        mono_sub(now, other->seen) < LINEAGE_REJECT_MS * 1000 && !outranks(entry, other, now);
        if (other != entry && !other->rejected && (replaces || outranks(other, entry, now))) {
            return true;
        }
    }
    return false;
}

void lineage_observe(struct redis_lineage *lineage, const struct lineage_server *server, struct mono sent_at,
                     struct mono now)
{
    unsigned index = find(lineage, server->id);
    struct lineage_entry *entry = &lineage->entries[index];
    bool accepted_before = entry->server.id == server->id && !entry->rejected;
    if (entry->server.id != server->id) {
        entry->started = mono_add_ms(now, -server->uptime_ms);
        entry->young = server->uptime_ms < LINEAGE_YOUNG_MS;
    }
    entry->server = *server;
    entry->seen = now;
    if (!server->recheck) {
        entry->reached = now;
    }
    entry->alive_until = mono_add_ms(now, LINEAGE_ALIVE_MS);
    entry->rejected = is_former(lineage, entry, now);
    if (entry->rejected) {
        return;
    }
    for (unsigned i = 0; i < LINEAGE_SERVERS; i++) {
        lineage->entries[i].rejected |= i != index && outranks(entry, &lineage->entries[i], now);
    }
    if (accepted_before && (index == lineage->last || !mono_before(lineage->since, sent_at))) {
        /* The primary is unchanged, or this reply was already in flight when another server took over. */
        return;
    }
    /*
     * The address has led to this server, then to another, and now to this one again. This server has not
     * restarted in between, because that would change its run_id, so both are running as primaries.
     */
    if (accepted_before && !lineage->entries[lineage->last].rejected &&
        mono_sub(now, lineage->since) < LINEAGE_OVERLAP_MS * 1000) {
        lineage->split_until = mono_add_ms(now, LINEAGE_SPLIT_MS);
    }
    lineage->last = index;
    lineage->since = now;
}

void lineage_lost(struct redis_lineage *lineage, uint64_t id)
{
    struct lineage_entry *entry = &lineage->entries[find(lineage, id)];
    if (entry->server.id == id) {
        entry->alive_until = entry->seen;
    }
}

enum lineage_status lineage_check(const struct redis_lineage *lineage, uint64_t id, struct mono now)
{
    const struct lineage_entry *entry = &lineage->entries[find(lineage, id)];
    if (mono_before(now, lineage->split_until)) {
        return LINEAGE_SPLIT;
    }
    return entry->server.id == id && is_former(lineage, entry, now) ? LINEAGE_FORMER : LINEAGE_CURRENT;
}
