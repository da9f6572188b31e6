/* store/redis/schema/keys.c */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/schema/keys.h"

static const struct redis_keys flat = {STR_INIT("ela"), REDIS_FLAT, false};
static const struct redis_keys by_kind = {STR_INIT("ela"), REDIS_KIND, false};
static const struct redis_keys cluster = {STR_INIT("ela"), REDIS_FLAT, true};
static const struct redis_keys shared = {STR_INIT("ela"), REDIS_SHARED, false};

static void expect_key(const struct redis_keys *keys, enum redis_key which, const char *kind,
                       const char *election, const char *expected)
{
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write(keys, which, str_of(kind), str_of(election), key);
    assert_int_equal(n, strlen(expected));
    assert_memory_equal(key, expected, n);
}

static void keys_lie_where_the_layout_says(void **state)
{
    expect_key(&flat, REDIS_KEY_LEASE, "default", "job", "ela/job");
    expect_key(&flat, REDIS_KEY_LEASE, "cron", "job", "ela/lease/cron/job");
    expect_key(&flat, REDIS_KEY_GRANT, "default", "job", "ela/tenure/default/job");
    expect_key(&flat, REDIS_KEY_FENCE, "cron", "a/b", "ela/fence/cron/a/b");
    expect_key(&by_kind, REDIS_KEY_LEASE, "default", "job", "ela/lease/default/job");
    expect_key(&by_kind, REDIS_KEY_META, "default", "job", "ela/meta/default/job");
    expect_key(&cluster, REDIS_KEY_LEASE, "default", "job", "ela/{job}");
    expect_key(&cluster, REDIS_KEY_CANDIDATES, "cron", "job", "ela/candidates/cron/{job}");
}

static void the_longest_names_fit(void **state)
{
    char prefix[REDIS_PREFIX_BYTES_MAX];
    char kind[KIND_BYTES_MAX];
    char name[NAME_BYTES_MAX];
    char key[REDIS_KEY_BYTES_MAX];
    memset(prefix, 'p', sizeof prefix);
    memset(kind, 'k', sizeof kind);
    memset(name, 'n', sizeof name);
    struct redis_keys keys = {{prefix, sizeof prefix}, REDIS_KIND, true};
    for (enum redis_key which = 0; which < REDIS_KEY_COUNT; which++) {
        size_t n = redis_key_write(&keys, which, (struct str){kind, sizeof kind},
                                   (struct str){name, sizeof name}, key);
        assert_true(n <= sizeof key);
    }
    assert_true(redis_key_write_node(&keys, UINT32_MAX, key) <= sizeof key);
}

static void expect_name(const struct redis_keys *keys, const char *kind, const char *name, enum err expected)
{
    struct error error = ERROR_NONE;
    assert_int_equal(redis_keys_check_name(keys, str_of(kind), str_of(name), &error), expected);
    assert_true(expected == EA_OK || strlen(error.text) > 0);
}

static void names_that_would_hit_other_keys_are_refused(void **state)
{
    static const char *const words[] = {"lease/x", "tenure/x", "fence/x", "meta/x", "candidates/x", "info/x"};
    for (size_t i = 0; i < ARRAY_LENGTH(words); i++) {
        expect_name(&flat, "default", words[i], EA_INVALID);
        expect_name(&flat, "cron", words[i], EA_OK);
        expect_name(&by_kind, "default", words[i], EA_OK);
    }
    expect_name(&flat, "default", "lease", EA_OK);
    expect_name(&flat, "default", "leases/x", EA_OK);
    expect_name(&flat, "default", "}x", EA_OK);
    expect_name(&cluster, "default", "}x", EA_INVALID);
    expect_name(&cluster, "default", "x}", EA_OK);
}

static void prefixes_that_would_break_keys_are_refused(void **state)
{
    struct error error;
    char longest[REDIS_PREFIX_BYTES_MAX + 1];
    memset(longest, 'p', sizeof longest);
    assert_int_equal(redis_keys_check_prefix(STR(""), false, &error), EA_CONFIG);
    assert_int_equal(redis_keys_check_prefix((struct str){longest, sizeof longest}, false, &error),
                     EA_CONFIG);
    assert_int_equal(redis_keys_check_prefix((struct str){longest, sizeof longest - 1}, false, &error),
                     EA_OK);
    assert_int_equal(redis_keys_check_prefix(STR("a\nb"), false, &error), EA_CONFIG);
    assert_int_equal(redis_keys_check_prefix(STR("a{b}"), false, &error), EA_OK);
    assert_int_equal(redis_keys_check_prefix(STR("a{b}"), true, &error), EA_CONFIG);
    assert_string_equal(error.text, "key_prefix: { is not allowed in mode cluster");
}

