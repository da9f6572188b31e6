/* The ordered set: its order after random changes, and the cost of a seek. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "base/tree.h"

struct item {
    struct tree_node node;
    int key;
    bool is_present;
};

static size_t comparisons;

static int compare(const void *key, const struct tree_node *node)
{
    comparisons++;
    return *(const int *)key - CONTAINER_OF(node, const struct item, node)->key;
}

static void toggle(struct tree_node **root, struct item *items, int key)
{
    struct item *item = &items[key];
    item->key = key;
    (item->is_present ? tree_remove : tree_insert)(root, &item->node, &key, compare);
    item->is_present = !item->is_present;
}

static void a_cursor_returns_the_later_nodes_in_order(void **state)
{
    enum { N = 100 };
    struct item items[N] = {0};
    struct tree_node *root = NULL;
    struct rng rng;
    rng_seed(&rng, 1);
    for (int step = 0; step < 5000; step++) {
        struct tree_cursor cursor;
        int after = (int)rng_below(&rng, N + 1) - 1;
        tree_seek(&cursor, root, &after, compare);
        for (int key = after + 1; key < N; key++) {
            if (items[key].is_present) {
                assert_ptr_equal(tree_next(&cursor), &items[key].node);
            }
        }
        assert_null(tree_next(&cursor));
        toggle(&root, items, (int)rng_below(&rng, N));
    }
}

/* Ascending keys at ascending addresses would turn an unbalanced tree into a list. */
static void sorted_input_keeps_the_tree_balanced(void **state)
{
    enum { N = 20000, EXPECTED_DEPTH = 20 };
    struct item *items = mem_zalloc(N * sizeof *items);
    struct tree_node *root = NULL;
    for (int key = 0; key < N; key++) {
        toggle(&root, items, key);
    }
    for (int key = 0; key < N; key += 2) {
        toggle(&root, items, key);
    }
    comparisons = 0;
    for (int key = 0; key < N; key++) {
        struct tree_cursor cursor;
        tree_seek(&cursor, root, &key, compare);
    }
    assert_in_range(comparisons / N, 1, 2 * EXPECTED_DEPTH);
    mem_free(items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cursor_returns_the_later_nodes_in_order),
        cmocka_unit_test(sorted_input_keeps_the_tree_balanced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
