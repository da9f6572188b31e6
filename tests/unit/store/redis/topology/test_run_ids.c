/* conn/lineage.c: when the run IDs at an address prove that it leads to independent servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/redis/conn/lineage.h"

enum { A = 1, B, C, D, E };

static bool asked_and_heard(struct redis_lineage *twins, uint64_t id, struct mono asked, struct mono now)
{
    lineage_observe(twins, &(struct lineage_server){.id = id, .replication_id = id}, asked, now);
    return lineage_check(twins, id, now) == LINEAGE_CURRENT;
}

/* Asked a millisecond before it answers. */
static bool heard(struct redis_lineage *twins, uint64_t id, int64_t ms)
{
    return asked_and_heard(twins, id, (struct mono){(ms - 1) * 1000}, (struct mono){ms * 1000});
}

static void a_server_that_restarts_is_another_one_each_time(void **state)
{
    struct redis_lineage twins = {.last = 0};
    for (uint64_t id = A; id < 100; id++) {
        assert_true(heard(&twins, id, (int64_t)id * 50));
        assert_true(heard(&twins, id, (int64_t)id * 50 + 20));
    }
}

static void one_that_answers_again_behind_another_lives_beside_it(void **state)
{
    struct redis_lineage twins = {.last = 0};
    assert_true(heard(&twins, A, 1000));
    assert_true(heard(&twins, B, 1100));
    assert_false(heard(&twins, A, 1200));
    assert_false(heard(&twins, A, 1200 + LINEAGE_SPLIT_MS - 1));
    assert_true(heard(&twins, A, 1200 + LINEAGE_SPLIT_MS)); /* it was alone since */
}

static void more_servers_than_are_remembered_are_found_out_by_a_connection_that_stays(void **state)
{
    struct redis_lineage twins = {.last = 0};
    bool one = true;
    for (uint64_t scout = B; scout < B + 10; scout++) {
        one = heard(&twins, scout, (int64_t)scout * 30000) && one;
        one = heard(&twins, A, (int64_t)scout * 30000 + 500) && one;
    }
    assert_false(one);
}

static void an_answer_that_was_under_way_proves_nothing(void **state)
{
    struct redis_lineage twins = {.last = 0};
    assert_true(heard(&twins, A, 1000));
    assert_true(heard(&twins, B, 1100));
    assert_true(asked_and_heard(&twins, A, (struct mono){1050000}, (struct mono){1200000}));
}

static void a_master_that_was_a_replica_meanwhile_is_taken_back(void **state)
{
    struct redis_lineage twins = {.last = 0};
    assert_true(heard(&twins, A, 1000));
    assert_true(heard(&twins, B, 5000));
    assert_true(heard(&twins, A, 5000 + LINEAGE_OVERLAP_MS));
    assert_true(heard(&twins, A, 6000 + LINEAGE_OVERLAP_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_server_that_restarts_is_another_one_each_time),
        cmocka_unit_test(one_that_answers_again_behind_another_lives_beside_it),
        cmocka_unit_test(more_servers_than_are_remembered_are_found_out_by_a_connection_that_stays),
        cmocka_unit_test(an_answer_that_was_under_way_proves_nothing),
        cmocka_unit_test(a_master_that_was_a_replica_meanwhile_is_taken_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
