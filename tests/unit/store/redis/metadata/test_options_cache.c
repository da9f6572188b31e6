/* What an agent has heard of elections' options, and when it tells the nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/redis/metadata/options_cache.h"

#define NOW ((struct mono){INT64_C(1000000000)})

static struct stored_options named(uint64_t since, int32_t lock_delay_ms)
{
    return (struct stored_options){since, {.lock_delay_ms = lock_delay_ms}};
}

static void hear(struct options_cache *known, uint64_t hash, uint64_t since, int32_t lock_delay_ms,
                 struct mono now)
{
    struct stored_options stored = named(since, lock_delay_ms);
    options_cache_put(known, hash, &stored, now);
}

static void what_was_named_earlier_counts(void **state)
{
    struct options_cache known = {0};
    assert_int_equal(options_cache_find(&known, 7, NOW).since, 0);
    hear(&known, 7, 200, 2, NOW);
    hear(&known, 7, 300, 3, NOW);
    assert_int_equal(options_cache_find(&known, 7, NOW).options.lock_delay_ms, 2);
    hear(&known, 7, 100, 1, NOW);
    assert_int_equal(options_cache_find(&known, 7, NOW).options.lock_delay_ms, 1);
    assert_int_equal(options_cache_find(&known, 8, NOW).since, 0);
}

static void what_nobody_speaks_of_is_forgotten(void **state)
{
    struct options_cache known = {0};
    hear(&known, 7, 100, 1, NOW);
    struct mono last = mono_add_us(NOW, OPTIONS_CACHE_TTL_MS * INT64_C(1000) - 1);
    assert_int_equal(options_cache_find(&known, 7, last).since, 100);
    assert_int_equal(options_cache_find(&known, 7, mono_add_us(last, 1)).since, 0);
    hear(&known, 7, 500, 5, mono_add_us(last, 1)); /* and begins anew */
    assert_int_equal(options_cache_find(&known, 7, mono_add_us(last, 1)).options.lock_delay_ms, 5);
}

static void nodes_are_told_now_and_then(void **state)
{
    struct options_cache known = {0};
    assert_true(options_cache_should_send(&known, 7, NOW));
    assert_false(options_cache_should_send(&known, 7, NOW));
    assert_true(options_cache_should_send(&known, 8, NOW));
    hear(&known, 7, 100, 1, mono_add_ms(NOW, 1000));
    assert_false(options_cache_should_send(&known, 7, mono_add_ms(NOW, OPTIONS_CACHE_RESEND_MS - 1)));
    assert_true(options_cache_should_send(&known, 7, mono_add_ms(NOW, OPTIONS_CACHE_RESEND_MS)));
    assert_int_equal(options_cache_find(&known, 7, mono_add_ms(NOW, OPTIONS_CACHE_RESEND_MS)).since, 100);
}

static void what_is_written_is_read(void **state)
{
    struct stored_options stored = {UINT64_C(1790000000000000), {3600000, 3600000, 3600000}};
    struct stored_options back;
    char text[OPTIONS_CACHE_TEXT_BYTES];
    assert_true(stored_options_read((struct str){text, stored_options_write(&stored, text)}, &back));
    assert_int_equal(back.since, stored.since);
    assert_memory_equal(&back.options, &stored.options, sizeof back.options);
    static const char *const refused[] = {"",        "1",        "1 2 3",    "0 1 2 3",  "1 1 2 3 4",
                                          "x 1 2 3", "1 1 2 3 ", "1  1 2 3", "1 -1 2 3", "1 1 2 3600001"};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_false(stored_options_read(str_of(refused[i]), &back));
    }
    assert_int_equal(back.since, stored.since);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_named_earlier_counts),
        cmocka_unit_test(what_nobody_speaks_of_is_forgotten),
        cmocka_unit_test(nodes_are_told_now_and_then),
        cmocka_unit_test(what_is_written_is_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
