#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/call/known_leaders.h"
#include "base/random.h"

static const struct mono now = {5000000};

static void a_leader_is_known_until_its_lease_ends(void **state)
{
    struct known_leaders *leaders = known_leaders_new(7);
    uint64_t key = known_leaders_key(leaders, STR("k"), STR("e"), STR("a"));
    assert_false(known_leaders_has(leaders, key, now));
    known_leaders_add(leaders, key, false, mono_add_ms(now, 1500), now);
    assert_true(known_leaders_has(leaders, key, mono_add_ms(now, 1499)));
    assert_false(known_leaders_has(leaders, key, mono_add_ms(now, 2500)));
    assert_false(known_leaders_has(leaders, known_leaders_key(leaders, STR("x"), STR("e"), STR("a")), now));
    assert_false(known_leaders_has(leaders, known_leaders_key(leaders, STR("k"), STR("x"), STR("a")), now));
    assert_false(known_leaders_has(leaders, known_leaders_key(leaders, STR("k"), STR("e"), STR("x")), now));
    known_leaders_add(leaders, key, true, mono_add_ms(now, 9000), now);
    assert_true(known_leaders_has(leaders, key, mono_add_ms(now, 8999)));
    known_leaders_remove(leaders, key);
    assert_false(known_leaders_has(leaders, key, now));
    known_leaders_free(leaders);
}

static void add_many(struct known_leaders *leaders, uint64_t seed, unsigned n, bool is_renewal,
                     struct mono at)
{
    struct rng rng;
    rng_seed(&rng, seed);
    for (unsigned i = 0; i < n; i++) {
        known_leaders_add(leaders, rng_next(&rng), is_renewal, mono_add_ms(at, is_renewal ? 15000 : 60000),
                          at);
    }
}

static unsigned count_known(const struct known_leaders *leaders, uint64_t seed, unsigned n, struct mono at)
{
    struct rng rng;
    unsigned known = 0;
    rng_seed(&rng, seed);
    for (unsigned i = 0; i < n; i++) {
        known += known_leaders_has(leaders, rng_next(&rng), at);
    }
    return known;
}

static void new_leases_do_not_displace_renewed_ones(void **state)
{
    struct known_leaders *leaders = known_leaders_new(7);
    add_many(leaders, 1, 200000, false, now);
    add_many(leaders, 2, 3000, true, now);
    add_many(leaders, 3, 200000, false, now);
    assert_int_equal(count_known(leaders, 2, 3000, now), 3000);
    known_leaders_free(leaders);
}

static void expired_entries_are_reused(void **state)
{
    struct known_leaders *leaders = known_leaders_new(7);
    struct mono later = mono_add_ms(now, 16000);
    add_many(leaders, 1, 200000, true, now);
    add_many(leaders, 2, 3000, false, later);
    assert_int_equal(count_known(leaders, 2, 3000, later), 3000);
    known_leaders_free(leaders);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leader_is_known_until_its_lease_ends),
        cmocka_unit_test(new_leases_do_not_displace_renewed_ones),
        cmocka_unit_test(expired_entries_are_reused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
