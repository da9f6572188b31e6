/* Calls: counted once, limited, whatever becomes of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "support.h"

#define CAMPAIGN "{\"candidate\":\"a\",\"term\":1000}"

/* The value of the sample whose line begins with `name`, or -1. */
static double sample(struct fixture *fx, const char *name)
{
    struct buf text = BUF_EMPTY;
    metrics_render(fx->metrics, &(struct metrics_gauges){.arg = NULL}, false, &text);
    buf_add(&text, "", 1);
    const char *line = strstr(text.p, name);
    double value = line != NULL ? strtod(line + strlen(name), NULL) : -1;
    buf_fini(&text);
    return value;
}

#define IN_FLIGHT(action) "election_agent_requests_in_flight{agent=\"test\",action=\"" action "\"} "
#define COUNT(action, status)                                                                             \
    "election_agent_request_duration_seconds_count{agent=\"test\",action=\"" action "\",status=\"" status \
    "\"} "
#define UNAVAILABLE "election_agent_unavailable_total{agent=\"test\"} "

static void a_call_is_in_flight_until_it_is_answered(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_POST, "/election/e", CAMPAIGN);
    rest_call(fx, HTTP_METHOD_POST, "/election/e", CAMPAIGN);
    assert_true(sample(fx, IN_FLIGHT("campaign")) == 2);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    assert_true(sample(fx, IN_FLIGHT("campaign")) == 1);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    assert_true(sample(fx, IN_FLIGHT("campaign")) == 0);
}

static void only_what_the_store_could_not_decide_is_a_failure(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    rest_call(fx, HTTP_METHOD_GET, "/election/a%00", NULL);
    assert_true(sample(fx, COUNT("get_leader", "success")) == 2);
    assert_true(sample(fx, UNAVAILABLE) == 0);
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    assert_true(sample(fx, COUNT("get_leader", "success")) == 2);
    assert_true(sample(fx, COUNT("get_leader", "fail")) == 1);
    assert_true(sample(fx, UNAVAILABLE) == 1);
}

static void the_time_of_a_call_is_measured(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_advance_ms(fx, 50);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    double sum =
        sample(fx, "election_agent_request_duration_seconds_sum{agent=\"test\",action=\"get_leader\","
                   "status=\"success\"} ");
    assert_true(sum > 0.0499 && sum < 0.0501);
}

static void a_call_whose_client_has_gone_is_counted_once(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_POST, "/election/e", CAMPAIGN);
    exchange_leave(answer);
    assert_true(sample(fx, IN_FLIGHT("campaign")) == 1);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    assert_true(sample(fx, IN_FLIGHT("campaign")) == 0);
    assert_true(sample(fx, COUNT("campaign", "fail")) == 1);
}

static void two_a_second(struct api_options *options)
{
    options->rate = 2;
}

static void calls_over_the_limit_are_refused_in_both_protocols(void **state)
{
    struct fixture *fx = *state;
    fixture_restart(fx, two_a_second);
    for (int i = 0; i < 2; i++) {
        rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
        fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    }
    /* Before the body is read: it would be refused. */
    assert_answer(rest_call(fx, HTTP_METHOD_POST, "/election/e", "{"), 429,
                  "{\"code\":\"EXHAUSTED\",\"message\":\"too many requests: limits.rate is reached\"}");
    PB(GetLeaderRequest) in = GRPC__ELECTION_AGENT__V1__GET_LEADER_REQUEST__INIT;
    in.election = (char *)"e";
    assert_grpc(grpc_unary(fx, "/grpc.election_agent.v1.Election/GetLeader", &in.base, NULL),
                GRPC_RESOURCE_EXHAUSTED, "too many requests: limits.rate is reached");
    fixture_advance_ms(fx, 500);
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
}

