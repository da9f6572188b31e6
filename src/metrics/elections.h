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

#define METRICS_NAMED_MAX   100   /* The most elections that one metric family reports. */
#define METRICS_TRACKED_MAX 10000 /* The most elections that one table tracks. */

/* An election is reported once it has had this many leaders in the current and the previous window together. */
#define METRICS_RECENT_MIN 5
#define METRICS_WINDOW_US  INT64_C(300000000)

/* A candidate counts as waiting for this long after its last attempt. */
#define METRICS_WAITING_US INT64_C(30000000)

struct metrics_elections;

struct metrics_elections *metrics_elections_new(uint64_t seed);
void metrics_elections_free(struct metrics_elections *elections);

/* --- input --- */

void metrics_elections_new_leader(struct metrics_elections *elections, struct str kind, struct str election,
                                  struct mono now);

/* Excludes a job from the flapping metric, because every run of a job elects a new leader. */
void metrics_elections_mark_job(struct metrics_elections *elections, struct str kind, struct str election);

/*
 * Records that a candidate found no leader and was not elected. `reason` is a string literal, or NULL to keep
 * the previous one.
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
 * Lists the elections with the most leader changes recently. The value counts leaders since the election last
 * went two windows without a change.
 */
void metrics_elections_changing(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                struct metrics_election_list *out);

/* Lists the elections that have been vacant longest, and for at least a second. The value is in seconds. */
void metrics_elections_leaderless(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                  struct metrics_election_list *out);

/* Like metrics_elections_leaderless(), for shard groups. The group's name is in `election`. */
void metrics_elections_vacant_groups(struct metrics_elections *elections, struct mono now,
                                     struct arena *arena, struct metrics_election_list *out);
