/* Tokens of pages: any name comes back, and old tokens are names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "api/codec/page_token.h"
#include "base/random.h"

static struct arena arena;

static int setup(void **state)
{
    arena_init(&arena, NULL, 0);
    return 0;
}

static int teardown(void **state)
{
    arena_reset(&arena);
    return 0;
}

static void comes_back(struct str name)
{
    struct str token = page_token_of(name, &arena);
    assert_int_equal(strspn(token.p, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"),
                     token.n);
    assert_int_equal(strlen(token.p), token.n);
    assert_true(str_eq(page_token_name(token, &arena), name));
}

static void any_name_comes_back_out_of_characters_that_no_url_changes(void **state)
{
    static const char *const names[] = {"a",        "x",    "a b",      "a+b",          "a&b=c",
                                        "team/job", "100%", "\xc3\xbc", "x00ff00ff00ff"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        comes_back(str_of(names[i]));
    }
    struct rng rng;
    rng_seed(&rng, 1);
    for (int i = 0; i < 1000; i++) {
        char name[253];
        size_t n = (size_t)rng_range(&rng, 1, 253);
        for (size_t j = 0; j < n; j++) {
            name[j] = (char)rng_range(&rng, 1, 255);
        }
        comes_back(str_from(name, n));
    }
}

static void a_name_that_looks_like_a_token_comes_back_too(void **state)
{
    struct str token = page_token_of(STR("a b"), &arena);
    comes_back(token);
    comes_back(page_token_of(token, &arena));
}

static void a_plain_name_is_its_own_token_so_that_every_version_knows_it(void **state)
{
    assert_string_equal(page_token_of(STR("Job-1.a_b"), &arena).p, "Job-1.a_b");
    assert_true(str_eq(page_token_name(STR("a b"), &arena), STR("a b")));
    assert_true(str_eq(page_token_name(STR("x0123456789abcdef"), &arena), STR("x0123456789abcdef")));
    assert_true(str_eq(page_token_name(STR(""), &arena), STR("")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(any_name_comes_back_out_of_characters_that_no_url_changes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_name_that_looks_like_a_token_comes_back_too, setup, teardown),
        cmocka_unit_test_setup_teardown(a_plain_name_is_its_own_token_so_that_every_version_knows_it, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
