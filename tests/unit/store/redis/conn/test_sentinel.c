#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/conn/sentinel.h"

static struct redis_address a = {.text = (char[]){"a:1"}};
static struct redis_address b = {.text = (char[]){"b:1"}};

/* One letter per Sentinel: a or b for its answer, x if it is down, ! if it rejects the query, ? if it is pending. */
static const struct redis_address *counts(const char *letters, struct error *error)
{
    struct sentinel_vote votes[REDIS_SERVERS_MAX];
    size_t n = strlen(letters);
    for (size_t i = 0; i < n; i++) {
        char c = letters[i];
        votes[i] = (struct sentinel_vote){.sentinel = "s:1", .primary = c == 'a' ? &a : c == 'b' ? &b : NULL};
        if (c == 'x' || c == '!') {
            (void)error_set(&votes[i].error, c == 'x' ? EA_UNAVAILABLE : EA_CONFIG, "Sentinel s:1: failed");
        }
    }
    *error = ERROR_NONE;
    return sentinel_majority(votes, n, error);
}

static void the_majority_decides(void **state)
{
    static const struct {
        const char *votes;
        const struct redis_address *winner;
        enum err err;
    } rows[] = {
        {"a", &a, EA_OK},
        {"baa", &a, EA_OK},
        {"?aa", &a, EA_OK},
        {"!bb", &b, EA_OK},
        {"xa", &a, EA_OK},
        {"aaxx", &a, EA_OK},
        {"a?", NULL, EA_OK},
        {"ba?", NULL, EA_OK},
        {"ab", NULL, EA_UNAVAILABLE},
        {"axx", NULL, EA_UNAVAILABLE},
        {"abx", NULL, EA_UNAVAILABLE},
        {"aabx", NULL, EA_UNAVAILABLE},
        {"!xx", NULL, EA_UNAVAILABLE},
        {"a!!", NULL, EA_CONFIG},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error;
        assert_ptr_equal(counts(rows[i].votes, &error), rows[i].winner);
        assert_int_equal(error.code, rows[i].err);
    }
}

static void the_error_lists_whole_entries(void **state)
{
    struct error error;
    assert_null(counts("abx", &error));
    assert_string_equal(error.text, "no Sentinel majority: 1 of 3 agree; Sentinel s:1: failed; "
                                    "Sentinel s:1 reports a:1; Sentinel s:1 reports b:1");
    assert_null(counts("xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx", &error));
    assert_true(str_starts(str_of(error.text), STR("no Sentinel is available; ")));
    assert_true(str_ends(str_of(error.text), STR("failed")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_majority_decides),
        cmocka_unit_test(the_error_lists_whole_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
