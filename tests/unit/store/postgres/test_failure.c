/* The causes and advice that failures of a PostgreSQL connection report. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/mem.h"
#include "store/postgres/failure.h"

#define CONNECTING "no response within 3 s while connecting"
#define POOL       "pool may be full, so connect directly or use a separate pool"
#define NETWORK \
    "; check the network, the server and its synchronous standbys, and look for " PG_OLD_TRANSACTION

static void a_timeout_names_the_pool_only_if_one_can_be_the_cause(void **state)
{
    static const struct {
        enum pg_awaited awaited;
        enum pg_route route;
        const char *text;
    } rows[] = {
        {PG_AWAITS_SOCKET, PG_ROUTE_POOLED, CONNECTING},
        {PG_AWAITS_LOGIN, PG_ROUTE_UNKNOWN, CONNECTING},
        {PG_AWAITS_LOGIN, PG_ROUTE_DIRECT, CONNECTING},
        {PG_AWAITS_LOGIN, PG_ROUTE_POOLED, CONNECTING "; the pooler's " POOL},
        {PG_AWAITS_RESPONSE, PG_ROUTE_UNKNOWN,
         "no response within 3 s; if this is a pooler, its " POOL NETWORK},
        {PG_AWAITS_RESPONSE, PG_ROUTE_DIRECT, "no response within 3 s" NETWORK},
        {PG_AWAITS_RESPONSE, PG_ROUTE_POOLED, "no response within 3 s; the pooler's " POOL NETWORK},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct pg_failure failure;
        pg_failure_of_timeout(&failure, 3000, rows[i].awaited, rows[i].route);
        assert_int_equal(failure.cause, PG_TIMEOUT);
        assert_string_equal(failure.text, rows[i].text);
    }
}

static void the_queue_timeout_of_pgbouncer_names_the_pool(void **state)
{
    struct pg_failure failure;
    pg_failure_of_query(&failure, "08P01", "query_wait_timeout");
    assert_int_equal(failure.cause, PG_TRANSIENT);
    assert_non_null(strstr(failure.text, POOL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_timeout_names_the_pool_only_if_one_can_be_the_cause),
        cmocka_unit_test(the_queue_timeout_of_pgbouncer_names_the_pool),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