static void one_elections_keys_share_a_slot(void **state)
{
    static const char *const names[] = {"job", "{tag}", "a}b", "a{b}c", "\xe6\x9d\xb1"};
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        char key[REDIS_KEY_BYTES_MAX];
        unsigned slot = redis_slot_of(&cluster, STR("default"), str_of(names[i]));
        for (enum redis_key which = 0; which < REDIS_KEY_COUNT; which++) {
            size_t n = redis_key_write(&cluster, which, STR("default"), str_of(names[i]), key);
            assert_int_equal(redis_slot((struct str){key, n}), slot);
        }
    }
}

/* As CLUSTER KEYSLOT of a Redis 7.0 answers. */
static void slots_are_those_of_redis(void **state)
{
    assert_int_equal(redis_slot(STR("123456789")), 0x31C3);
    assert_int_equal(redis_slot(STR("foo")), 12182);
    assert_int_equal(redis_slot(STR("bar")), 5061);
    assert_int_equal(redis_slot(STR("x{foo}y")), 12182);
    assert_int_equal(redis_slot(STR("{}foo")), redis_slot(STR("{}foo")));
    assert_int_not_equal(redis_slot(STR("{}foo")), 12182);
}

static void every_slot_has_a_tag_that_falls_into_it(void **state)
{
    uint32_t *tags = mem_alloc(REDIS_SLOTS * sizeof *tags);
    char key[REDIS_KEY_BYTES_MAX];
    redis_slot_tags(tags);
    for (unsigned slot = 0; slot < REDIS_SLOTS; slot++) {
        size_t n = redis_key_write_node(&cluster, tags[slot], key);
        assert_int_equal(redis_slot((struct str){key, n}), slot);
    }
    mem_free(tags);
}

static void shards_are_even_and_the_same_for_ever(void **state)
{
    unsigned counts[2][3] = {{0}};
    for (unsigned i = 0; i < 3000; i++) {
        char name[20];
        size_t n = str_from_u64(i, name);
        counts[0][redis_shard_of(&flat, STR("default"), (struct str){name, n}, 3)]++;
        counts[1][redis_shard_of(&shared, STR("default"), (struct str){name, n}, 3)]++;
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_in_range(counts[0][i], 900, 1100);
        assert_in_range(counts[1][i], 900, 1100);
    }
    assert_int_equal(redis_shard_of(&flat, STR("default"), STR("job-3"), 2), 0);
    assert_int_equal(redis_shard_of(&by_kind, STR("default"), STR("job-3"), 2), 0);
    assert_int_equal(redis_hash(STR("default"), STR("job")), UINT64_C(0x62c53853ce363066));
    assert_int_not_equal(redis_hash(STR("a"), STR("b/c")), redis_hash(STR("b"), STR("a/c")));
}

