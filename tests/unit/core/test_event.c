/* Events: their words are the API's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/event.h"

static void every_action_has_its_word(void **state)
{
    assert_string_equal(election_action_name(ACTION_ELECTED), "elected");
    assert_string_equal(election_action_name(ACTION_RESIGNED), "resigned");
    assert_string_equal(election_action_name(ACTION_HANDED_OVER), "handed_over");
    assert_string_equal(election_action_name(ACTION_EXPIRED), "expired");
    assert_string_equal(election_action_name(ACTION_STEPPED_DOWN), "stepped_down");
    assert_int_equal(ACTION_COUNT, 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_action_has_its_word),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
