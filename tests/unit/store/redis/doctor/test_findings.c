/* What is made of clocks that no real server shows on demand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "store/redis/doctor/findings.h"

#define S INT64_C(1000000)

static char told[2000];

static void tell(void *user, enum redis_grade grade, const char *server, const char *text)
{
    size_t n = strlen(told);
    if (grade != REDIS_GOOD) {
        (void)snprintf(told + n, sizeof told - n, "%s %s: %s\n", grade == REDIS_WRONG ? "wrong" : "note",
                       server != NULL ? server : "all", text);
    }
}

static const struct redis_examine_options options = {.redis = {.prefix = "ela"}, .tell = tell};

/* Three servers that are well. */
static void well(struct examined seen[3])
{
    static const char *const names[] = {"a", "b", "c"};
    memset(seen, 0, 3 * sizeof *seen);
    for (size_t i = 0; i < 3; i++) {
        seen[i] = (struct examined){
            .node = i, .name = names[i], .answers = true, .layout = LAYOUT_FLAT, .major = 7};
        seen[i].hello = (struct quorum_hello){.master = true, .original = true};
        memcpy(seen[i].hello.run_id, names[i], 2);
        seen[i].first =
            (struct examined_time){.took_us = 1000, .at_us = S, .said_us = 100 * S, .here_us = 100 * S};
        seen[i].later =
            (struct examined_time){.took_us = 1000, .at_us = 3 * S, .said_us = 102 * S, .here_us = 102 * S};
    }
    told[0] = '\0';
}

static void a_clock_may_differ_and_must_run_evenly(void **state)
{
    struct examined seen[3];
    well(seen);
    seen[0].first.said_us += 30 * S; /* half a minute ahead */
    seen[0].later.said_us += 30 * S;
    seen[1].later.said_us += 15000; /* as much as may be the round trips' doing */
    seen[1].later.took_us += 10000;
    findings_report(seen, 3, 1, &options);
    assert_string_equal(told, "");
    well(seen);
    seen[0].first.said_us += 3600 * S;
    seen[0].later.said_us += 3600 * S;
    seen[1].later.said_us += 60000; /* 3 % fast */
    seen[2].later.said_us -= 5 * S; /* stepped back */
    findings_report(seen, 3, 1, &options);
    assert_non_null(strstr(told, "wrong a: server clock is 3600 s ahead of"));
    assert_non_null(strstr(told, "wrong b: server clock jumped or runs fast (+60 ms in 2000 ms)"));
    assert_non_null(strstr(told, "wrong c: server clock jumped or runs slow"));
    assert_non_null(strstr(told, "wrong all: no quorum"));
}

static void notes_are_no_illness(void **state)
{
    struct examined seen[3];
    well(seen);
    seen[0].recovering = true;
    seen[1].memory = 95;
    seen[1].memory_max = 100;
    seen[2].layout = LAYOUT_NONE;
    seen[2].major = 6;
    findings_report(seen, 3, 1, &options);
    assert_null(strstr(told, "wrong"));
    assert_non_null(strstr(told, "note a: recovering"));
    assert_non_null(strstr(told, "note b: memory is 95% full"));
    assert_non_null(strstr(told, "note all: 1 of 3 servers have no election data"));
    assert_non_null(strstr(told, "note all: before Redis 7.0"));
}

static void one_shard_without_a_majority_is_too_few(void **state)
{
    struct examined seen[3];
    struct examined six[6];
    well(seen);
    for (size_t i = 0; i < 6; i++) {
        six[i] = seen[i / 2];
        six[i].position = i % 2;
        (void)snprintf(six[i].hello.run_id, sizeof six[i].hello.run_id, "%zu", i);
    }
    six[1].answers = false;
    findings_report(six, 6, 2, &options);
    assert_null(strstr(told, "no quorum"));
    six[3].answers = false;
    findings_report(six, 6, 2, &options);
    assert_non_null(strstr(told, "no quorum"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_clock_may_differ_and_must_run_evenly),
        cmocka_unit_test(notes_are_no_illness),
        cmocka_unit_test(one_shard_without_a_majority_is_too_few),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
