#include "support.h"

#include "config/suggest.h"

static unsigned distance(const char *a, const char *b)
{
    return edit_distance(str_of(a), str_of(b), 10);
}

static void distance_counts_single_slips(void **state)
{
    assert_int_equal(distance("", ""), 0);
    assert_int_equal(distance("grpc.port", "grpc.port"), 0);
    assert_int_equal(distance("grpc.prot", "grpc.port"), 1);
    assert_int_equal(distance("grpc.por", "grpc.port"), 1);
    assert_int_equal(distance("grpc.portt", "grpc.port"), 1);
    assert_int_equal(distance("grpcport", "grpc.port"), 1);
    assert_int_equal(distance("kitten", "sitting"), 3);
    assert_int_equal(distance("", "abc"), 3);
}

static void case_and_dashes_do_not_count(void **state)
{
    assert_int_equal(distance("LOG-Level", "log_level"), 0);
}

static void distance_over_the_limit_is_limit_plus_one(void **state)
{
    assert_int_equal(edit_distance(STR("abcdef"), STR("ghijkl"), 2), 3);
    assert_int_equal(edit_distance(STR("a"), STR("abcdef"), 2), 3);
}

static void words_too_long_for_the_table_are_never_near(void **state)
{
    char a[SUGGESTION_BYTES_MAX + 2];
    memset(a, 'x', sizeof a);
    assert_int_equal(edit_distance(str_from(a, SUGGESTION_BYTES_MAX), str_from(a, SUGGESTION_BYTES_MAX), 1),
                     0);
    assert_int_equal(
        edit_distance(str_from(a, SUGGESTION_BYTES_MAX + 1), str_from(a, SUGGESTION_BYTES_MAX + 1), 1), 2);
}

static void nearest_word_wins_and_strangers_never_do(void **state)
{
    struct suggestion suggestion = {.wanted = STR("http.prt")};
    suggestion_consider(&suggestion, "grpc.enable");
    assert_null(suggestion.name);
    suggestion_consider(&suggestion, "http.part");
    suggestion_consider(&suggestion, "http.port");
    assert_string_equal(suggestion.name, "http.part");
    suggestion_consider(&suggestion, "http.prt");
    assert_string_equal(suggestion.name, "http.prt");
    suggestion_consider(&suggestion, "http.port");
    assert_string_equal(suggestion.name, "http.prt");
}

static void the_first_part_of_a_word_is_near_if_nothing_is_nearer(void **state)
{
    struct suggestion suggestion = {.wanted = STR("config")};
    suggestion_consider(&suggestion, "configure");
    assert_null(suggestion.name);
    suggestion_consider(&suggestion, "config_file");
    suggestion_consider(&suggestion, "config_path");
    assert_string_equal(suggestion.name, "config_file");
    suggestion_consider(&suggestion, "confik");
    assert_string_equal(suggestion.name, "confik");
}

static void short_words_have_no_neighbours_by_chance(void **state)
{
    struct suggestion suggestion = {.wanted = STR("ab")};
    suggestion_consider(&suggestion, "ac");
    assert_null(suggestion.name);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(distance_counts_single_slips),
        cmocka_unit_test(case_and_dashes_do_not_count),
        cmocka_unit_test(distance_over_the_limit_is_limit_plus_one),
        cmocka_unit_test(words_too_long_for_the_table_are_never_near),
        cmocka_unit_test(nearest_word_wins_and_strangers_never_do),
        cmocka_unit_test(the_first_part_of_a_word_is_near_if_nothing_is_nearer),
        cmocka_unit_test(short_words_have_no_neighbours_by_chance),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
