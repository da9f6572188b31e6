#include "support.h"

#include <stdio.h>

#include "metrics/kinds.h"

static unsigned index_of(struct kinds *kinds, unsigned i)
{
    char name[16];
    int n = snprintf(name, sizeof name, "kind-%u", i);
    return kinds_index(kinds, str_from(name, (size_t)n));
}

static void kinds_keep_their_index(void **state)
{
    struct kinds kinds;
    kinds_init(&kinds);
    assert_int_equal(kinds_index(&kinds, STR("b")), 0);
    assert_int_equal(kinds_index(&kinds, STR("a")), 1);
    assert_int_equal(kinds_index(&kinds, STR("b")), 0);
    assert_int_equal(kinds_index(&kinds, STR("")), 2);
    assert_int_equal(kinds_count(&kinds), 3);
    assert_true(str_eq(kinds_name(&kinds, 0), STR("b")));
    assert_true(str_eq(kinds_name(&kinds, 1), STR("a")));
    assert_int_equal(kinds_name(&kinds, 2).n, 0);
    kinds_fini(&kinds);
}

static void kinds_beyond_the_bound_are_other(void **state)
{
    struct kinds kinds;
    kinds_init(&kinds);
    for (unsigned i = 0; i < METRICS_KINDS_MAX; i++) {
        assert_int_equal(index_of(&kinds, i), i);
    }
    for (unsigned i = METRICS_KINDS_MAX; i < 10 * METRICS_KINDS_MAX; i++) {
        assert_int_equal(index_of(&kinds, i), KINDS_OTHER);
    }
    assert_int_equal(kinds_count(&kinds), METRICS_KINDS_MAX);
    for (unsigned i = 0; i < METRICS_KINDS_MAX; i++) {
        assert_int_equal(index_of(&kinds, i), i);
    }
    kinds_fini(&kinds);
}

#define THREADS 4
#define ROUNDS  1000 /* A lookup rarely overlaps the insertion that fills the table. */

struct race {
    pthread_barrier_t barrier;
    struct kinds kinds;
    _Atomic(unsigned) wrong;
};

/* All threads add the same kinds in the same order, which determines their indexes. */
static void *add_kinds(void *arg)
{
    struct race *race = arg;
    for (int round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i <= METRICS_KINDS_MAX; i++) {
            unsigned expected = i < METRICS_KINDS_MAX ? i : KINDS_OTHER;
            if (kinds_index(&race->kinds, str_from((const char *)&i, sizeof i)) != expected) {
                race->wrong++;
            }
        }
        if (pthread_barrier_wait(&race->barrier) != 0) { /* true in one thread */
            kinds_fini(&race->kinds);
            kinds_init(&race->kinds);
        }
        pthread_barrier_wait(&race->barrier);
    }
    return NULL;
}

static void threads_agree_on_every_index(void **state)
{
    static struct race race;
    pthread_t threads[THREADS];
    kinds_init(&race.kinds);
    assert_int_equal(pthread_barrier_init(&race.barrier, NULL, THREADS), 0);
    for (int t = 0; t < THREADS; t++) {
        assert_int_equal(pthread_create(&threads[t], NULL, add_kinds, &race), 0);
    }
    for (int t = 0; t < THREADS; t++) {
        pthread_join(threads[t], NULL);
    }
    assert_int_equal(race.wrong, 0);
    pthread_barrier_destroy(&race.barrier);
    kinds_fini(&race.kinds);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(kinds_keep_their_index),
        cmocka_unit_test(kinds_beyond_the_bound_are_other),
        cmocka_unit_test(threads_agree_on_every_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
