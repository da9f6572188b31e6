/* When the store stops using LISTEN and NOTIFY, tests them, and reports their failure. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/postgres/notifications.h"

static void only_a_failed_test_is_reported(void **state)
{
    static const struct {
        enum pg_notifications_state before;
        enum pg_notifications_event event;
        enum pg_notifications_state after;
        bool is_reported;
        int64_t test_in_ms; /* -1 if no test is needed */
    } rows[] = {
        {PG_NOTIFICATIONS_WORKING, PG_MESSAGE_FAILED, PG_NOTIFICATIONS_SUSPECT, false, 0},
        {PG_NOTIFICATIONS_SUSPECT, PG_TEST_SUCCEEDED, PG_NOTIFICATIONS_WORKING, false, -1},
        {PG_NOTIFICATIONS_SUSPECT, PG_TEST_FAILED, PG_NOTIFICATIONS_FAILING, true, 60000},
        {PG_NOTIFICATIONS_FAILING, PG_TEST_FAILED, PG_NOTIFICATIONS_FAILING, false, 60000},
        {PG_NOTIFICATIONS_FAILING, PG_MESSAGE_FAILED, PG_NOTIFICATIONS_FAILING, false, 0},
        {PG_NOTIFICATIONS_FAILING, PG_TEST_SUCCEEDED, PG_NOTIFICATIONS_WORKING, true, -1},
    };
    const struct mono now = {0};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct pg_notifications notifications = {.state = rows[i].before};
        int64_t ms = rows[i].test_in_ms;
        assert_int_equal(pg_notifications_record(&notifications, rows[i].event, now), rows[i].is_reported);
        assert_int_equal(notifications.state, rows[i].after);
        assert_false(pg_notifications_need_test(&notifications, mono_add_ms(now, ms < 0 ? 1000000 : ms - 1)));
        assert_int_equal(pg_notifications_need_test(&notifications, mono_add_ms(now, ms)), ms >= 0);
    }
}

static void writes_get_through_if_only_the_test_succeeds(void **state)
{
    struct pg_notifications notifications = {.state = PG_NOTIFICATIONS_SUSPECT};
    const struct mono now = {0};
    assert_false(pg_notifications_record(&notifications, PG_TEST_SUCCEEDED, now));
    assert_false(pg_notifications_record(&notifications, PG_MESSAGE_FAILED, now));
    assert_false(pg_notifications_are_used(&notifications));
    assert_false(pg_notifications_need_test(&notifications, mono_add_ms(now, 4999)));
    assert_true(pg_notifications_need_test(&notifications, mono_add_ms(now, 5000)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_failed_test_is_reported),
        cmocka_unit_test(writes_get_through_if_only_the_test_succeeds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
