/* Options are found by letter and name, take their values as settings do, and say what would be right. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "config/option.h"

#define W(word) ((char[]){word})

struct sample {
    char *name;
    int64_t term_us;
    bool fast;
};

static const struct option table[] = {
    OPTION(TEXT, struct sample, name, 'n', "name", "NAME", NULL, "a name", .variable = "SAMPLE_NAME"),
    OPTION(DURATION, struct sample, term_us, 't', "term", "TIME", "10s", "a time", .low = 1000,
           .high = 60000000),
    OPTION(BOOL, struct sample, fast, 0, "fast", NULL, NULL, "a switch"), OPTION_END(struct sample)};

/* Reads all words, which are options, and what is left to defaults. */
static enum err read_all(struct option_target *target, char **words, char **env, struct error *error)
{
    struct option_target *targets[] = {target};
    enum err err = EA_OK;
    *target = option_new(table);
    for (int i = 0; words[i] != NULL && err == EA_OK; i++) {
        err = option_read(targets, 1, words, &i, error);
    }
    return err == EA_OK ? option_complete(target, env, error) : err;
}

static void values_stand_beside_or_inside(void **state)
{
    char *ways[][4] = {{W("-n"), W("a"), W("--fast")},
                       {W("-na"), W("--fast")},
                       {W("--name=a"), W("--fast")},
                       {W("--name"), W("a"), W("--fast")},
                       {W("-n=a"), W("--fast=true")}};
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        struct option_target target;
        struct error error;
        assert_int_equal(read_all(&target, ways[i], NULL, &error), EA_OK);
        struct sample *sample = target.values;
        assert_string_equal(sample->name, "a");
        assert_true(sample->fast);
        assert_int_equal(sample->term_us, 10000000);
        option_free(&target);
    }
}

static void a_variable_stands_in_and_an_option_wins(void **state)
{
    char *env[] = {W("SAMPLE_NAMES=x"), W("SAMPLE_NAME=env"), NULL};
    struct option_target target;
    struct error error;
    assert_int_equal(read_all(&target, (char *[]){NULL}, env, &error), EA_OK);
    assert_string_equal(((struct sample *)target.values)->name, "env");
    option_free(&target);
    assert_int_equal(read_all(&target, (char *[]){W("-n"), W("b"), W("-n"), W("c"), NULL}, env, &error),
                     EA_OK);
    assert_string_equal(((struct sample *)target.values)->name, "c");
    option_free(&target);
}

static void what_is_wrong_is_told_what_would_be_right(void **state)
{
    static const struct {
        const char *name;
        const char *text;
    } wrong[] = {
        {"--term=10",
         "--term \"10\": expected a duration from 1ms to 1m in whole milliseconds; the unit is missing: "
         "write 10ms or 10s"},
        {"--tern=10s", "--tern: no such option; did you mean --term?"},
        {"-x", "-x: no such option; see --help"},
        {"--name", "--name requires a value: NAME"},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct option_target target;
        struct error error;
        char word[32];
        char *words[] = {word, NULL};
        snprintf(word, sizeof word, "%s", wrong[i].name);
        assert_int_equal(read_all(&target, words, NULL, &error), EA_CONFIG);
        assert_string_equal(error.text, wrong[i].text);
        option_free(&target);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_stand_beside_or_inside),
        cmocka_unit_test(a_variable_stands_in_and_an_option_wins),
        cmocka_unit_test(what_is_wrong_is_told_what_would_be_right),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
