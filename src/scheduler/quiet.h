/*
 * The leaders' priorities, as reported in PEER_LEADER_PRIORITY messages. A waiter that cannot preempt a lease
 * stays quiet in its later calls, and the leader's agent reports when that changes (DESIGN.md, "Quiet
 * waiters").
 *
 * The table is bounded and owns its entries. Pure logic, and private to src/scheduler; any thread that holds
 * the scheduler's lock may use it.
 */
#pragma once

#include <stdatomic.h>

#include "base/list.h"
#include "core/election_map.h"
#include "core/peer_message.h"

struct quiet_lease {
    struct election_key key;
    struct list by_time;
    uint64_t token;
    int32_t priority; /* The leader's. */
    struct mono reported_at;
    struct mono refresh_at;
    /* False after a poll, which makes no waiter quiet. */
    bool is_settled;
    unsigned repetitions; /* How many more renewals must repeat a changed priority. */
    /*
     * A hash of the local candidate whose announcement outlasts its call, or 0. It also stands for the other
     * local candidates, unless their priority is better.
     */
    uint64_t announced_hash;
    int32_t announced_priority;
};

struct quiet_table {
    struct election_map map;
    struct list by_time; /* All entries, least recently updated first. */
    atomic_size_t n;     /* Number of entries. May be read without the lock. */
};

void quiet_init(struct quiet_table *table, uint64_t seed);
void quiet_fini(struct quiet_table *table);
bool quiet_is_full(const struct quiet_table *table);

/* Returns NULL if the priority of the lease with this token is unknown. The token 0 matches any lease. */
struct quiet_lease *quiet_find(const struct quiet_table *table, struct str kind, struct str election,
                               uint64_t token);
/* Records a PEER_LEADER_PRIORITY message. Returns NULL if it is about an older lease than the entry. */
struct quiet_lease *quiet_put(struct quiet_table *table, const struct peer_message *message, bool is_settled,
                              struct mono now);
/* Removes the election's entry if its token is less than `token`. */
void quiet_remove(struct quiet_table *table, struct str kind, struct str election, uint64_t token);

/*
 * Returns true once per period. The first waiter must then challenge the leader again, in case a report of a
 * worse priority was lost or never sent. `lease` may be NULL.
 */
bool quiet_take_refresh(struct quiet_lease *lease, struct mono now);
/* Returns whether a waiter with this priority needs no announcement. `lease` may be NULL. */
bool quiet_covers(const struct quiet_lease *lease, int32_t priority);
/* Returns whether a renewal with this priority may let a quiet waiter preempt. `lease` may be NULL. */
bool quiet_is_outdated(const struct quiet_lease *lease, int32_t priority);
