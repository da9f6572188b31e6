/*
 * The state behind the series that name an election. Clients choose the names, so both the memory and the number of
 * series are bounded, and the series that matter most to an operator are kept. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"

#define METRICS_NAMED_MAX   100   /* elections in each of the two families */
#define METRICS_TRACKED_MAX 10000 /* elections in each of the two tables */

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

/* Every run of a job has a new leader, which is not flapping. */
void metrics_elections_mark_job(struct metrics_elections *elections, struct str kind, struct str election);

/* A candidate found no leader and was not elected. `reason` is a literal, or NULL to keep the previous one. */
void metrics_elections_vacant(struct metrics_elections *elections, struct str kind, struct str election,
                              const char *reason, struct mono now);

/* The election has a leader. Takes no lock unless some election is vacant. */
void metrics_elections_led(struct metrics_elections *elections, struct str kind, struct str election);

/* Whether a shard group with members has a vacant shard. A vacancy is forgotten after METRICS_WAITING_US without a report. */
void metrics_elections_group(struct metrics_elections *elections, struct str kind, struct str group,
                             bool has_vacancy, struct mono now);

/* --- output --- */

struct metrics_election {
    struct str kind;
    struct str election;
    const char *reason; /* vacant elections only */
    uint64_t value;
};

/* The strings are in the caller's arena. */
struct metrics_election_list {
    struct metrics_election rows[METRICS_NAMED_MAX];
    size_t n;
    size_t total; /* including those that did not fit */
};

/* The elections with the most recent leaders. The value counts leaders since the election was last quiet for two windows. */
void metrics_elections_changing(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                struct metrics_election_list *out);

/* The elections that have been vacant longest, at least for a second. The value is in seconds. */
void metrics_elections_leaderless(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                  struct metrics_election_list *out);

/* The same for shard groups, with the group's name in `election`. */
void metrics_elections_vacant_groups(struct metrics_elections *elections, struct mono now,
                                     struct arena *arena, struct metrics_election_list *out);
