/* Who makes place for whom, and when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/options.h"

static struct mono due(struct election_options strategy, struct seniority leader, struct seniority rival)
{
    return preemption_time(&strategy, &leader, &rival);
}

static void a_preferred_candidate_is_waited_for_by_nothing_at_first(void **state)
{
    (void)state;
    struct mono at =
        due((struct election_options){0}, (struct seniority){2, {5000}}, (struct seniority){1, {9000}});
    assert_int_equal(at.us, 9000);
    at = due((struct election_options){0}, (struct seniority){2, {9000}}, (struct seniority){1, {5000}});
    assert_int_equal(at.us, 9000);
}

static void equal_and_lesser_ones_move_nothing(void **state)
{
    (void)state;
    struct election_options strategy = {0};
    struct seniority leader = {1, {5000}};
    assert_int_equal(due(strategy, leader, (struct seniority){1, {0}}).us, MONO_NEVER.us);
    assert_int_equal(due(strategy, leader, (struct seniority){2, {0}}).us, MONO_NEVER.us);
}

static void both_delays_have_to_be_over(void **state)
{
    (void)state;
    struct election_options strategy = {.fail_back_delay_ms = 10, .min_tenure_ms = 30};
    struct seniority leader = {2, {5000}};
    assert_int_equal(due(strategy, leader, (struct seniority){1, {9000}}).us, 35000);
    assert_int_equal(due(strategy, leader, (struct seniority){1, {40000}}).us, 50000);
}

static void as_text_they_come_back_whole_or_not_at_all(void **state)
{
    (void)state;
    struct election_options strategy = {2000, 0, 3600000};
    struct election_options back = {0};
    char text[ELECTION_OPTIONS_TEXT_BYTES];
    assert_true(election_options_parse((struct str){text, election_options_format(&strategy, text)}, &back));
    assert_string_equal(text, "2000 0 3600000");
    assert_memory_equal(&back, &strategy, sizeof back);
    static const char *const refused[] = {"",       "1 2",   "1 2 3 4", "0 0 0", "1 2 3600001",
                                          "1 2 -3", "1 2 x", " 1 2 3"};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_false(election_options_parse(str_of(refused[i]), &back));
    }
    assert_memory_equal(&back, &strategy, sizeof back);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_preferred_candidate_is_waited_for_by_nothing_at_first),
        cmocka_unit_test(equal_and_lesser_ones_move_nothing),
        cmocka_unit_test(both_delays_have_to_be_over),
        cmocka_unit_test(as_text_they_come_back_whole_or_not_at_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
