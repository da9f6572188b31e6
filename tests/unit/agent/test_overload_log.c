#include "fixture.h"

#include "agent/overload_log.h"

static void overload_is_logged_once_a_minute_until_it_ends(void **state)
{
    static const struct {
        const char *line; /* NULL if nothing is logged. */
        int64_t second;
        uint64_t totals[METRICS_OVERLOADS];
    } rows[] = {
        {NULL, 1, {0, 0, 0}},
        {"store=5 cpu=0 tls=1", 2, {5, 0, 1}},
        {NULL, 31, {5, 0, 1}},
        {NULL, 32, {7, 0, 1}},
        {NULL, 61, {7, 3, 1}},
        {"store=2 cpu=4 tls=0", 62, {7, 4, 1}},
        {NULL, 63, {9, 4, 1}},
        {NULL, 92, {9, 4, 1}},
        {"info agent: agent is no longer overloaded", 93, {9, 4, 1}},
        {NULL, 94, {9, 4, 1}},
        {"store=0 cpu=0 tls=1", 95, {9, 4, 2}},
    };
    struct overload_log log = {.has_warned = false};
    fixture_init();
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        buf_clear(&fixture.log);
        overload_log_update(&log, rows[i].totals, (struct mono){rows[i].second * 1000000});
        assert_row(i, count_logged("overloaded") == (rows[i].line != NULL));
        assert_row(i, rows[i].line == NULL || count_logged(rows[i].line) == 1);
    }
    fixture_fini();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(overload_is_logged_once_a_minute_until_it_ends)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
