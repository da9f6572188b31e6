#include "api/observe/own_changes.h"

#include "base/mem.h"
#include "core/shards/name.h"

/* At this size the map starts again empty, which only costs detail in the next lines. */
#define ELECTIONS_MAX 20000
/* A crash lets all shards of a member expire, and one line reports that. */
#define GROUP_QUIET_MS 10000

struct logged_election {
    struct election_key key;
    enum election_action end; /* why the last lease ended; ACTION_COUNT during a lease */
    bool is_held_here;
    bool is_job;
    bool was_read_empty;
    bool was_granted_here;
    struct mono quiet_until; /* for the shards of the group with this name */
};

static void remove_entry(void *entry, void *elections)
{
    election_map_remove(elections, entry);
    mem_free(entry);
}

void own_changes_clear(struct election_map *elections)
{
    while (election_map_size(elections) > 0) {
        election_map_for_each(elections, remove_entry, elections);
    }
}

/* Invalidates the entries that earlier calls returned. */
static struct logged_election *entry_for(struct election_map *elections, struct str kind, struct str name)
{
    struct logged_election *entry = election_map_find(elections, kind, name);
    if (entry == NULL) {
        if (election_map_size(elections) >= ELECTIONS_MAX) {
            own_changes_clear(elections);
        }
        entry = election_map_add(elections, sizeof *entry, kind, name);
        entry->end = ACTION_COUNT;
    }
    return entry;
}

void own_changes_mark_job(struct election_map *elections, struct str kind, struct str election)
{
    entry_for(elections, kind, election)->is_job = true;
}

bool own_changes_is_job(const struct election_map *elections, struct str kind, struct str election)
{
    const struct logged_election *entry = election_map_find(elections, kind, election);
    return entry != NULL && entry->is_job;
}

void own_changes_note_empty_read(struct election_map *elections, struct str kind, struct str election)
{
    entry_for(elections, kind, election)->was_read_empty = true;
}

bool own_changes_note_grant(struct election_map *elections, struct str kind, struct str election)
{
    struct logged_election *entry = entry_for(elections, kind, election);
    bool may_be_new_job = entry->was_read_empty && !entry->was_granted_here;
    entry->was_granted_here = true;
    return may_be_new_job;
}

static bool is_group_due(struct logged_election *group, struct mono now)
{
    if (mono_before(now, group->quiet_until)) {
        return false;
    }
    group->quiet_until = mono_add_ms(now, GROUP_QUIET_MS);
    return true;
}

bool own_changes_select(struct election_map *elections, const struct election_event *event,
                        bool is_caused_here, struct mono now, enum election_action *previous_end)
{
    struct logged_election *entry = entry_for(elections, event->kind, event->election);
    bool is_grant = event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER;
    bool is_own = is_caused_here || entry->is_held_here;
    *previous_end = is_grant ? entry->end : ACTION_COUNT;
    entry->end = is_grant ? ACTION_COUNT : event->action;
    entry->is_held_here = is_grant && is_caused_here;

    bool has_expired = event->action == ACTION_EXPIRED || *previous_end == ACTION_EXPIRED;
    struct shard_name shard;
    if (shard_name_parse(event->election, &shard) && !shard.is_slot) {
        return is_own && has_expired && is_group_due(entry_for(elections, event->kind, shard.group), now);
    }
    return is_own && (has_expired || !entry->is_job);
}
