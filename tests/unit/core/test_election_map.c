/* The map keyed by kind and election name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/election_map.h"

struct counter {
    struct election_key key;
    int visits;
};

static struct counter *add(struct election_map *map, struct str kind, struct str election)
{
    return election_map_add(map, sizeof(struct counter), kind, election);
}

static void count_visit(void *entry, void *arg)
{
    struct counter *counter = entry;
    counter->visits++;
}

static void remove_entry(void *entry, void *map)
{
    election_map_remove(map, entry);
    mem_free(entry);
}

static void destroy(struct election_map *map)
{
    election_map_for_each(map, remove_entry, map);
    assert_int_equal(election_map_size(map), 0);
    election_map_fini(map);
}

static void both_names_form_the_key(void **state)
{
    struct election_map map;
    election_map_init(&map, 1);
    assert_null(election_map_find(&map, STR("a"), STR("bc")));
    struct counter *first = add(&map, STR("a"), STR("bc"));
    struct counter *second = add(&map, STR("ab"), STR("c"));
    struct counter *unnamed = add(&map, STR("a"), (struct str){NULL, 0});
    assert_ptr_equal(election_map_find(&map, STR("a"), STR("bc")), first);
    assert_ptr_equal(election_map_find(&map, STR("ab"), STR("c")), second);
    assert_ptr_equal(election_map_find(&map, STR("a"), STR("")), unnamed);
    assert_null(election_map_find(&map, STR("a"), STR("c")));
    remove_entry(first, &map);
    assert_null(election_map_find(&map, STR("a"), STR("bc")));
    assert_int_equal(election_map_size(&map), 2);
    destroy(&map);
}

static void an_entry_is_zeroed_and_owns_its_names(void **state)
{
    struct election_map map;
    char name[] = "job";
    election_map_init(&map, 2);
    const struct counter *counter = add(&map, str_of(name), str_of(name));
    name[0] = 'x';
    assert_int_equal(counter->visits, 0);
    assert_true(str_eq(counter->key.kind, STR("job")) && str_eq(counter->key.election, STR("job")));
    destroy(&map);
}

static void for_each_visits_every_entry_once(void **state)
{
    struct election_map map;
    struct counter *counters[1000];
    election_map_init(&map, 3);
    for (size_t i = 0; i < ARRAY_LENGTH(counters); i++) {
        counters[i] = add(&map, STR("kind"), str_from((const char *)&i, sizeof i));
    }
    election_map_for_each(&map, count_visit, NULL);
    for (size_t i = 0; i < ARRAY_LENGTH(counters); i++) {
        assert_int_equal(counters[i]->visits, 1);
    }
    destroy(&map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_names_form_the_key),
        cmocka_unit_test(an_entry_is_zeroed_and_owns_its_names),
        cmocka_unit_test(for_each_visits_every_entry_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
