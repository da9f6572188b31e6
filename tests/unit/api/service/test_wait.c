/* Campaigns that wait: whose turn it is, and what becomes of those who leave. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "support.h"

static struct fake_exchange *wait_for(struct fixture *fx, const char *candidate, int priority, int ms)
{
    char body[200];
    snprintf(body, sizeof body, "{\"candidate\":\"%s\",\"term\":10000,\"priority\":%d,\"wait\":%d}",
             candidate, priority, ms);
    return rest_call(fx, HTTP_METHOD_POST, "/election/default/e", body);
}

/* What the store is asked next; fails unless it is this. */
static struct election_request *asked(struct fixture *fx, enum election_op op, const char *candidate)
{
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, op);
    assert_true(str_eq(request->candidate, str_of(candidate)));
    return request;
}

static void decide(struct fixture *fx, struct election_request *request, const char *leader, uint64_t token,
                   int64_t ms)
{
    request->elected = request->op == OP_CAMPAIGN && str_eq(request->candidate, str_of(leader));
    request->renewed = false;
    request->lease = (struct election_lease){
        .leader = str_of(leader), .token = token, .expires = mono_add_ms(loop_now(fx->loop), ms)};
    fixture_decide(request, token != 0 ? EA_OK : EA_NOT_FOUND);
    fixture_advance_ms(fx, 0);
}

static void ends(struct fixture *fx, enum election_action action)
{
    api_event(fx->api,
              &(struct election_event){.action = action, .kind = STR("default"), .election = STR("e")});
    fixture_advance_ms(fx, 0);
}

static void assert_elected(const struct fake_exchange *answer, const char *leader, unsigned token)
{
    char body[200];
    snprintf(body, sizeof body,
             "{\"elected\":true,\"leader\":\"%s\",\"kind\":\"default\",\"token\":\"%u\",\"expires_in\":9898}",
             leader, token);
    assert_answer(answer, 200, body);
}

static void who_finds_nobody_leading_is_elected_at_once(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "a", 1, 10000);
    assert_elected(a, "a", 1);
}

static void the_end_of_a_tenure_is_the_turn_of_the_first(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    decide(fx, asked(fx, OP_GET, "b"), "x", 1, 9000);
    assert_int_equal(fx->store.n, 0);
    ends(fx, ACTION_RESIGNED);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "a", 2, 10000);
    assert_elected(a, "a", 2);
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "a", 2, 10000); /* learns until when */
    assert_false(b->finished);
    ends(fx, ACTION_ELECTED); /* nobody's turn */
    assert_int_equal(fx->store.n, 0);
    fixture_advance_ms(fx, 10003); /* nobody has told of the end */
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "b", 3, 10000);
    assert_elected(b, "b", 3);
}

static void an_end_that_is_told_while_the_store_is_asked_counts(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "a");
    ends(fx, ACTION_EXPIRED);
    decide(fx, request, "x", 1, 9000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "a", 2, 10000);
    assert_elected(a, "a", 2);
}

static void a_better_priority_goes_first(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 5, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    struct fake_exchange *b = wait_for(fx, "b", 2, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "x", 1, 9000);
    ends(fx, ACTION_RESIGNED);
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "b", 2, 10000);
    assert_elected(b, "b", 2);
    assert_false(a->finished);
    exchange_leave(a);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "b", 2, 10000);
}

static void the_leader_itself_waits_for_nobody(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "b", 1, 9000);
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    decide(fx, asked(fx, OP_GET, "b"), "b", 1, 9000);
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "b", 1, 10000);
    assert_elected(b, "b", 1);
    exchange_leave(a);
}

static void when_the_time_is_over_the_answer_says_who_leads(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 5);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    fixture_advance_ms(fx, 5);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 8500);
    assert_answer(
        a, 200,
        "{\"elected\":false,\"leader\":\"x\",\"kind\":\"default\",\"token\":\"1\",\"expires_in\":8500}");
}

static void what_ended_before_a_store_began_to_tell_is_noticed_soon(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    fixture_advance_ms(fx, 10);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "a", 2, 10000);
    assert_elected(a, "a", 2);
}

static void who_leaves_is_forgotten_and_the_next_is_called(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    decide(fx, asked(fx, OP_GET, "b"), "x", 1, 9000);
    exchange_leave(a);
    assert_int_equal(a->ex.holds, 1);
    fixture_advance_ms(fx, 0);
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "b", 2, 10000);
    assert_elected(b, "b", 2);
}

