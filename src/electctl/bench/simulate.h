/*
 * State shared by the simulation driver (simulate.c) and its candidates (candidate.c). The driver owns all of
 * it, and everything runs on one event loop.
 */
#pragma once

#include "agent_client/agent_client.h"
#include "base/random.h"
#include "electctl/bench/histogram.h"
#include "electctl/bench/safety_check.h"

/*
 * The faults that can be injected into a leader: FAULT(enum name, label in text output, key in JSON output).
 */
#define FAULTS(FAULT)                             \
    FAULT(CRASH, "crashes", "crashes")            \
    FAULT(PAUSE, "pauses", "pauses")              \
    FAULT(CUT, "lost responses", "lost_answers")  \
    FAULT(RESIGN, "resignations", "resignations") \
    FAULT(HANDOVER, "handovers", "handovers")

enum fault {
#define FAULT(name, word, key) FAULT_##name,
    FAULTS(FAULT)
#undef FAULT
        FAULT_COUNT
};

struct simulation {
    struct loop *loop;
    const char *kind;
    int32_t term_ms;
    int64_t interval_ms; /* retry interval of a candidate that lost */
    uint32_t faults;     /* percentage of renewals that are replaced by a fault */
    struct simulated_election *elections;
    uint32_t n_elections;
    struct simulated_candidate *candidates;
    uint32_t n_candidates;
    bool closing;
    uint64_t n_requests;
    uint64_t n_failed; /* requests whose outcome is unknown */
    uint64_t injected[FAULT_COUNT];
    struct histogram gaps; /* durations for which an election had no leader */
    uint64_t violations;
    struct buf report; /* descriptions of the first violations, one per line */
};

struct simulated_election {
    char name[SAFETY_CHECK_NAME_BYTES];
    struct safety_check checker;
    struct simulated_candidate *leader; /* the candidate that is acting as leader, or NULL */
};

enum candidate_state { CANDIDATE_CAMPAIGNING, CANDIDATE_LEADING, CANDIDATE_DOWN };

struct simulated_candidate {
    struct simulation *simulation;
    struct simulated_election *election;
    struct agent_client *client;
    char name[SAFETY_CHECK_NAME_BYTES];
    uint32_t number;
    uint32_t incarnation;
    bool uses_long_poll; /* campaigns wait at the agent instead of polling */
    enum candidate_state state;
    uint64_t token;
    uint64_t past;
    struct mono until;        /* the lease deadline while leading */
    uint64_t highest_at_send; /* highest token granted when the request was sent */
    bool has_request;
    struct election_request request;
    struct agent_call call;
    struct loop_timer timer;
};

/* Schedules the candidate's first campaign after a random delay. */
void candidate_start(struct simulated_candidate *candidate);

/*
 * Cancels the candidate's request and timer. If the candidate is the leader, it also sends a resignation.
 * candidate_is_idle() returns true once the resignation has completed.
 */
void candidate_stop(struct simulated_candidate *candidate);
bool candidate_is_idle(const struct simulated_candidate *candidate);
