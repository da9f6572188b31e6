/* Which messages of the shared channel belong to a database. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/schema/channel.h"

static void a_label_applies_to_the_next_message_only(void **state)
{
    static const struct {
        const char *text;
        bool is_accepted;
    } rows[] = {
        {"without a database", true},
        {"database\t1", false},
        {"own", true},
        {"database\t0", false},
        {"foreign", false},
        {"without a database", true},
        {"database\t10", false},
        {"database\t1", false},
        {"own", true},
        {"database\tx", true},
        {"", true},
    };
    struct channel_filter filter = {0};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(channel_accepts(&filter, 1, str_of(rows[i].text)), rows[i].is_accepted);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_label_applies_to_the_next_message_only)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
