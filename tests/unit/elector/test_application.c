/* When a failing container makes the application count as down, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/mem.h"
#include "elector/application.h"

#define POLL_US INT64_C(5000000)

/*
 * Each character of `polls` is one response: r running, R running after a restart, f failing, t failing in a terminating
 * pod, u running but not ready, x API server unavailable, d permission denied. `expected` has a 1 where the application is
 * then down. S is a stalled pod with the owner strategy, and s with renew.
 */
static void check_with(bool needs_ready, bool holds, const char *polls, const char *expected)
{
    struct clock_fake clock;
    struct loop *loop;
    struct error error = ERROR_NONE;
    struct application application;
    struct kube_pod_call call = {.err = EA_OK};
    char down[16] = "";
    log_set_level(LOG_FATAL);
    clock_fake_init(&clock);
    assert_int_equal(loop_new(&loop, &(struct loop_options){.clock = &clock.clock}, &error), EA_OK);
    application_init(&application,
                     &(struct application_options){.loop = loop,
                                                   .container = "",
                                                   .needs_ready = needs_ready,
                                                   .is_owner = needs_ready || strchr(polls, 'S') != NULL});
    for (size_t i = 0; polls[i] != '\0'; i++) {
        call.err = polls[i] == 'x' ? EA_UNAVAILABLE : polls[i] == 'd' ? EA_DENIED : EA_OK;
        call.terminating = polls[i] == 't';
        call.stalled = polls[i] == 's' || polls[i] == 'S';
        call.application.failing = polls[i] == 'f' || polls[i] == 't';
        call.application.ready = polls[i] == 'r' || polls[i] == 'R';
        call.application.restarts += polls[i] == 'R';
        call.application.has_working_container = true;
        application_observe(&application, &call, holds);
        /* A Service skips a pod that is not ready. */
        assert_false(needs_ready && application.state == APPLICATION_IN_DOUBT);
        down[i] = application.state != APPLICATION_WORKING ? '1' : '0';
        clock_fake_advance_us(&clock, POLL_US);
        (void)loop_refresh(loop);
    }
    assert_string_equal(down, expected);
    application_fini(&application);
    loop_free(loop);
}

static void check(bool holds, const char *polls, const char *expected)
{
    check_with(false, holds, polls, expected);
}

static void readiness_counts_only_with_a_service(void **state)
{
    check_with(true, false, "uurur", "11010");
    check_with(true, true, "ruuruuur", "00000010");
    check_with(false, false, "uuuu", "0000");
    check_with(false, true, "uuuu", "0000");
}

static void unknown_readiness_stops_only_a_follower(void **state)
{
    check_with(true, false, "xxr", "110");
    check_with(true, true, "rxxxx", "00000");
    check_with(true, true, "rtttt", "00000");
}

static void a_follower_is_down_immediately_and_until_it_recovers(void **state)
{
    check(false, "rffR", "0110");
}

static void a_leader_is_down_after_the_grace_period(void **state)
{
    check(true, "rffffR", "000110");
}

static void a_leader_survives_single_crashes(void **state)
{
    check(true, "rfRrfRrfR", "000000000");
}

static void a_crash_loop_counts_although_the_container_runs_in_between(void **state)
{
    check(true, "fRf", "001");
}

static void a_terminating_leader_waits_for_all_its_containers(void **state)
{
    check(true, "rttttt", "000000");
}

static void an_outage_changes_nothing(void **state)
{
    check(true, "fxxxr", "00000");
    check(false, "fxx", "111");
}

static void a_missing_permission_does_not_prevent_an_election(void **state)
{
    check(false, "fdd", "110");
    check(false, "dd", "00");
}

static void a_single_403_counts_as_an_outage(void **state)
{
    check(true, "fdf", "001");
    check(true, "fxdf", "0001");
    check(true, "fddf", "0000");
}

static void a_stall_stops_only_a_leading_owner(void **state)
{
    check(true, "SSrSSSr", "0000010");
    check(true, "ssss", "0000");
    check(false, "SSSS", "0000");
    check(false, "fSr", "110");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stall_stops_only_a_leading_owner),
        cmocka_unit_test(readiness_counts_only_with_a_service),
        cmocka_unit_test(unknown_readiness_stops_only_a_follower),
        cmocka_unit_test(a_follower_is_down_immediately_and_until_it_recovers),
        cmocka_unit_test(a_leader_is_down_after_the_grace_period),
        cmocka_unit_test(a_leader_survives_single_crashes),
        cmocka_unit_test(a_crash_loop_counts_although_the_container_runs_in_between),
        cmocka_unit_test(a_terminating_leader_waits_for_all_its_containers),
        cmocka_unit_test(a_single_403_counts_as_an_outage),
        cmocka_unit_test(an_outage_changes_nothing),
        cmocka_unit_test(a_missing_permission_does_not_prevent_an_election),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