static void probes_pages_and_status_have_no_limit(void **state)
{
    struct fixture *fx = *state;
    fixture_restart(fx, two_a_second);
    PB(Empty) in = GRPC__ELECTION_AGENT__V1__EMPTY__INIT;
    for (int i = 0; i < 10; i++) {
        assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/livez", NULL)->status, 200);
        assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/metrics", NULL)->status, 200);
        assert_grpc(grpc_unary(fx, "/grpc.election_agent.v1.Control/GetStatus", &in.base, NULL), GRPC_OK, "");
    }
}

static void the_limit_can_be_changed_while_running(void **state)
{
    struct fixture *fx = *state;
    api_set_rate(fx->api, 1);
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL)->status, 429);
    api_set_rate(fx->api, 0);
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
}

static void who_floods_is_refused_late_and_not_all_at_once(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *calls[100];
    api_set_limits(fx->api, &(struct api_limits){.caller_rate = 1});
    rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    for (size_t i = 0; i < ARRAY_LENGTH(calls); i++) {
        calls[i] = rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    }
    size_t refused = 0;
    for (int ms = 1; ms <= 150; ms++) {
        size_t before = refused;
        fixture_advance_ms(fx, 1);
        refused = 0;
        for (size_t i = 0; i < ARRAY_LENGTH(calls); i++) {
            refused += calls[i]->status == 429;
        }
        assert_in_range(refused - before, 0, ms < 100 ? 0 : 20);
    }
    assert_int_equal(refused, ARRAY_LENGTH(calls));
}

/* --- connections --- */

static struct fake_exchange *ask_as(struct fixture *fx, struct http_caller *guest, enum http_method method,
                                    const char *target, const char *body)
{
    fx->conn_caller = guest;
    struct fake_exchange *fake = rest_call(fx, method, target, body);
    fx->conn_caller = NULL;
    return fake;
}

static void over_the_limit_of_connections_probes_and_leaders_are_served_and_others_told(void **state)
{
    struct fixture *fx = *state;
    struct http_caller guests[5];
    api_set_limits(fx->api, &(struct api_limits){.connections = 1});
    for (int i = 0; i < 3; i++) {
        assert_true(api_accept_connection(fx->worker, 7, &guests[i]));
        assert_int_equal(guests[i].exceeded_limit != NULL, i > 0);
    }
    assert_false(api_accept_connection(fx->worker, 7, &guests[3])); /* two of one address are enough */
    assert_true(api_accept_connection(fx->worker, 8, &guests[3]));
    assert_int_equal(ask_as(fx, &guests[1], HTTP_METHOD_GET, "/livez", NULL)->status, 200);
    ask_as(fx, &guests[1], HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"a\",\"term\":1000}");
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    struct fake_exchange *refused = ask_as(fx, &guests[1], HTTP_METHOD_GET, "/election/e", NULL);
    assert_false(refused->finished); /* who comes again and again costs little */
    fixture_advance_ms(fx, 150);
    assert_answer(
        refused, 503,
        "{\"code\":\"LEAVING\",\"message\":\"too many connections: limits.connections is reached\"}");
    for (int i = 0; i < 4; i++) {
        api_release_connection(fx->worker, &guests[i]);
    }
    assert_true(api_accept_connection(fx->worker, 7, &guests[0]));
    assert_null(guests[0].exceeded_limit);
    api_release_connection(fx->worker, &guests[0]);
}

static void a_caller_has_a_limit_of_connections_of_its_own(void **state)
{
    struct fixture *fx = *state;
    struct http_caller guests[3];
    api_set_limits(fx->api, &(struct api_limits){.caller_connections = 1});
    assert_true(api_accept_connection(fx->worker, 7, &guests[0]));
    assert_true(api_accept_connection(fx->worker, 7, &guests[1]));
    assert_true(api_accept_connection(fx->worker, 8, &guests[2]));
    assert_null(guests[2].exceeded_limit);
    struct fake_exchange *refused = ask_as(fx, &guests[1], HTTP_METHOD_GET, "/election/e", NULL);
    fixture_advance_ms(fx, 150);
    assert_answer(refused, 429,
                  "{\"code\":\"EXHAUSTED\",\"message\":\"too many connections from one caller: "
                  "limits.caller_connections is reached\"}");
    for (int i = 0; i < 3; i++) {
        api_release_connection(fx->worker, &guests[i]);
    }
}

