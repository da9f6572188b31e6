/* State shared by the simulation driver (simulate.c) and its candidates (candidate.c). */
#pragma once

#include "agent_client/agent_client.h"
#include "base/random.h"
#include "electctl/bench/histogram.h"
#include "electctl/bench/safety_check.h"

/* What happens to a leader, one of them at a time. FAULT(NAME, word, key in JSON) */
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
    int64_t interval_ms; /* between two campaigns of a candidate that lost */
    uint32_t faults;     /* of 100 steps of a leader */
    struct simulated_election *elections;
    uint32_t n_elections;
    struct simulated_candidate *candidates;
    uint32_t n_candidates;
    bool closing;
    uint64_t n_requests;
    uint64_t n_failed; /* no answer, or none that decides */
    uint64_t injected[FAULT_COUNT];
    struct histogram gaps; /* without a leader */
    uint64_t violations;
    struct buf report; /* the first of them, a line each */
};

struct simulated_election {
    char name[SAFETY_CHECK_NAME_BYTES];
    struct safety_check checker;
    struct simulated_candidate *leader; /* who believes so; NULL: nobody is known to */
};

enum candidate_state { CANDIDATE_CAMPAIGNING, CANDIDATE_LEADING, CANDIDATE_DOWN };

struct simulated_candidate {
    struct simulation *simulation;
    struct simulated_election *election;
    struct agent_client *client;
    char name[SAFETY_CHECK_NAME_BYTES];
    uint32_t number;
    uint32_t incarnation;
    bool uses_long_poll; /* at the agent, instead of asking again and again */
    enum candidate_state state;
    uint64_t token;
    uint64_t past;
    struct mono until;        /* leading: its validity */
    uint64_t highest_at_send; /* when it asked */
    bool has_request;
    struct election_request request;
    struct agent_call call;
    struct loop_timer timer;
};

/* Begins to stand, a moment later. */
void candidate_start(struct simulated_candidate *candidate);

/* Asks nothing more; a leader resigns, which candidate_is_idle() waits for. */
void candidate_stop(struct simulated_candidate *candidate);
bool candidate_is_idle(const struct simulated_candidate *candidate);
