/*
 * A former leader does not preempt the candidate that it made way for, even if its own priority is better.
 * Otherwise it would undo a step-down or a handover.
 *
 *   any state       -> TO_NEXT_LEADER   It steps down, or assumes a handover.
 *   TO_NEXT_LEADER  -> TO_SUCCESSOR     It reads a lease, other than an interim leader's.
 *   TO_SUCCESSOR    -> NONE             It sees a vacancy, or another leader.
 *   any state       -> NONE             It leads again, or its assumption is retracted.
 *
 * The struct is part of a waiter, and the scheduler's lock protects it while the waiter is in a queue. A zeroed
 * struct defers to nobody.
 */
#pragma once

#include <stdint.h>

enum deference_state {
    DEFERENCE_NONE,
    DEFERENCE_TO_NEXT_LEADER, /* The successor is not known yet. */
    /* The successor is recognized by name, because it gets a second token if it claims a handover elsewhere. */
    DEFERENCE_TO_SUCCESSOR,
};

struct deference {
    enum deference_state state;
    /* The lease was replaced before it expired, which suggests a handover. A late event can disprove that. */
    bool is_assumed;
    uint64_t successor_hash; /* Of the successor's name. Applies in DEFERENCE_TO_SUCCESSOR. */
    /* The successor's latest lease, or 0. That lease is protected in every state. */
    uint64_t successor_token;
};

void deference_step_down(struct deference *deference);
void deference_assume_handover(struct deference *deference);
/* Call if the lease turns out to have been resigned or to have expired, so that there was no handover. */
void deference_retract_assumption(struct deference *deference);
/*
 * Call for each later lease that the former leader reads. `is_interim` means that a handover to a different
 * candidate is still in progress.
 */
void deference_note_leader(struct deference *deference, uint64_t name_hash, uint64_t token, bool is_interim);
/* Call if the store reports that the lease was handed over, with the new fencing token. */
void deference_note_handover(struct deference *deference, uint64_t token);
void deference_note_vacancy(struct deference *deference);
/* Call when the former leader leads again. */
void deference_end(struct deference *deference);

/* Returns whether the former leader must not preempt the lease with this fencing token. */
bool deference_protects(const struct deference *deference, uint64_t token);
