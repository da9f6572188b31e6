/* store/redis/catalog/names.c: names of elections in order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/random.h"
#include "store/redis/catalog/names.h"

#define KIND STR("cron")

static void expect_names(struct redis_names *roster, struct str kind, const char *after, const char *expected)
{
    struct arena arena;
    struct str names[10];
    char joined[200] = "";
    arena_init(&arena, NULL, 0);
    size_t n = redis_names_page(roster, kind, str_of(after), names, 10, &arena);
    for (size_t i = 0; i < n; i++) {
        size_t at = strlen(joined);
        (void)snprintf(joined + at, sizeof joined - at, "%s%.*s", i > 0 ? " " : "", STR_ARG(names[i]));
    }
    assert_string_equal(joined, expected);
    arena_reset(&arena);
}

static void add(struct redis_names *roster, const char *kind, const char *election, int64_t at)
{
    assert_true(redis_names_add(roster, str_of(kind), str_of(election), (struct mono){at}));
}

static void names_of_a_kind_come_in_the_order_of_their_bytes(void **state)
{
    struct redis_names roster;
    assert_true(redis_names_init(&roster));
    add(&roster, "cron", "b", 1);
    add(&roster, "cron", "a/b", 1);
    add(&roster, "cron", "a", 1);
    add(&roster, "default", "a", 1);
    add(&roster, "cro", "z", 1);
    add(&roster, "cron", "b", 2);
    add(&roster, "cron", "\xc3\xa9", 1);
    expect_names(&roster, KIND, "", "a a/b b \xc3\xa9");
    expect_names(&roster, KIND, "a", "a/b b \xc3\xa9");
    expect_names(&roster, KIND, "a/", "a/b b \xc3\xa9");
    expect_names(&roster, KIND, "\xc3\xa9", "");
    expect_names(&roster, STR("cr"), "", "");
    redis_names_fini(&roster);
}

static void each_kind_is_named_once(void **state)
{
    struct redis_names roster;
    struct arena arena;
    struct str kinds[3];
    assert_true(redis_names_init(&roster));
    arena_init(&arena, NULL, 0);
    for (char name[] = "a"; name[0] < 'f'; name[0]++) {
        add(&roster, "cron", name, 1);
        add(&roster, "default", name, 1);
        add(&roster, "jobs", name, 1);
    }
    assert_int_equal(redis_names_kinds(&roster, STR(""), kinds, 2, &arena), 2);
    assert_true(str_eq(kinds[0], STR("cron")) && str_eq(kinds[1], STR("default")));
    assert_int_equal(redis_names_kinds(&roster, STR("default"), kinds, 3, &arena), 1);
    assert_true(str_eq(kinds[0], STR("jobs")));
    arena_reset(&arena);
    redis_names_fini(&roster);
}

static void what_was_heard_of_since_the_question_stays(void **state)
{
    struct redis_names roster;
    assert_true(redis_names_init(&roster));
    add(&roster, "cron", "old", 5);
    add(&roster, "cron", "new", 10);
    redis_names_drop(&roster, KIND, STR("old"), (struct mono){10});
    redis_names_drop(&roster, KIND, STR("new"), (struct mono){10});
    redis_names_drop(&roster, KIND, STR("never"), (struct mono){10});
    expect_names(&roster, KIND, "", "new");
    redis_names_fini(&roster);
}

/* Against a plain array, from a seed. */
static void a_sweep_in_steps_leaves_what_is_younger(void **state)
{
    struct redis_names roster;
    struct rng rng;
    struct redis_names_cursor place = {.kind_n = 0};
    int64_t seen[1000] = {0};
    size_t left = 0;
    rng_seed(&rng, 11);
    assert_true(redis_names_init(&roster));
    for (unsigned i = 0; i < 5000; i++) {
        char name[8];
        size_t which = (size_t)rng_below(&rng, 1000);
        (void)snprintf(name, sizeof name, "%zu", which);
        seen[which] = (int64_t)i + 1;
        add(&roster, which % 2 == 0 ? "even" : "odd", name, seen[which]);
    }
    for (unsigned i = 0; i < 1000; i++) {
        left += seen[i] >= 3000;
    }
    while (!redis_names_sweep(&roster, (struct mono){3000}, &place, 7)) {
    }
    assert_int_equal(roster.n, left);
    redis_names_clear(&roster);
    assert_int_equal(roster.n, 0);
    assert_int_equal(roster.bytes, 0);
    expect_names(&roster, STR("odd"), "", "");
    redis_names_fini(&roster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_of_a_kind_come_in_the_order_of_their_bytes),
        cmocka_unit_test(each_kind_is_named_once),
        cmocka_unit_test(what_was_heard_of_since_the_question_stays),
        cmocka_unit_test(a_sweep_in_steps_leaves_what_is_younger),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
