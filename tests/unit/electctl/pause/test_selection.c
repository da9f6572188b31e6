/* Which leases count as work beside the command of `electctl pause --all`, and which belong to that command. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "electctl/pause/selection.h"
#include "electctl/pause/tokens.h"

static json_t *new_row(const char *kind, const char *election, const char *leader)
{
    return json_pack("{s:s,s:s,s:s,s:s}", "kind", kind, "election", election, "name", leader, "leader",
                     leader);
}

static void some_leases_do_no_work(void **state)
{
    static const struct {
        const char *kind, *election, *leader;
        bool is_work;
    } rows[] = {
        {"k", "e", "a", true},
        {"j", "e", "a", true},
        {"other", "e", "a", false},
        {"k", "orders.0-of-2", "a", true},
        {"k", "orders.member-0", "a", false},
        {"k", "electctl-doctor", "a", false},
        {"k", "e", "a/done", false},
        {"k", "e", "electctl/jobs.00000001", false},
        {"k", "e", NAME_DISPUTED, false},
        {"k", "outer", "parent", false},
        {"k", "outer", "a", true},
    };
    const struct pause_selection selection = {
        .kinds = (const char *[]){"j", "k"}, .n_kinds = 2, .is_all = true};
    assert_int_equal(setenv("ELECTION_NAME", "outer", 1) | setenv("ELECTION_CANDIDATE", "parent", 1), 0);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        json_t *row = new_row(rows[i].kind, rows[i].election, rows[i].leader);
        if (pause_select_is_work(&selection, row) != rows[i].is_work) {
            fail_msg("row %zu", i);
        }
        json_decref(row);
    }
}

static void an_exempt_lease_can_hide_work(void **state)
{
    static const struct {
        const char *kind, *election, *leader;
        bool may_hide;
    } rows[] = {
        {"k", "e", "a", false},
        {"k", "e", "ci", true},
        {"k", "e", "electctl/jobs.00000001", true},
        {"other", "e", "electctl/jobs.00000001", false},
        {"k", "orders.member-0", "a", false},
    };
    struct pause_selection selection = {.kinds = (const char *[]){"k"}, .n_kinds = 1, .own = json_object()};
    pause_select_add_own(&selection, &(struct announcement){.kind = "k", .election = "e", .candidate = "ci"});
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        json_t *row = new_row(rows[i].kind, rows[i].election, rows[i].leader);
        if (pause_select_may_hide_work(&selection, row) != rows[i].may_hide) {
            fail_msg("row %zu", i);
        }
        json_decref(row);
    }
    json_decref(selection.own);
}

static void a_higher_token_is_a_new_lease(void **state)
{
    static const struct {
        const char *election, *token, *previous;
        int leases;
    } rows[] = {
        {"e", "7", "6", 0}, {"e", "6", "5", 0},   {"e", "9", "7", 1},   {"e", "9", "0", 1},
        {"e", "9", "8", 2}, {"new", "5", "0", 1}, {"new", "5", "4", 2},
    };
    json_t *earlier = json_pack("{s:{s:s}}", "k/e", "token", "7");
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        json_t *row = json_pack("{s:s,s:s,s:s,s:s}", "kind", "k", "election", rows[i].election, "token",
                                rows[i].token, "previous_token", rows[i].previous);
        if (pause_tokens_count_leases(earlier, row) != rows[i].leases) {
            fail_msg("row %zu", i);
        }
        json_decref(row);
    }
    json_decref(earlier);
}

static void only_an_announced_candidate_is_exempt(void **state)
{
    static const struct {
        const char *kind, *election, *leader;
        bool is_own;
    } rows[] = {
        {"k", "e", "ci", true},      {"k", "e", "", true},        {"k", "e", "ci/done", true},
        {"k", "e", "a", false},      {"k", "other", "ci", false}, {"k", "other", "", false},
        {"other", "e", "ci", false},
    };
    struct pause_selection selection = {.is_all = true, .own = json_object()};
    struct announcement_listener listener;
    struct announcement run;
    assert_true(announcement_listen(&listener));
    for (int is_forged = 0; is_forged < 2; is_forged++) {
        char value[sizeof listener.value];
        memcpy(value, listener.value, sizeof value);
        value[ANNOUNCEMENT_VALUE_BYTES - 1] = is_forged ? 'x' : value[ANNOUNCEMENT_VALUE_BYTES - 1];
        assert_int_equal(setenv(ANNOUNCEMENT_VARIABLE, value, 1), 0);
        announcement_send((struct election_name){STR("k"), STR("e")}, is_forged ? "a" : "ci", false);
    }
    while (announcement_receive(&listener, &run)) {
        pause_select_add_own(&selection, &run);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        json_t *row = new_row(rows[i].kind, rows[i].election, rows[i].leader);
        if (pause_select_is_own(&selection, row) != rows[i].is_own) {
            fail_msg("row %zu", i);
        }
        json_decref(row);
    }
    json_decref(selection.own);
    assert_int_equal(close(listener.fd), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(some_leases_do_no_work),
        cmocka_unit_test(an_exempt_lease_can_hide_work),
        cmocka_unit_test(a_higher_token_is_a_new_lease),
        cmocka_unit_test(only_an_announced_candidate_is_exempt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
