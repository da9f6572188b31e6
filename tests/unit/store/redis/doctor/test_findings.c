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

static const struct redis_examine_options options = {.redis = {.prefix = "ela"}, .on_finding = tell};

/* Three servers that are well. */
static void well(struct server_facts facts[3])
{
    static const char *const names[] = {"a", "b", "c"};
    memset(facts, 0, 3 * sizeof *facts);
    for (size_t i = 0; i < 3; i++) {
        facts[i] = (struct server_facts){.node = i,
                                         .name = names[i],
                                         .responds = true,
                                         .layout = LAYOUT_FLAT,
                                         .major = 7,
                                         .persists = true};
        facts[i].hello = (struct quorum_hello){.master = true, .never_promoted = true};
        memcpy(facts[i].hello.run_id, names[i], 2);
        facts[i].first =
            (struct clock_sample){.took_us = 1000, .at_us = S, .server_us = 100 * S, .local_us = 100 * S};
        facts[i].later =
            (struct clock_sample){.took_us = 1000, .at_us = 3 * S, .server_us = 102 * S, .local_us = 102 * S};
    }
    told[0] = '\0';
}

static void a_clock_may_differ_and_must_run_evenly(void **state)
{
    struct server_facts facts[3];
    well(facts);
    facts[0].first.server_us += 30 * S; /* half a minute ahead */
    facts[0].later.server_us += 30 * S;
    facts[1].later.server_us += 15000; /* as much as may be the round trips' doing */
    facts[1].later.took_us += 10000;
    findings_report(facts, 3, 1, &options);
    assert_string_equal(told, "");
    well(facts);
    facts[0].first.server_us += 3600 * S;
    facts[0].later.server_us += 3600 * S;
    facts[1].later.server_us += 60000; /* 3 % fast */
    facts[2].later.server_us -= 5 * S; /* stepped back */
    findings_report(facts, 3, 1, &options);
    assert_non_null(strstr(told, "wrong a: server clock is 3600 s ahead of"));
    assert_non_null(strstr(told, "wrong b: server clock jumped or runs fast (+60 ms in 2000 ms)"));
    assert_non_null(strstr(told, "wrong c: server clock jumped or runs slow"));
    assert_non_null(strstr(told, "wrong all: no quorum"));
}

static void notes_are_no_illness(void **state)
{
    struct server_facts facts[3];
    well(facts);
    facts[0].recovering = true;
    facts[1].memory = 95;
    facts[1].memory_max = 100;
    facts[2].layout = LAYOUT_NONE;
    facts[2].major = 6;
    findings_report(facts, 3, 1, &options);
    assert_null(strstr(told, "wrong"));
    assert_non_null(strstr(told, "note a: recovering"));
    assert_non_null(strstr(told, "note b: memory is 95% full"));
    assert_non_null(strstr(told, "note all: 1 of 3 servers have no election data"));
    assert_non_null(strstr(told, "note all: before Redis 7.0"));
}

static void a_hold_off_is_reported_until_the_longest_term_has_passed(void **state)
{
    static const struct {
        int64_t shared_ms;
        int64_t longest_ms;
        bool blocks_all;
        bool blocks_some;
    } rows[] = {{0, 0, false, false},
                {9500, 9500, true, false},
                {9500, 599500, true, true},
                {0, 599500, false, true}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct server_facts facts[3];
        well(facts);
        facts[0].holdoff_ms = rows[i].shared_ms;
        facts[0].longest_holdoff_ms = rows[i].longest_ms;
        findings_report(facts, 1, 1, &options);
        assert_int_equal(strstr(told, "another 10 s in all elections") != NULL, rows[i].blocks_all);
        assert_int_equal(strstr(told, "a pause for up to 600 s") != NULL, rows[i].blocks_some);
    }
}

