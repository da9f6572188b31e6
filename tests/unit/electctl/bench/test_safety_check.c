/* The verdict of a simulation can fail: each promise has a history that breaks it, and one beside it that does not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "electctl/bench/safety_check.h"

static struct safety_check checker;
static struct buf report;

static struct mono at(int64_t ms)
{
    return (struct mono){(1000 + ms) * 1000};
}

static int begin(void **state)
{
    checker = (struct safety_check){0};
    return 0;
}

static int end(void **state)
{
    buf_fini(&report);
    return 0;
}

/* Told at `now` that it leads until then, when it knew all that had been told before. The time without a leader, in ms. */
static int64_t leads(const char *candidate_name, uint64_t token, int64_t now, int64_t until)
{
    int64_t gap_us;
    safety_check_grant(&checker, candidate_name, token, safety_check_highest_token(&checker), at(until),
                       at(now), &gap_us, &report);
    return gap_us < 0 ? -1 : gap_us / 1000;
}

static bool says(const char *words)
{
    bool found = report.n > 0 && memmem(report.p, report.n, words, strlen(words)) != NULL;
    buf_clear(&report);
    return found;
}

static void one_after_the_other_is_right(void **state)
{
    assert_int_equal(leads("a", 1, 0, 100), -1); /* nobody knows since when there was none */
    assert_int_equal(leads("a", 1, 50, 150), -1);
    assert_int_equal(leads("b", 2, 150, 250), 0);
    assert_int_equal(leads("a", 3, 300, 400), 50);
    safety_check_release(&checker, 3, at(310));
    assert_int_equal(leads("b", 4, 311, 400), 1);
    assert_int_equal(checker.n_leases, 4);
    assert_int_equal(report.n, 0);
}

static void two_at_a_time_are_found(void **state)
{
    (void)leads("a", 1, 0, 100);
    (void)leads("b", 2, 99, 200);
    assert_true(says("two leaders: b was granted token 2 while a holds token 1 "
                     "for 1 ms more"));
    (void)leads("a", 1, 150, 250); /* extended, though b leads */
    assert_true(says("two leaders: a was granted token 1"));
}

static void an_answer_that_comes_too_late_makes_no_leader(void **state)
{
    (void)leads("a", 1, 0, 100);
    (void)leads("b", 2, 50, 40);
    assert_int_equal(report.n, 0);
    assert_int_equal(safety_check_highest_token(&checker), 2);
}

static void tokens_that_go_back_are_found(void **state)
{
    (void)leads("a", 5, 0, 100);
    (void)leads("b", 4, 200, 300);
    assert_true(says("fencing token decreased: b campaigned after 5 was issued, and received 4"));
    (void)leads("c", 4, 400, 500);
    assert_true(says("token 4 was given to b and to c"));
    (void)leads("c", 0, 600, 700);
    assert_true(says("without a fencing token"));
}

static void a_token_of_a_question_asked_before_may_be_smaller(void **state)
{
    int64_t gap_us;
    uint64_t known = safety_check_highest_token(&checker);
    (void)leads("a", 5, 0, 100);
    safety_check_release(&checker, 5, at(10));
    safety_check_grant(&checker, "b", 4, known, at(200), at(20), &gap_us, &report);
    assert_int_equal(report.n, 0);
}

static void what_was_given_up_is_never_led_again(void **state)
{
    (void)leads("a", 1, 0, 100);
    safety_check_release(&checker, 1, at(10));
    (void)leads("a", 1, 20, 120);
    assert_true(says("a leads again with token 1, which had been released"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(one_after_the_other_is_right, begin, end),
        cmocka_unit_test_setup_teardown(two_at_a_time_are_found, begin, end),
        cmocka_unit_test_setup_teardown(an_answer_that_comes_too_late_makes_no_leader, begin, end),
        cmocka_unit_test_setup_teardown(tokens_that_go_back_are_found, begin, end),
        cmocka_unit_test_setup_teardown(a_token_of_a_question_asked_before_may_be_smaller, begin, end),
        cmocka_unit_test_setup_teardown(what_was_given_up_is_never_led_again, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