/* They keep the lease at its plain key, on the server or in the slot that the whole key picks. */
static void in_the_shared_layout_leases_lie_where_other_agents_look(void **state)
{
    uint32_t *tags = mem_alloc(REDIS_SLOTS * sizeof *tags);
    redis_slot_tags(tags);
    const struct redis_keys in_cluster = {STR_INIT("ela"), REDIS_SHARED, true, tags};
    static const char *const names[] = {"job", "{tag}", "a}b", "a{b}c", "{}x", "}x", "lease/x"};
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        char key[REDIS_KEY_BYTES_MAX];
        struct str name = str_of(names[i]);
        unsigned slot = redis_slot_of(&in_cluster, STR("default"), name);
        for (enum redis_key which = 0; which < REDIS_KEY_COUNT; which++) {
            size_t n = redis_key_write(&in_cluster, which, STR("default"), name, key);
            assert_int_equal(redis_slot((struct str){key, n}), slot);
        }
        expect_name(&in_cluster, "default", names[i], EA_OK);
    }
    expect_key(&shared, REDIS_KEY_LEASE, "default", "job", "ela/lease/default/job");
    expect_key(&shared, REDIS_KEY_GRANT, "default", "job", "ela/tenure/default/job");
    expect_key(&in_cluster, REDIS_KEY_LEASE, "default", "job", "ela/lease/default/job");
    expect_key(&in_cluster, REDIS_KEY_GRANT, "default", "{foo}", "ela/tenure/{43681}/default/{foo}");
    struct str kind;
    struct str found;
    assert_true(redis_key_parse_names(&in_cluster, STR("ela/lease/default/job"), &kind, &found));
    assert_true(str_eq(found, STR("job")));
    /* CRC16 of the key modulo the number of shards. */
    assert_int_equal(redis_shard_of(&shared, STR("default"), STR("job-3"), 2), 1);
    assert_int_equal(redis_shard_of(&shared, STR("default"), STR("job"), 3), 1);
    assert_int_equal(redis_shard_of(&shared, STR("cron"), STR("job"), 3), 0);
    mem_free(tags);
}

static void a_found_key_gives_its_election_back(void **state)
{
    static const struct {
        const struct redis_keys *keys;
        const char *key;
        const char *kind; /* NULL: it names none */
        const char *election;
    } rows[] = {
        {&flat, "ela/tenure/default/a/b", "default", "a/b"},
        {&flat, "ela/lease/cron/a/b", "cron", "a/b"},
        {&flat, "ela/tenure/cron/a", NULL, NULL}, /* by its lease */
        {&flat, "ela/lease/default/a", NULL, NULL},
        {&flat, "ela/tea", NULL, NULL},
        {&flat, "ela/tenure/default/info/x", NULL, NULL},
        {&flat, "ela/tenure/default/a\nb", NULL, NULL},
        {&flat, "ela/tenure/default/", NULL, NULL},
        {&flat, "ela/lease/cron", NULL, NULL},
        {&flat, "elan/lease/cron/a", NULL, NULL},
        {&by_kind, "ela/lease/default/a", "default", "a"},
        {&by_kind, "ela/tenure/default/a", NULL, NULL},
        {&cluster, "ela/tenure/default/{a}", "default", "a"},
        {&cluster, "ela/lease/cron/{a}", "cron", "a"},
        {&cluster, "ela/lease/cron/a", NULL, NULL},
        {&cluster, "ela/lease/cron/{}", NULL, NULL},
        {&shared, "ela/lease/default/{a}", "default", "{a}"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct str kind;
        struct str election;
        bool names = redis_key_parse_names(rows[i].keys, str_of(rows[i].key), &kind, &election);
        assert_int_equal(names, rows[i].kind != NULL);
        assert_true(!names ||
                    (str_eq(kind, str_of(rows[i].kind)) && str_eq(election, str_of(rows[i].election))));
    }
}

static void expect_pattern(const struct redis_keys *keys, const char *expected)
{
    char text[REDIS_PATTERN_BYTES_MAX];
    size_t n = redis_key_write_names_pattern(keys, text);
    assert_int_equal(n, strlen(expected));
    assert_memory_equal(text, expected, n);
}

static void a_prefix_is_no_pattern(void **state)
{
    const struct redis_keys odd = {STR_INIT("e*[a]"), REDIS_FLAT, false};
    expect_pattern(&odd, "e\\*\\[a\\]/[lt]e*");
    expect_pattern(&by_kind, "ela/lease/*");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_lie_where_the_layout_says),
        cmocka_unit_test(the_longest_names_fit),
        cmocka_unit_test(names_that_would_hit_other_keys_are_refused),
        cmocka_unit_test(prefixes_that_would_break_keys_are_refused),
        cmocka_unit_test(a_prefix_is_no_pattern),
        cmocka_unit_test(one_elections_keys_share_a_slot),
        cmocka_unit_test(slots_are_those_of_redis),
        cmocka_unit_test(every_slot_has_a_tag_that_falls_into_it),
        cmocka_unit_test(shards_are_even_and_the_same_for_ever),
        cmocka_unit_test(in_the_shared_layout_leases_lie_where_other_agents_look),
        cmocka_unit_test(a_found_key_gives_its_election_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
