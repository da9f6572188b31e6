#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "store/redis/conn/lineage.h"

#define DAY_MS INT64_C(86400000)

static const struct lineage_server original = {.id = 1, .replication_id = 10, .uptime_ms = DAY_MS};
static const struct lineage_server promoted = {
    .id = 2, .replication_id = 20, .former_id = 10, .uptime_ms = DAY_MS};
/* The original after a restart, empty or from its RDB file. */
static const struct lineage_server restarted[] = {{.id = 3, .replication_id = 30},
                                                  {.id = 3, .replication_id = 30, .former_id = 10}};

static struct lineage_server with_replicas(struct lineage_server server)
{
    server.has_replicas = true;
    return server;
}

static enum lineage_status observe(struct redis_lineage *lineage, struct lineage_server server, int64_t ms)
{
    lineage_observe(lineage, &server, (struct mono){ms * 1000 - 1}, (struct mono){ms * 1000});
    return lineage_check(lineage, server.id, (struct mono){ms * 1000});
}

/* In either order, and for longer than any time limit. */
static void expect_preferred(struct lineage_server current, struct lineage_server former)
{
    for (int former_first = 0; former_first < 2; former_first++) {
        struct redis_lineage lineage = {.last = 0};
        if (former_first) {
            assert_int_equal(observe(&lineage, former, 500), LINEAGE_CURRENT);
        }
        for (int64_t ms = 1000; ms < 3 * LINEAGE_REJECT_MS; ms += 1000) {
            assert_int_equal(observe(&lineage, current, ms), LINEAGE_CURRENT);
            assert_int_equal(observe(&lineage, former, ms + 500), LINEAGE_FORMER);
        }
    }
}

static void a_promoted_replica_replaces_a_primary_that_lingers(void **state)
{
    expect_preferred(promoted, original);
    expect_preferred(promoted, with_replicas(original));
    expect_preferred(with_replicas(promoted), with_replicas(original));
}

static void a_former_primary_is_accepted_once_its_successor_is_long_gone(void **state)
{
    struct redis_lineage lineage = {.last = 0};
    assert_int_equal(observe(&lineage, promoted, 1000), LINEAGE_CURRENT);
    assert_int_equal(observe(&lineage, original, 999 + LINEAGE_REJECT_MS), LINEAGE_FORMER);
    assert_int_equal(observe(&lineage, original, 1000 + LINEAGE_REJECT_MS), LINEAGE_CURRENT);
}

static void a_restarted_primary_does_not_displace_the_current_one(void **state)
{
    for (size_t i = 0; i < 2; i++) {
        expect_preferred(with_replicas(promoted), restarted[i]);
        expect_preferred(promoted, restarted[i]);
    }
}

static void a_replica_that_restarts_as_a_primary_is_not_a_successor(void **state)
{
    expect_preferred(with_replicas(original), restarted[1]);
}

static void a_restarted_server_is_accepted_when_the_current_one_fails(void **state)
{
    struct redis_lineage closed = {.last = 0};
    assert_int_equal(observe(&closed, with_replicas(original), 1000), LINEAGE_CURRENT);
    struct redis_lineage silent = closed;
    lineage_lost(&closed, original.id);
    assert_int_equal(observe(&closed, restarted[0], 1100), LINEAGE_CURRENT);
    assert_int_equal(observe(&silent, restarted[0], 1100), LINEAGE_FORMER);
    assert_int_equal(observe(&silent, restarted[0], 1000 + LINEAGE_ALIVE_MS), LINEAGE_CURRENT);
}

static void a_server_with_replicas_is_left_when_the_address_no_longer_leads_to_it(void **state)
{
    struct redis_lineage lineage = {.last = 0};
    struct lineage_server connected = with_replicas(original);
    assert_int_equal(observe(&lineage, connected, 1000), LINEAGE_CURRENT);
    connected.recheck = true;
    assert_int_equal(observe(&lineage, connected, LINEAGE_MOVED_MS), LINEAGE_CURRENT);
    assert_int_equal(observe(&lineage, restarted[0], LINEAGE_MOVED_MS + 500), LINEAGE_FORMER);
    assert_int_equal(observe(&lineage, restarted[0], LINEAGE_MOVED_MS + 1000), LINEAGE_CURRENT);
    assert_int_equal(observe(&lineage, connected, LINEAGE_MOVED_MS + 1500), LINEAGE_SPLIT);
}

static void independent_primaries_with_replicas_are_rejected(void **state)
{
    struct redis_lineage lineage = {.last = 0};
    assert_int_equal(observe(&lineage, with_replicas(original), 1000), LINEAGE_CURRENT);
    assert_int_equal(observe(&lineage, with_replicas(restarted[0]), 1100), LINEAGE_CURRENT);
    assert_int_equal(observe(&lineage, with_replicas(original), 1200), LINEAGE_SPLIT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_promoted_replica_replaces_a_primary_that_lingers),
        cmocka_unit_test(a_former_primary_is_accepted_once_its_successor_is_long_gone),
        cmocka_unit_test(a_restarted_primary_does_not_displace_the_current_one),
        cmocka_unit_test(a_replica_that_restarts_as_a_primary_is_not_a_successor),
        cmocka_unit_test(a_restarted_server_is_accepted_when_the_current_one_fails),
        cmocka_unit_test(a_server_with_replicas_is_left_when_the_address_no_longer_leads_to_it),
        cmocka_unit_test(independent_primaries_with_replicas_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
