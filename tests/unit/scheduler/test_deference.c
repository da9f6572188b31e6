/* Which leases a former leader must not preempt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "scheduler/deference.h"

/*
 * The events are a step-down (S), an assumed handover (H), its retraction (R), a vacancy (V), leading again (L),
 * and a new lease of candidate `a`, `b` or the interim leader `i`. Returns the last lease's token.
 */
static uint64_t apply(struct deference *deference, const char *events)
{
    uint64_t token = 0;
    for (; *events != '\0'; events++) {
        switch (*events) {
        case 'S':
            deference_step_down(deference);
            break;
        case 'H':
            deference_assume_handover(deference);
            break;
        case 'R':
            deference_retract_assumption(deference);
            break;
        case 'V':
            deference_note_vacancy(deference);
            break;
        case 'L':
            deference_end(deference);
            break;
        default:
            deference_note_leader(deference, (uint64_t)*events, ++token, *events == 'i');
        }
    }
    return token;
}

static void a_former_leader_defers_only_to_its_successor(void **state)
{
    static const struct {
        const char *events;
        bool protects_last_lease;
    } rows[] = {
        {"a", false},   {"Sa", true},    {"Ha", true},  {"Saa", true},  {"Sab", false},  {"Saba", false},
        {"SVa", true},  {"SaVa", false}, {"SaV", true}, {"Si", true},   {"Sia", true},   {"Siab", false},
        {"HRa", false}, {"HaR", false},  {"SaR", true}, {"SLa", false}, {"HLSaR", true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct deference deference = {.state = DEFERENCE_NONE};
        uint64_t token = apply(&deference, rows[i].events);
        if (deference_protects(&deference, token) != rows[i].protects_last_lease) {
            fail_msg("wrong result after %s", rows[i].events);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_former_leader_defers_only_to_its_successor)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
