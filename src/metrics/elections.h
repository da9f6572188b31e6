/*
 * Tracks elections for the metrics that have the election's name as a label. Clients can create any number of
 * elections, so memory use and the number of series are limited. Each metric reports only the worst cases,
 * such as the longest vacancies.
 *
 * struct metrics owns this state. Any thread can call these functions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"

#define METRICS_NAMED_MAX   100   /* The maximum number of elections that one metric reports. */
#define METRICS_TRACKED_MAX 10000 /* The maximum number of elections that are tracked for one metric. */

/*
 * metrics_elections_changing() lists an election only if it has had at least this many new leaders recently.
 * The count is the sum over two time windows of METRICS_WINDOW_US, the current one and the previous one.
 */
#define METRICS_RECENT_MIN 5
#define METRICS_WINDOW_US  INT64_C(300000000)

/*
 * An election or group stays listed as vacant for this long after its vacancy was last recorded. A candidate's
 * term extends that time up to METRICS_WAITING_MAX_US, because clients pause between attempts for a fraction of
 * their term, and alternate between agents.
 */
#define METRICS_WAITING_US     INT64_C(30000000)
#define METRICS_WAITING_MAX_US INT64_C(1800000000)

struct metrics_elections;

struct metrics_elections *metrics_elections_new(uint64_t seed);
void metrics_elections_free(struct metrics_elections *elections);

/* --- input --- */

void metrics_elections_new_leader(struct metrics_elections *elections, struct str kind, struct str election,
                                  struct mono now);

/*
 * Marks the election as a scheduled job, which excludes it from metrics_elections_changing(). Frequent leader
 * changes are normal for a job, because every run elects a new leader.
 */
void metrics_elections_mark_job(struct metrics_elections *elections, struct str kind, struct str election);

/*
 * Records that the election is vacant. Call it when a campaign fails although the election has no leader.
 * `reason` is the cause of the vacancy and must be a string literal. If `reason` is NULL, the previous reason
 * is kept. `term_ms` is the candidate's term, or 0 if it is unknown.
 */
void metrics_elections_vacant(struct metrics_elections *elections, struct str kind, struct str election,
                              const char *reason, int32_t term_ms, struct mono now);

/*
 * Records that the election has a leader. Takes a lock only if at least one election is recorded as vacant.
 */
void metrics_elections_led(struct metrics_elections *elections, struct str kind, struct str election);

/*
 * Records whether a shard group has a shard without an owner. Call it only for a group that has members. A
 * recorded vacancy expires METRICS_WAITING_US after the last call.
 */
void metrics_elections_group(struct metrics_elections *elections, struct str kind, struct str group,
                             bool has_vacancy, struct mono now);

/* --- output --- */

struct metrics_election {
    struct str kind;
    struct str election;
    const char *reason; /* Set only for vacant elections. */
    uint64_t value;
};

/* The elections that one metric reports. The strings are allocated in the caller's arena. */
struct metrics_election_list {
    struct metrics_election rows[METRICS_NAMED_MAX];
    size_t n;
    size_t total; /* The number of matching elections, including those beyond `rows`. */
    size_t
        dropped; /* The number beyond `rows`, without shards and slots, which their group's series cover. */
};

/*
 * Lists the elections whose leader has changed most often in the last two time windows (see
 * METRICS_RECENT_MIN). A row's value is a counter of the election's new leaders. The counter resets when the
 * election has had no new leader for 2 * METRICS_WINDOW_US.
 */
void metrics_elections_changing(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                struct metrics_election_list *out);

/*
 * Lists the elections that have been without a leader longest, ignoring vacancies under a second. A row's
 * value is the time in seconds from the first failed attempt to the last. It does not grow after the
 * candidates have left.
 */
void metrics_elections_leaderless(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                  struct metrics_election_list *out);

/*
 * Like metrics_elections_leaderless(), for shard groups. The group's name is in `election`, and the value is the
 * time since the vacancy began.
 */
void metrics_elections_vacant_groups(struct metrics_elections *elections, struct mono now,
                                     struct arena *arena, struct metrics_election_list *out);
