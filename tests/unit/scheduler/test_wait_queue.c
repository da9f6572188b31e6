/* Lines: whose turn it is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "scheduler/wait_queue.h"

static void join(struct wait_queues *lines, struct queue_entry *place, const char *election, int32_t priority)
{
    *place = (struct queue_entry){.queue = NULL};
    wait_queue_join(lines, place, STR("k"), str_of(election), priority);
}

static struct queue_entry *first(struct wait_queues *lines, const char *election)
{
    return wait_queue_first(lines, STR("k"), str_of(election));
}

static void lower_numbers_go_first_and_then_who_came_first(void **state)
{
    (void)state;
    struct wait_queues lines;
    struct queue_entry places[6];
    static const int32_t priorities[6] = {1, 5, 1, 0, 5, 1};
    static const size_t order[6] = {3, 0, 2, 5, 1, 4};
    wait_queues_init(&lines, 1);
    assert_null(first(&lines, "e"));
    for (size_t i = 0; i < 6; i++) {
        join(&lines, &places[i], "e", priorities[i]);
    }
    for (size_t i = 0; i < 6; i++) {
        struct queue_entry *place = &places[order[i]];
        assert_ptr_equal(first(&lines, "e"), place);
        assert_true(wait_queue_is_first(place));
        assert_ptr_equal(wait_queue_leave(&lines, place), i < 5 ? &places[order[i + 1]] : NULL);
        assert_false(wait_queue_is_first(place));
    }
    wait_queues_fini(&lines);
}

static void who_leaves_from_behind_calls_nobody(void **state)
{
    (void)state;
    struct wait_queues lines;
    struct queue_entry a;
    struct queue_entry b;
    wait_queues_init(&lines, 1);
    join(&lines, &a, "e", 1);
    join(&lines, &b, "e", 1);
    assert_null(wait_queue_leave(&lines, &b));
    assert_null(wait_queue_leave(&lines, &b)); /* again */
    assert_ptr_equal(first(&lines, "e"), &a);
    assert_null(wait_queue_leave(&lines, &a));
    wait_queues_fini(&lines);
}

static void elections_have_lines_of_their_own(void **state)
{
    (void)state;
    struct wait_queues lines;
    struct queue_entry a;
    struct queue_entry b;
    wait_queues_init(&lines, 1);
    join(&lines, &a, "e", 1);
    join(&lines, &b, "f", 1);
    assert_true(wait_queue_is_first(&a) && wait_queue_is_first(&b));
    assert_ptr_equal(first(&lines, "f"), &b);
    assert_null(wait_queue_first(&lines, STR("other"), STR("e")));
    assert_null(wait_queue_leave(&lines, &a));
    assert_null(wait_queue_leave(&lines, &b));
    wait_queues_fini(&lines);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lower_numbers_go_first_and_then_who_came_first),
        cmocka_unit_test(who_leaves_from_behind_calls_nobody),
        cmocka_unit_test(elections_have_lines_of_their_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
