/* Whether a pod may hold the Lease. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "elector/eligibility.h"

#define WORKING  APPLICATION_WORKING
#define IN_DOUBT APPLICATION_IN_DOUBT
#define DOWN     APPLICATION_DOWN
#define IDLE     RELEASE_CHECK_IDLE
#define HOLDING  RELEASE_CHECK_HOLDING
#define NO_LEASE RELEASE_CHECK_NO_LEASE

static void a_pod_in_doubt_leads_only_if_it_cannot_release_the_lease(void **state)
{
    static const struct {
        /* is_healthy, application, is_stopping, holds_lease, lease_exists, current_check, permission */
        struct eligibility_inputs inputs;
        struct eligibility expected;
    } rows[] = {
        {{true, WORKING, false, false, true, IDLE, RELEASE_UNCHECKED}, {true, IDLE}},
        {{true, WORKING, true, true, true, HOLDING, RELEASE_ALLOWED}, {true, IDLE}},
        {{false, WORKING, false, true, true, IDLE, RELEASE_UNCHECKED}, {false, IDLE}},
        {{true, DOWN, false, true, true, HOLDING, RELEASE_DENIED}, {false, IDLE}},
        {{true, DOWN, false, false, false, NO_LEASE, RELEASE_DENIED}, {false, IDLE}},
        {{true, IN_DOUBT, false, true, true, IDLE, RELEASE_UNCHECKED}, {true, HOLDING}},
        {{true, IN_DOUBT, false, true, true, HOLDING, RELEASE_DENIED}, {true, HOLDING}},
        {{true, IN_DOUBT, false, true, true, HOLDING, RELEASE_ALLOWED}, {false, HOLDING}},
        {{false, IN_DOUBT, false, true, true, HOLDING, RELEASE_DENIED}, {false, HOLDING}},
        {{true, IN_DOUBT, true, true, true, HOLDING, RELEASE_DENIED}, {false, IDLE}},
        {{true, IN_DOUBT, false, false, true, NO_LEASE, RELEASE_DENIED}, {false, IDLE}},
        {{true, IN_DOUBT, false, false, false, HOLDING, RELEASE_DENIED}, {false, NO_LEASE}},
        {{true, IN_DOUBT, false, false, false, NO_LEASE, RELEASE_UNCHECKED}, {false, NO_LEASE}},
        {{true, IN_DOUBT, false, false, false, NO_LEASE, RELEASE_ALLOWED}, {false, NO_LEASE}},
        {{true, IN_DOUBT, false, false, false, NO_LEASE, RELEASE_DENIED}, {true, NO_LEASE}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct eligibility result = eligibility_decide(&rows[i].inputs);
        if (result.may_lead != rows[i].expected.may_lead ||
            result.next_check != rows[i].expected.next_check) {
            fail_msg("wrong result in row %zu", i);
        }
    }
}

static void a_release_is_delayed_while_the_application_may_be_working(void **state)
{
    static const struct {
        enum application_state application;
        bool has_working_container;
        bool is_healthy;
        enum release_permission permission;
        bool delays_release;
    } rows[] = {
        {APPLICATION_IN_DOUBT, true, true, RELEASE_ALLOWED, true},
        {APPLICATION_IN_DOUBT, true, true, RELEASE_DENIED, false},
        {APPLICATION_DOWN, true, true, RELEASE_UNCHECKED, true},
        {APPLICATION_DOWN, false, true, RELEASE_UNCHECKED, false},
        {APPLICATION_WORKING, true, false, RELEASE_UNCHECKED, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct eligibility_inputs inputs = {.is_healthy = rows[i].is_healthy,
                                            .application = rows[i].application,
                                            .has_working_container = rows[i].has_working_container,
                                            .holds_lease = true,
                                            .lease_exists = true,
                                            .permission = rows[i].permission};
        if (eligibility_decide(&inputs).delays_release != rows[i].delays_release) {
            fail_msg("row %zu", i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_release_is_delayed_while_the_application_may_be_working),
        cmocka_unit_test(a_pod_in_doubt_leads_only_if_it_cannot_release_the_lease)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