static void what_nobody_is_there_to_hear_of_is_given_back(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "a");
    exchange_leave(a);
    decide(fx, request, "a", 7, 10000);
    request = asked(fx, OP_RESIGN, "a");
    assert_int_equal(request->token, 7);
    fixture_decide(request, EA_OK);
    assert_int_equal(a->ex.holds, 1);
    /* The same when it leaves at the moment of its election: what it had sent is read first. */
    a = wait_for(fx, "a", 1, 60000);
    request = asked(fx, OP_CAMPAIGN, "a");
    request->elected = true;
    request->renewed = false;
    request->lease = (struct election_lease){.leader = STR("a"), .token = 8, .version = {3, 4}};
    fixture_decide(request, EA_OK);
    exchange_leave(a);
    fixture_advance_ms(fx, 0);
    request = asked(fx, OP_RESIGN, "a");
    assert_int_equal(request->token, 8);
    assert_true(lease_version_equal(request->version,
                                    (struct lease_version){3, 4})); /* not if another agent tells it */
    fixture_decide(request, EA_OK);
}

static void what_the_candidate_had_before_is_not_given_back(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "a");
    exchange_leave(a);
    request->elected = true;
    request->renewed = true;
    request->lease = (struct election_lease){.leader = STR("a"), .token = 7};
    fixture_decide(request, EA_OK);
    fixture_advance_ms(fx, 0);
    assert_int_equal(fx->store.n, 0);
}

/* The candidate has this tenure already. */
static void adopt(struct fixture *fx, struct election_request *request, uint64_t token)
{
    request->elected = request->op == OP_CAMPAIGN;
    request->renewed = request->elected;
    request->lease = (struct election_lease){
        .leader = STR("a"), .token = token, .expires = mono_add_ms(loop_now(fx->loop), 10000)};
    fixture_decide(request, EA_OK);
    fixture_advance_ms(fx, 0);
}

/* Its client has gone, and nobody has told it of that tenure yet: the store is asked to end it. */
static struct election_request *giving_back(struct fixture *fx, uint64_t token)
{
    struct fake_exchange *old = wait_for(fx, "a", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "a");
    exchange_leave(old);
    decide(fx, request, "a", token, 10000);
    request = asked(fx, OP_RESIGN, "a");
    assert_int_equal(request->token, token);
    return request;
}

/* Another agent may have reported that lease, so it must not be replaced. The renewal makes the store reject the resignation. */
static void a_lease_that_is_being_given_back_is_renewed_and_not_replaced(void **state)
{
    struct fixture *fx = *state;
    struct election_request *resigns = giving_back(fx, 7);
    for (int wait_ms = 0; wait_ms <= 60000; wait_ms += 60000) {
        struct fake_exchange *again = wait_for(fx, "a", 1, wait_ms);
        adopt(fx, asked(fx, OP_CAMPAIGN, "a"), 7);
        assert_elected(again, "a", 7);
        assert_int_equal(fx->store.n, 0);
    }
    fixture_decide(resigns, EA_NOT_FOUND);
}

static void what_the_next_call_was_told_of_is_not_given_back(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *old = wait_for(fx, "a", 1, 60000);
    struct election_request *won = asked(fx, OP_CAMPAIGN, "a");
    exchange_leave(old);
    struct fake_exchange *waits = wait_for(fx, "a", 1, 60000);
    adopt(fx, asked(fx, OP_CAMPAIGN, "a"), 7);
    assert_elected(waits, "a", 7);
    decide(fx, won, "a", 7, 10000);
    assert_int_equal(fx->store.n, 0);
    /* The same when it is not known yet that the old client has gone. */
    old = wait_for(fx, "a", 1, 60000);
    won = asked(fx, OP_CAMPAIGN, "a");
    waits = wait_for(fx, "a", 1, 0);
    adopt(fx, asked(fx, OP_CAMPAIGN, "a"), 8);
    assert_elected(waits, "a", 8);
    exchange_leave(old);
    decide(fx, won, "a", 8, 10000);
    assert_int_equal(fx->store.n, 0);
}

static void who_has_waited_long_enough_passes_nobody(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    struct fake_exchange *b = wait_for(fx, "b", 1, 5);
    struct fake_exchange *c = wait_for(fx, "c", 1, 5);
    struct fake_exchange *d = wait_for(fx, "d", 1, 5);
    decide(fx, asked(fx, OP_GET, "b"), "x", 1, 9000);
    decide(fx, asked(fx, OP_GET, "c"), "x", 1, 9000);
    decide(fx, asked(fx, OP_GET, "d"), "x", 1, 9000);
    fixture_advance_ms(fx, 5);
    struct election_request *last[] = {asked(fx, OP_GET, "b"), asked(fx, OP_GET, "c"),
                                       asked(fx, OP_GET, "d")};
    decide(fx, last[0], "x", 1, 8500);
    assert_answer(
        b, 200,
        "{\"elected\":false,\"leader\":\"x\",\"kind\":\"default\",\"token\":\"1\",\"expires_in\":8500}");
    election_request_clear(last[1], EA_OK, STR("")); /* the tenure has just ended, and the first is called */
    fixture_decide(last[1], EA_NOT_FOUND);
    assert_answer(
        c, 200, "{\"elected\":false,\"leader\":\"\",\"kind\":\"default\",\"token\":\"0\",\"expires_in\":0}");
    decide(fx, last[2], "d", 2, 9000); /* a handover was for it */
    decide(fx, asked(fx, OP_CAMPAIGN, "d"), "d", 2, 10000);
    assert_elected(d, "d", 2);
    exchange_leave(a);
}

