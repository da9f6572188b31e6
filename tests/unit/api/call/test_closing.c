/* The leases that a private agent remembers for its closing phase. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/call/closing.h"

static void a_renewal_continues_a_lease_and_a_new_token_replaces_it(void **state)
{
    for (uint64_t token = 7; token <= 8; token++) {
        bool is_renewal = token == 7;
        struct mono now = {1000000};
        struct closing_leases *leases = closing_leases_new();
        assert_non_null(leases);
        struct closing *closing = closing_new(leases);
        struct election_request request = {.kind = STR("default"),
                                           .election = STR("job"),
                                           .candidate = STR("a"),
                                           .term_ms = 60000,
                                           .lease.token = 7};
        closing_note_lease(closing, &request, CLOSING_BY_DRAIN, now);
        request.lease.token = token;
        request.term_ms = 3000;
        closing_note_lease(closing, &request, CLOSING_NO_NOTICE, now);

        assert_int_equal(closing_is_streamed(closing, &request, now), is_renewal);
        assert_int_equal(closing_leases_need_agent(leases, now), is_renewal);
        closing_note_connect(closing);
        closing_begin(closing, now);
        assert_false(closing_try_end(closing, mono_add_ms(now, 2999)));
        assert_int_equal(closing_try_end(closing, mono_add_ms(now, 3000)), !is_renewal);
        closing_free(closing);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_renewal_continues_a_lease_and_a_new_token_replaces_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
