/* Lines: whose turn it is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "scheduler/wait_queue.h"

static void join(struct lines *lines, struct line_place *place, const char *election, int32_t priority)
{
    *place = (struct line_place){.line = NULL};
    line_join(lines, place, STR("k"), str_of(election), priority);
}

static struct line_place *first(struct lines *lines, const char *election)
{
    return line_first(lines, STR("k"), str_of(election));
}

static void lower_numbers_go_first_and_then_who_came_first(void **state)
{
    (void)state;
    struct lines lines;
    struct line_place places[6];
    static const int32_t priorities[6] = {1, 5, 1, 0, 5, 1};
    static const size_t order[6] = {3, 0, 2, 5, 1, 4};
    lines_init(&lines, 1);
    assert_null(first(&lines, "e"));
    for (size_t i = 0; i < 6; i++) {
        join(&lines, &places[i], "e", priorities[i]);
    }
    for (size_t i = 0; i < 6; i++) {
        struct line_place *place = &places[order[i]];
        assert_ptr_equal(first(&lines, "e"), place);
        assert_true(line_is_first(place));
        assert_ptr_equal(line_leave(&lines, place), i < 5 ? &places[order[i + 1]] : NULL);
        assert_false(line_is_first(place));
    }
    lines_fini(&lines);
}

static void who_leaves_from_behind_calls_nobody(void **state)
{
    (void)state;
    struct lines lines;
    struct line_place a;
    struct line_place b;
    lines_init(&lines, 1);
    join(&lines, &a, "e", 1);
    join(&lines, &b, "e", 1);
    assert_null(line_leave(&lines, &b));
    assert_null(line_leave(&lines, &b)); /* again */
    assert_ptr_equal(first(&lines, "e"), &a);
    assert_null(line_leave(&lines, &a));
    lines_fini(&lines);
}

static void elections_have_lines_of_their_own(void **state)
{
    (void)state;
    struct lines lines;
    struct line_place a;
    struct line_place b;
    lines_init(&lines, 1);
    join(&lines, &a, "e", 1);
    join(&lines, &b, "f", 1);
    assert_true(line_is_first(&a) && line_is_first(&b));
    assert_ptr_equal(first(&lines, "f"), &b);
    assert_null(line_first(&lines, STR("other"), STR("e")));
    assert_null(line_leave(&lines, &a));
    assert_null(line_leave(&lines, &b));
    lines_fini(&lines);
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
