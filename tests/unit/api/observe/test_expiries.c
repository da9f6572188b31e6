/* Which expired leases a snapshot reports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>

#include "api/observe/expiries.h"
#include "base/buf.h"

#define MINUTE_US INT64_C(60000000)

struct test_change {
    const char *election;
    enum election_action action;
    uint64_t token;
    int minute;
};

static void apply(struct expiries *expiries, struct test_change change)
{
    expiries_apply(expiries, &(struct election_event){.at = {change.minute * MINUTE_US},
                                                      .action = change.action,
                                                      .kind = STR("k"),
                                                      .election = str_of(change.election),
                                                      .leader = STR("ann"),
                                                      .token = change.token});
}

static void describe(void *text, const struct election_event *event)
{
    buf_format(text, "%.*s=%.*s/%" PRIu64 " ", STR_ARG(event->election), STR_ARG(event->leader),
               event->token);
}

static void only_the_last_change_of_an_election_counts(void **)
{
    static const struct {
        struct test_change changes[3];
        int minute;
        const char *expected;
    } cases[] = {
        {{{"a", ACTION_ELECTED, 1, 0}, {"a", ACTION_EXPIRED, 1, 0}}, 0, "a=ann/1 "},
        {{{"a", ACTION_RESIGNED, 1, 0}}, 0, ""},
        {{{"a", ACTION_EXPIRED, 1, 0}, {"a", ACTION_ELECTED, 2, 0}}, 0, ""},
        {{{"a", ACTION_EXPIRED, 1, 0}, {"a", ACTION_RESIGNED, 1, 0}}, 0, ""},
        {{{"a", ACTION_EXPIRED, 2, 0}, {"a", ACTION_RESIGNED, 1, 0}}, 0, "a=ann/2 "},
        {{{"a", ACTION_EXPIRED, 1, 0}, {"b", ACTION_EXPIRED, 2, 0}, {"a", ACTION_EXPIRED, 3, 0}},
         0,
         "b=ann/2 a=ann/3 "},
        {{{"a", ACTION_EXPIRED, 1, 0}, {"b", ACTION_EXPIRED, 2, 1}}, 60, "b=ann/2 "},
        {{{"a", ACTION_EXPIRED, 1, 0}, {"b", ACTION_ELECTED, 2, 60}}, 0, ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct expiries expiries;
        struct buf text = BUF_EMPTY;
        expiries_init(&expiries, 7);
        for (size_t j = 0; j < 3 && cases[i].changes[j].election != NULL; j++) {
            apply(&expiries, cases[i].changes[j]);
        }
        expiries_for_each(&expiries, (struct wall){cases[i].minute * MINUTE_US}, describe, &text);
        buf_add(&text, "", 1);
        assert_string_equal(text.p, cases[i].expected);
        buf_fini(&text);
        expiries_fini(&expiries);
    }
}

static void the_oldest_expiries_are_forgotten_at_the_limit(void **)
{
    struct expiries expiries;
    struct buf text = BUF_EMPTY;
    expiries_init(&expiries, 7);
    for (int i = 0; i < EXPIRIES_MAX + 2; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "e%d", i);
        apply(&expiries, (struct test_change){name, ACTION_EXPIRED, 1, 0});
    }
    expiries_for_each(&expiries, (struct wall){0}, describe, &text);
    assert_int_equal(election_map_size(&expiries.elections), EXPIRIES_MAX);
    assert_true(str_starts(buf_str(&text), STR("e2=")));
    buf_fini(&text);
    expiries_fini(&expiries);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_last_change_of_an_election_counts),
        cmocka_unit_test(the_oldest_expiries_are_forgotten_at_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
