#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/access/election_limit.h"
#include "base/mem.h"

static void the_reserve_admits_smaller_kinds_as_it_fills(void **state)
{
    (void)state;
    static const struct {
        uint64_t limit;
        uint64_t total;
        uint64_t own;
        bool fits;
    } rows[] = {
        {1000, 1000, 499, true},  {1000, 1000, 500, false}, {1000, 1050, 249, true},
        {1000, 1050, 250, false}, {1000, 1099, 0, true},    {1000, 1100, 0, false},
        {1000, 1101, 0, false},   {10, 10, 0, true},        {9, 9, 0, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(election_limit_fits_reserve(rows[i].limit, rows[i].total, rows[i].own),
                         rows[i].fits);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_reserve_admits_smaller_kinds_as_it_fills),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
