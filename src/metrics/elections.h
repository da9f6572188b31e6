/*
 * The state behind the metrics that have an election as a label. Clients choose the names, so both the memory
 * and the number of series are bounded, and the series that matter most to an operator are kept. struct
 * metrics owns this state. Any thread can call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"

#define METRICS_NAMED_MAX   100   /* The maximum number of elections that one metric reports. */
#define METRICS_TRACKED_MAX 10000 /* The maximum number of elections that are tracked for one metric. */

/*
 * An election is reported as changing often once it has had this many new leaders in the current and the
 * previous time window of METRICS_WINDOW_US.
 */
#define METRICS_RECENT_MIN 5
#define METRICS_WINDOW_US  INT64_C(300000000)

/* How long a vacancy is remembered after a candidate last reported it. */
#define METRICS_WAITING_US INT64_C(30000000)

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
 * Records that a campaign found no leader but was not elected. `reason`, a string literal, is the cause of
 * the vacancy. NULL keeps the previous reason.
 */
void metrics_elections_vacant(struct metrics_elections *elections, struct str kind, struct str election,
                              const char *reason, struct mono now);

/* Records that the election has a leader. Takes no lock unless some election is vacant. */
void metrics_elections_led(struct metrics_elections *elections, struct str kind, struct str election);

/*
 * Records whether a shard group with members has a vacant shard. A vacancy is forgotten after
 * METRICS_WAITING_US without a report.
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
};

/*
 * Lists the elections whose leader has recently changed most often, at least METRICS_RECENT_MIN times. A
 * row's value counts the election's new leaders, and resets after 2 * METRICS_WINDOW_US without a new leader.
 */
void metrics_elections_changing(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                struct metrics_election_list *out);

/*
 * Lists the elections that have been without a leader longest, ignoring vacancies under a second. A row's
 * value is the length of the vacancy in seconds.
 */
void metrics_elections_leaderless(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                  struct metrics_election_list *out);

/* Like metrics_elections_leaderless(), for shard groups. The group's name is in `election`. */
void metrics_elections_vacant_groups(struct metrics_elections *elections, struct mono now,
                                     struct arena *arena, struct metrics_election_list *out);
