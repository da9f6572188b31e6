/*
 * The leases that a handover with drain is ending, at this agent or another. An entry serves two rules of
 * DESIGN.md: the lease is extended for the drain (H1), and after a step-down, the former leader's
 * replica campaigns last (H2).
 *
 * The table owns its entries. Pure logic, and private to src/scheduler; any thread that holds the scheduler's
 * lock may use it.
 */
#pragma once

#include <stdatomic.h>

#include "base/list.h"
#include "core/election_map.h"
#include "core/peer_message.h"

struct departure {
    struct election_key key;
    struct list by_time;
    uint64_t token;                /* The fencing token of the lease that is ending. */
    uint64_t leader_hash;          /* Of its leader's name, or 0 while that is unknown. */
    uint64_t replica_hash;         /* Of that name without its suffix. */
    struct mono updated_at;        /* The last sign of the handover. */
    struct mono vacant_at;         /* When the pause began, or MONO_NEVER. */
    struct mono first_extended_at; /* These two are valid with `is_extended`. */
    struct mono extended_at;
    bool is_step_down;
    bool is_local;    /* This agent has told the leader to stop. */
    bool is_extended; /* This agent has extended the lease for the drain. */
};

struct departures {
    struct election_map map;
    struct list by_time; /* All entries, least recently updated first. */
    atomic_size_t n;     /* Number of entries. May be read without the lock. */
    bool is_private;     /* All of this agent's candidates belong to one replica. */
};

void departures_init(struct departures *table, uint64_t seed, bool is_private);
void departures_fini(struct departures *table);
/* Removes the entries whose handover ended long ago. */
void departures_expire(struct departures *table, struct mono now);

/* Returns NULL if the election has no entry. */
struct departure *departure_find(const struct departures *table, struct str kind, struct str election);
/*
 * Records the handover in a PEER_STEP_DOWN message. Returns NULL if the message is about an older lease than
 * the election's entry.
 */
struct departure *departure_put(struct departures *table, const struct peer_message *handover,
                                struct mono now);
/*
 * Call for each lease that the store reports. Learns the name of the departing leader, and removes the entry
 * once there is a successor.
 */
void departure_note_lease(struct departures *table, struct str kind, struct str election, struct str leader,
                          uint64_t token);
void departure_note_event(struct departures *table, const struct election_event *event, struct mono now);

/* Returns how long the candidate must leave a vacancy to others. `departure` may be NULL. */
int64_t departure_pause_ms(const struct departures *table, const struct departure *departure,
                           struct str candidate, uint64_t past);
/* Starts the pause, unless it has already begun. `departure` may be NULL. */
void departure_note_vacancy(struct departure *departure, struct mono now);
/* Returns the end of the candidate's pause: 0 if it has none, or MONO_NEVER if the pause has not begun. */
struct mono departure_paused_until(const struct departures *table, const struct departure *departure,
                                   struct str candidate, uint64_t past);