static void a_store_that_cannot_decide_is_asked_again(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    fixture_decide(asked(fx, OP_CAMPAIGN, "a"), EA_UNAVAILABLE);
    fixture_advance_ms(fx, 1000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "a", 1, 10000);
    assert_elected(a, "a", 1);
    a = wait_for(fx, "a", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "a");
    request->reason = STR("no more elections");
    fixture_decide(request, EA_FULL);
    assert_answer(a, 429, "{\"code\":\"EXHAUSTED\",\"message\":\"no more elections\"}");
}

/* Answers whatever the store is asked, as long as the call lasts, but for a minute at most. */
static void keep_answering(struct fixture *fx, const struct fake_exchange *call, enum err err)
{
    for (int ms = 0; !call->finished && ms < 60000; ms += 100) {
        while (fx->store.n > 0) {
            struct election_request *request = fixture_take(fx);
            election_request_clear(request, request->op == OP_GET ? err : EA_OK, STR(""));
            fixture_decide(request, request->err);
        }
        fixture_advance_ms(fx, 100);
    }
}

static void a_handover_is_answered_though_the_store_cannot_decide(void **state)
{
    struct fixture *fx = *state;
    const char *body = "{\"leader\":\"b\",\"term\":5000,\"drain\":1000}";
    struct fake_exchange *moves = rest_call(fx, HTTP_METHOD_PUT, "/election/default/e", body);
    keep_answering(fx, moves, EA_UNAVAILABLE);
    assert_answer(moves, 412, "{\"code\":\"UNAVAILABLE\",\"message\":\"store unavailable\"}");
}

static void a_handover_that_elects_nobody_is_answered(void **state)
{
    struct fixture *fx = *state;
    const char *body = "{\"leader\":\"b\",\"term\":5000,\"drain\":1000}";
    struct fake_exchange *moves = rest_call(fx, HTTP_METHOD_PUT, "/election/default/e", body);
    keep_answering(fx, moves, EA_NOT_FOUND); /* and campaigns are lost */
    assert_int_equal(moves->status, 409);
}

static void who_is_named_by_a_handover_waits_for_no_lock_delay(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    struct election_request *request = asked(fx, OP_CAMPAIGN, "b");
    assert_false(request->by_handover);
    election_request_clear(request, EA_OK, STR(""));
    request->lease.expires = mono_add_ms(loop_now(fx->loop), 50000); /* locked */
    fixture_decide(request, EA_OK);
    struct fake_exchange *moves =
        rest_call(fx, HTTP_METHOD_PUT, "/election/default/e", "{\"leader\":\"b\",\"term\":5000}");
    decide(fx, asked(fx, OP_GET, "b"), "", 0, 0); /* for the default drain */
    decide(fx, asked(fx, OP_GET, "b"), "", 0, 0);
    request = asked(fx, OP_CAMPAIGN, "b");
    assert_true(request->by_handover);
    decide(fx, request, "b", 2, 10000);
    assert_elected(b, "b", 2);
    while (!moves->finished) {
        fixture_advance_ms(fx, 100);
        if (fx->store.n > 0) {
            decide(fx, asked(fx, OP_GET, "b"), "b", 2, 10000);
        }
    }
    assert_int_equal(moves->status, 200);
}

/* Starts a handover to the waiting "b", and stops after the lease is offered to "b" but before "b" wakes up. */
static struct fake_exchange *offer_lease_to_b(struct fixture *fx)
{
    decide(fx, asked(fx, OP_CAMPAIGN, "b"), "x", 1, 9000);
    struct fake_exchange *handover =
        rest_call(fx, HTTP_METHOD_PUT, "/election/default/e", "{\"leader\":\"b\",\"term\":10000}");
    decide(fx, asked(fx, OP_GET, "b"), "x", 1, 9000); /* for the default drain */
    struct election_request *read = asked(fx, OP_GET, "b");
    read->lease = (struct election_lease){
        .leader = STR("x"), .token = 1, .expires = mono_add_ms(loop_now(fx->loop), 9000)};
    fixture_decide(read, EA_OK);
    return handover;
}

