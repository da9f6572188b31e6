#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/run/ending.h"

static void a_command_that_was_stopped_has_not_succeeded(void **state)
{
    static const struct {
        struct command_ending ending;
        bool is_job;
        int code;
        enum job_result result;
    } rows[] = {
        {{0}, true, 0, JOB_RESULT_SUCCEEDED},
        {{3}, true, 3, JOB_RESULT_FAILED},
        {{0, RUN_EXIT_ABORTED}, true, RUN_EXIT_ABORTED, JOB_RESULT_ABORTED},
        {{0, RUN_EXIT_ABORTED, .is_lost = true}, true, RUN_EXIT_ABORTED, JOB_RESULT_LOST},
        {{0, RUN_EXIT_TIMEOUT, SIGTERM}, true, RUN_EXIT_TIMEOUT, JOB_RESULT_TIMEOUT},
        {{0, 0, SIGTERM}, true, 143, JOB_RESULT_ABORTED},
        {{3, 0, SIGTERM}, true, 3, JOB_RESULT_ABORTED},
        {{0, 0, SIGTERM}, false, 0, JOB_RESULT_ABORTED},
        {{0, 0, SIGTERM, .is_detached = true}, false, 143, JOB_RESULT_ABORTED},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct run_state run = {.options = &(struct run_options){0}, .is_job = rows[i].is_job};
        struct ending_decision decision = ending_decide(&run, &rows[i].ending);
        if (decision.code != rows[i].code || decision.result != rows[i].result) {
            fail_msg("row %zu: %d, %s", i, decision.code, job_result_name(decision.result));
        }
    }
}

static void a_failing_host_stops_preempting_for_up_to_an_hour(void **state)
{
    static const struct {
        struct command_ending ending;
        uint32_t priority;
        bool restart;
        bool demotes;
        int64_t backoff_ms;
    } rows[] = {
        {{.has_failed = true}, 1, true, true, 30000},
        {{.has_failed = true}, 0, true, false, 0},
        {{.has_failed = true}, 1, false, false, 0},
        {{.has_failed = true, .exit_signal = SIGTERM}, 1, true, false, 0},
        {{.has_failed = true, .ran_ms = 599999, .backoff_ms = 60000}, 1, true, true, 120000},
        {{.has_failed = true, .ran_ms = 600000, .backoff_ms = 60000}, 1, true, true, 30000},
        {{.has_failed = true, .backoff_ms = 1920000}, 1, true, true, 3600000},
        {{.backoff_ms = 60000}, 1, true, false, 60000},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct run_options options = {.priority = rows[i].priority, .restart = rows[i].restart};
        struct ending_decision decision =
            ending_decide(&(struct run_state){.options = &options}, &rows[i].ending);
        if (decision.demotes != rows[i].demotes || decision.backoff_ms != rows[i].backoff_ms) {
            fail_msg("row %zu: %d, %d ms", i, decision.demotes, (int)decision.backoff_ms);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_command_that_was_stopped_has_not_succeeded),
        cmocka_unit_test(a_failing_host_stops_preempting_for_up_to_an_hour),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