/* --- elections --- */

#define FULL "{\"code\":\"EXHAUSTED\",\"message\":\"too many elections: limits.elections is reached\"}"

/* The store of these tests counts two. */
static void at_the_limit_of_elections_those_that_exist_go_on(void **state)
{
    struct fixture *fx = *state;
    api_set_limits(fx->api, &(struct api_limits){.elections = 3});
    rest_call(fx, HTTP_METHOD_POST, "/election/third", CAMPAIGN);
    assert_int_equal(fx->store.pending[0]->op, OP_CAMPAIGN);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    api_set_limits(fx->api, &(struct api_limits){.elections = 2});
    struct fake_exchange *invented = rest_call(fx, HTTP_METHOD_POST, "/election/fourth", CAMPAIGN);
    struct fake_exchange *known = rest_call(fx, HTTP_METHOD_POST, "/election/one/first", CAMPAIGN);
    assert_int_equal(fx->store.pending[0]->op, OP_GET);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    assert_answer(invented, 429, FULL);
    assert_true(str_eq(fx->store.pending[0]->kind, STR("one")) &&
                str_eq(fx->store.pending[0]->election, STR("first")));
    fixture_decide(fixture_take(fx), EA_OK);
    assert_int_equal(fx->store.pending[0]->op, OP_CAMPAIGN);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    assert_int_equal(known->status, 412);
    rest_call(fx, HTTP_METHOD_PATCH, "/election/one/first", "{\"leader\":\"a\",\"term\":1000}");
    assert_int_equal(fx->store.pending[0]->op, OP_RENEW); /* at once */
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, "/election/a%01", CAMPAIGN)->status, 400);
}

static void who_leaves_while_the_store_is_asked_does_not_stand(void **state)
{
    struct fixture *fx = *state;
    api_set_limits(fx->api, &(struct api_limits){.elections = 1});
    exchange_leave(rest_call(fx, HTTP_METHOD_POST, "/election/e", CAMPAIGN));
    fixture_decide(fixture_take(fx), EA_OK);
    assert_int_equal(fx->store.n, 0);
    struct fake_exchange *hold = grpc_open(fx, "/grpc.election_agent.v1.Election/Hold");
    PB(HoldRequest) in = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    in.election = (char *)"e";
    in.candidate = (char *)"a";
    in.term = 1000;
    grpc_push(hold, &in.base);
    grpc_close(hold);
    fixture_decide(fixture_take(fx), EA_OK);
    assert_int_equal(fx->store.n, 0);
    assert_true(hold->finished);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

static void a_hold_canceled_before_its_first_message_is_freed(void **state)
{
    struct fixture *fx = *state;
    exchange_leave(grpc_open(fx, "/grpc.election_agent.v1.Election/Hold"));
    assert_true(sample(fx, IN_FLIGHT("hold")) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_call_is_in_flight_until_it_is_answered),
        TEST(only_what_the_store_could_not_decide_is_a_failure),
        TEST(the_time_of_a_call_is_measured),
        TEST(a_call_whose_client_has_gone_is_counted_once),
        TEST(calls_over_the_limit_are_refused_in_both_protocols),
        TEST(probes_pages_and_status_have_no_limit),
        TEST(the_limit_can_be_changed_while_running),
        TEST(who_floods_is_refused_late_and_not_all_at_once),
        TEST(over_the_limit_of_connections_probes_and_leaders_are_served_and_others_told),
        TEST(a_caller_has_a_limit_of_connections_of_its_own),
        TEST(at_the_limit_of_elections_those_that_exist_go_on),
        TEST(who_leaves_while_the_store_is_asked_does_not_stand),
        TEST(a_hold_canceled_before_its_first_message_is_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