static void a_handover_continues_immediately_when_its_target_stops_waiting(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    struct fake_exchange *handover = offer_lease_to_b(fx);
    exchange_leave(b);
    fixture_advance_ms(fx, 0);
    decide(fx, asked(fx, OP_GET, "b"), "x", 1, 9000);
    decide(fx, asked(fx, OP_HANDOVER, "b"), "b", 2, 10000);
    assert_int_equal(handover->status, 200);
}

static void a_handover_completes_without_a_store_event_when_its_target_is_elected(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *b = wait_for(fx, "b", 1, 60000);
    struct fake_exchange *handover = offer_lease_to_b(fx);
    fixture_advance_ms(fx, 0);
    decide(fx, asked(fx, OP_HANDOVER, "b"), "b", 2, 10000);
    assert_elected(b, "b", 2);
    fixture_advance_ms(fx, 0);
    decide(fx, asked(fx, OP_GET, "b"), "b", 2, 10000);
    assert_int_equal(handover->status, 200);
}

static void who_names_options_campaigns_not_while_the_election_moves(void **state)
{
    struct fixture *fx = *state;
    api_peer_message(fx->api, STR("plea\tmove\t5\tdefault\te\tb\t0\t1\t0\t1000"));
    struct fake_exchange *a =
        rest_call(fx, HTTP_METHOD_POST, "/election/default/e",
                  "{\"candidate\":\"a\",\"term\":10000,\"wait\":60000,\"min_tenure\":5}");
    decide(fx, asked(fx, OP_GET, "a"), "x", 5, 9000);
    assert_int_equal(fx->store.n, 0);
    api_peer_message(fx->api, STR("plea\tdone\t1\tdefault\te\tb\t0\t0\t0\t0"));
    fixture_advance_ms(fx, 0);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "b", 6, 9000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "b", 6, 9000); /* the election has none yet */
    exchange_leave(a);
}

static void a_draining_agent_sends_those_who_wait_away(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = wait_for(fx, "a", 1, 60000);
    decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
    api_set_draining(fx->api);
    fixture_advance_ms(fx, 0);
    assert_answer(a, 503, "{\"code\":\"LEAVING\",\"message\":\"the agent is shutting down\"}");
    assert_answer(wait_for(fx, "a", 1, 60000), 503,
                  "{\"code\":\"LEAVING\",\"message\":\"the agent is shutting down\"}");
}

/* A renewal belongs to a leader that is already working, so it must not be resigned. */
static void an_abandoned_last_attempt_resigns_a_new_lease_but_no_renewal(void **state)
{
    struct fixture *fx = *state;
    for (unsigned renewed = 0; renewed < 2; renewed++) {
        struct fake_exchange *a = wait_for(fx, "a", 1, 5);
        decide(fx, asked(fx, OP_CAMPAIGN, "a"), "x", 1, 9000);
        fixture_advance_ms(fx, 5);
        struct election_request *last = asked(fx, OP_CAMPAIGN, "a");
        exchange_leave(a);
        last->elected = true;
        last->renewed = renewed;
        last->lease.leader = STR("a");
        last->lease.token = 2;
        fixture_decide(last, EA_OK);
        if (!renewed) {
            fixture_decide(asked(fx, OP_RESIGN, "a"), EA_OK);
        }
        assert_int_equal(fx->store.n, 0);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(who_finds_nobody_leading_is_elected_at_once),
        TEST(the_end_of_a_tenure_is_the_turn_of_the_first),
        TEST(an_end_that_is_told_while_the_store_is_asked_counts),
        TEST(a_better_priority_goes_first),
        TEST(the_leader_itself_waits_for_nobody),
        TEST(when_the_time_is_over_the_answer_says_who_leads),
        TEST(what_ended_before_a_store_began_to_tell_is_noticed_soon),
        TEST(who_leaves_is_forgotten_and_the_next_is_called),
        TEST(what_nobody_is_there_to_hear_of_is_given_back),
        TEST(what_the_candidate_had_before_is_not_given_back),
        TEST(a_lease_that_is_being_given_back_is_renewed_and_not_replaced),
        TEST(what_the_next_call_was_told_of_is_not_given_back),
        TEST(who_has_waited_long_enough_passes_nobody),
        TEST(a_store_that_cannot_decide_is_asked_again),
        TEST(a_handover_is_answered_though_the_store_cannot_decide),
        TEST(a_handover_that_elects_nobody_is_answered),
        TEST(who_is_named_by_a_handover_waits_for_no_lock_delay),
        TEST(a_handover_continues_immediately_when_its_target_stops_waiting),
        TEST(a_handover_completes_without_a_store_event_when_its_target_is_elected),
        TEST(who_names_options_campaigns_not_while_the_election_moves),
        TEST(a_draining_agent_sends_those_who_wait_away),
        TEST(an_abandoned_last_attempt_resigns_a_new_lease_but_no_renewal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
