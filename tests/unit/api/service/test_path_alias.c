/* Names with a slash that proxies decode: one leader, whichever way the election is asked for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "support.h"

#define BODY "{\"candidate\":\"a\",\"term\":10000}"

/* The store grants what was asked for to "a". */
static void grant(struct fixture *fx, struct election_request *request, bool renewed)
{
    request->elected = true;
    request->renewed = renewed;
    request->lease = (struct election_lease){
        .leader = STR("a"),
        .token = 7,
        .version = {3, 4},
        .expires = mono_add_ms(loop_now(fx->loop), 10000),
    };
    fixture_decide(request, EA_OK);
}

/* The store is asked for this name's leader. */
static struct election_request *looked_at(struct fixture *fx, const char *kind, const char *election)
{
    struct election_request *look = fixture_take(fx);
    assert_int_equal(look->op, OP_GET);
    assert_true(str_eq(look->kind, str_of(kind)));
    assert_true(str_eq(look->election, str_of(election)));
    return look;
}

static void a_new_leader_gives_back_what_another_leads_under_the_other_name(void **state)
{
    struct fixture *fx = *state;
    static const struct {
        const char *path;
        const char *kind;
        const char *election;
    } rows[] = {
        {"/election/team%2Fjob", "team", "job"},
        {"/election/default/team%2Fjob", "team", "job"},
        {"/election/team/job", "default", "team/job"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_POST, rows[i].path, BODY);
        grant(fx, fixture_take(fx), false);
        struct election_request *look = looked_at(fx, rows[i].kind, rows[i].election);
        look->lease.leader = STR("b");
        fixture_decide(look, EA_OK);
        struct election_request *undo = fixture_take(fx);
        assert_int_equal(undo->op, OP_RESIGN);
        assert_true(str_eq(undo->candidate, STR("a")));
        assert_int_equal(undo->token, 7);
        assert_true(lease_version_equal(undo->version, (struct lease_version){3, 4}));
        assert_false(answer->finished); /* nobody has heard of the tenure before it is over */
        fixture_decide(undo, EA_OK);
        assert_int_equal(answer->status, 409);
    }
}

static void a_leader_under_one_name_is_answered(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_POST, "/election/team/job", BODY);
    grant(fx, fixture_take(fx), false);
    fixture_decide(looked_at(fx, "default", "team/job"), EA_NOT_FOUND);
    assert_answer(
        answer, 200,
        "{\"elected\":true,\"leader\":\"a\",\"kind\":\"team\",\"token\":\"7\",\"expires_in\":9898}");
    answer = rest_call(fx, HTTP_METHOD_POST, "/election/team/job", BODY);
    grant(fx, fixture_take(fx), false);
    struct election_request *look = looked_at(fx, "default", "team/job");
    look->lease.leader = STR("a"); /* itself, as it asked before */
    fixture_decide(look, EA_OK);
    assert_int_equal(answer->status, 200);
}

static void whoever_leads_already_is_not_looked_at(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_POST, "/election/team/job", BODY);
    grant(fx, fixture_take(fx), true);
    assert_int_equal(answer->status, 200);
}

static void a_name_that_no_proxy_changes_is_not_looked_at(void **state)
{
    struct fixture *fx = *state;
    static const char *const paths[] = {
        "/election/job",        "/election/default/job",     "/election/a%2Fb%2Fc",
        "/election/team/a%2Fb", "/election/no%20kind%2Fjob", "/election/team%2F"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_POST, paths[i], BODY);
        grant(fx, fixture_take(fx), false);
        assert_int_equal(answer->status, 200);
    }
    PB(CampaignRequest) in = GRPC__ELECTION_AGENT__V1__CAMPAIGN_REQUEST__INIT;
    in.election = (char *)"team/job";
    in.candidate = (char *)"a";
    in.term = 10000;
    struct fake_exchange *answer =
        grpc_unary(fx, "/grpc.election_agent.v1.Election/Campaign", &in.base, NULL);
    grant(fx, fixture_take(fx), false);
    assert_grpc(answer, GRPC_OK, "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_leader_gives_back_what_another_leads_under_the_other_name),
        TEST(a_leader_under_one_name_is_answered),
        TEST(whoever_leads_already_is_not_looked_at),
        TEST(a_name_that_no_proxy_changes_is_not_looked_at),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