static void one_shard_without_a_majority_is_too_few(void **state)
{
    struct server_facts facts[3];
    struct server_facts six[6];
    well(facts);
    for (size_t i = 0; i < 6; i++) {
        six[i] = facts[i / 2];
        six[i].position = i % 2;
        (void)snprintf(six[i].hello.run_id, sizeof six[i].hello.run_id, "%zu", i);
    }
    six[1].responds = false;
    findings_report(six, 6, 2, &options);
    assert_null(strstr(told, "no quorum"));
    six[3].responds = false;
    findings_report(six, 6, 2, &options);
    assert_non_null(strstr(told, "no quorum"));
}

static void a_quorum_needs_a_ready_majority(void **state)
{
    static const struct {
        const char *nodes; /* up, recovering, empty, down, or full; F is full but intact */
        const char *finding;
    } rows[] = {{"uur", NULL},
                {"uue", NULL},
                {"uud", NULL},
                {"eee", NULL},
                {"eed", NULL},
                {"rrr", "within seconds"},
                {"urr", "within seconds"},
                {"uee", "within seconds"},
                {"urd", "indefinitely"},
                {"urf", "indefinitely"},
                {"urF", "within seconds"},
                {"rrd", "longest term (60 s"},
                {"ref", "longest term (60 s"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct server_facts facts[3];
        well(facts);
        facts[0].max_term_ms = 60000;
        for (size_t k = 0; k < 3; k++) {
            facts[k].recovering = rows[i].nodes[k] == 'r';
            facts[k].is_empty = rows[i].nodes[k] == 'e';
            facts[k].responds = rows[i].nodes[k] != 'd';
            facts[k].has_marker = strchr("urF", rows[i].nodes[k]) != NULL;
            facts[k].rejection[0] = strchr("fF", rows[i].nodes[k]) != NULL ? 'x' : '\0';
        }
        findings_report(facts, 3, 1, &options);
        assert_int_equal(strstr(told, "wrong all: no election is possible") != NULL, rows[i].finding != NULL);
        assert_true(rows[i].finding == NULL || strstr(told, rows[i].finding) != NULL);
    }
}

static void aof_is_recommended_where_it_is_off(void **state)
{
    struct server_facts facts[3];
    well(facts);
    facts[1].persists = false;
    findings_report(facts, 3, 1, &options);
    assert_non_null(strstr(told, "note all: AOF is off on 1 of 3 servers"));
}

static void each_way_to_lose_checkpoints_is_named(void **state)
{
    static const struct {
        size_t nodes;
        bool persists;
        bool sentinel;
        uint64_t replicas;
        const char *without_aof;
        bool names_failover;
    } rows[] = {
        {1, true, false, 0, NULL, false},
        {1, false, false, 0, "if a server crashes or loses power, checkpoints, job records", false},
        {1, true, false, 1, NULL, true},
        {1, true, true, 0, NULL, true},
        {1, false, true, 2, "if a server crashes or loses power, checkpoints, job records", true},
        {3, true, false, 1, NULL, false},
        {3, false, false, 0, "if a majority loses power, checkpoints, job records", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct server_facts facts[3];
        well(facts);
        facts[0].persists = rows[i].persists;
        facts[0].sentinel = rows[i].sentinel;
        facts[0].replicas = rows[i].replicas;
        findings_report(facts, rows[i].nodes, 1, &options);
        const char *aof = rows[i].without_aof;
        assert_true(aof != NULL ? strstr(told, aof) != NULL : strstr(told, "AOF") == NULL);
        assert_int_equal(
            strstr(told, "a failover to a replica can lose recent checkpoints and job records") != NULL,
            rows[i].names_failover);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_clock_may_differ_and_must_run_evenly),
        cmocka_unit_test(notes_are_no_illness),
        cmocka_unit_test(a_hold_off_is_reported_until_the_longest_term_has_passed),
        cmocka_unit_test(one_shard_without_a_majority_is_too_few),
        cmocka_unit_test(a_quorum_needs_a_ready_majority),
        cmocka_unit_test(aof_is_recommended_where_it_is_off),
        cmocka_unit_test(each_way_to_lose_checkpoints_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
