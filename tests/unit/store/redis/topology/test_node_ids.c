/* When a slot map comes from another cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/topology/node_ids.h"

struct test_map {
    struct resp_value map;
    struct resp_value range;
    struct resp_value servers[4];
    struct resp_value fields[2][3];
};

/* Makes a map with one range. Each letter is the ID of a server, and "-" is a server without an ID. */
static const struct resp_value *map_of(struct test_map *out, struct str ids)
{
    *out = (struct test_map){.map = {.type = RESP_ARRAY, .items = &out->range, .n = ids.n > 0},
                             .range = {.type = RESP_ARRAY, .items = out->servers, .n = 2 + ids.n}};
    for (size_t i = 0; i < ids.n; i++) {
        out->fields[i][2] = (struct resp_value){.type = RESP_STRING, .str = str_from(ids.p + i, 1)};
        out->servers[2 + i] =
            (struct resp_value){.type = RESP_ARRAY, .items = out->fields[i], .n = ids.p[i] == '-' ? 2 : 3};
    }
    return &out->map;
}

static void a_map_is_foreign_only_if_no_id_is_known(void **state)
{
    static const struct {
        const char *known;
        const char *listed;
        bool is_foreign;
    } rows[] = {
        {"ab", "ab", false}, {"ab", "b", false}, {"ab", "cb", false}, {"ab", "cd", true}, {"ab", "-c", true},
        {"ab", "", false},   {"ab", "-", false}, {"", "c", false},    {"-", "c", false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct node_ids known = {0};
        struct node_ids listed = {0};
        struct test_map map;
        node_ids_set(&listed, map_of(&map, str_of(rows[i].known)));
        node_ids_copy(&known, &listed);
        node_ids_set(&listed, map_of(&map, str_of(rows[i].listed)));
        assert_int_equal(node_ids_are_disjoint(&known, &listed), rows[i].is_foreign);
        assert_int_equal(node_ids_are_disjoint(&listed, &known), rows[i].is_foreign);
        node_ids_set(&listed, &(struct resp_value){.type = RESP_ERROR});
        assert_false(node_ids_are_disjoint(&known, &listed));
        node_ids_fini(&known);
        node_ids_fini(&listed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_map_is_foreign_only_if_no_id_is_known)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
