#include "scheduler/deference.h"

void deference_step_down(struct deference *deference)
{
    deference->state = DEFERENCE_TO_NEXT_LEADER;
}

void deference_assume_handover(struct deference *deference)
{
    deference->state = DEFERENCE_TO_NEXT_LEADER;
    deference->is_assumed = true;
}

void deference_retract_assumption(struct deference *deference)
{
    if (deference->is_assumed) {
        deference->state = DEFERENCE_NONE;
        deference->successor_token = 0;
    }
}

void deference_note_leader(struct deference *deference, uint64_t name_hash, uint64_t token, bool is_interim)
{
    if (deference->state == DEFERENCE_TO_NEXT_LEADER) {
        /* Another candidate can lead briefly before the target, if its agent learned of the handover too late. */
        deference->state = is_interim ? DEFERENCE_TO_NEXT_LEADER : DEFERENCE_TO_SUCCESSOR;
        deference->successor_hash = name_hash;
        deference->successor_token = token;
    } else if (deference->state == DEFERENCE_TO_SUCCESSOR && deference->successor_hash == name_hash) {
        deference->successor_token = token;
    } else {
        deference->state = DEFERENCE_NONE;
    }
}

void deference_note_handover(struct deference *deference, uint64_t token)
{
    deference->successor_token = token;
}

void deference_note_vacancy(struct deference *deference)
{
    if (deference->state == DEFERENCE_TO_SUCCESSOR) {
        deference->state = DEFERENCE_NONE;
    }
}

void deference_end(struct deference *deference)
{
    deference->state = DEFERENCE_NONE;
    deference->is_assumed = false;
}

bool deference_protects(const struct deference *deference, uint64_t token)
{
    return deference->state == DEFERENCE_TO_NEXT_LEADER || deference->successor_token == token;
}
