/*
 * Selects the leader changes that a private agent logs by default: those of its own replica's leases. Jobs and
 * shards change leaders routinely, so they are logged only after an expiry.
 *
 * Pure logic. The caller owns the map, whose entries are private to this module, and serializes all calls.
 */
#pragma once

#include "core/election_map.h"
#include "core/event.h"

/* Removes and frees all entries. */
void own_changes_clear(struct election_map *elections);

void own_changes_mark_job(struct election_map *elections, struct str kind, struct str election);
bool own_changes_is_job(const struct election_map *elections, struct str kind, struct str election);

/*
 * A new job has no record until its first leader writes one. Unlike other candidates, however, it reads the
 * checkpoint before it campaigns. own_changes_note_grant() returns true if the first grant to a client of this
 * agent follows such a read. That is only a hint, because an operator can read the checkpoint too.
 */
void own_changes_note_empty_read(struct election_map *elections, struct str kind, struct str election);
bool own_changes_note_grant(struct election_map *elections, struct str kind, struct str election);

/*
 * Call for every event, in order. Returns whether to log it. `is_caused_here` means that a client of this agent
 * made the change. For an `elected` event, *previous_end receives the reason why the previous lease ended.
 * It is ACTION_COUNT for other events, or if that reason is unknown.
 */
bool own_changes_select(struct election_map *elections, const struct election_event *event,
                        bool is_caused_here, struct mono now, enum election_action *previous_end);
