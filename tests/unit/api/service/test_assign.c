/* Assign: the orders of events that end-to-end tests cannot force. The test completes each store request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "support.h"

#define PATH       "/groups/default/g"
#define JOIN(name) "{\"member\":\"" name "\",\"shards\":2,\"term\":30000}"
#define RENEW_A \
    "{\"member\":\"a\",\"shards\":2,\"term\":30000,\"wait\":10000,\"slot\":\"g.member-0\",\"token\":7"
#define ROUND_MS 51

static struct election_leader slot_of_a = {
    .election = STR_INIT("g.member-0"), .leader = STR_INIT("a"), .token = 7, .metadata = STR_INIT("2")};

static struct election_request *take(struct fixture *fx, enum election_op op, const char *election)
{
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, op);
    assert_true(str_eq(request->election, str_of(election)));
    return request;
}

static struct election_request *next_round(struct fixture *fx)
{
    fixture_advance_ms(fx, ROUND_MS);
    return take(fx, OP_LIST, "");
}

static void list(struct election_request *request, struct election_leader *row)
{
    request->list = (struct election_list){.leaders = row, .n = row != NULL};
    fixture_decide(request, EA_OK);
}

static void grant(struct election_request *request, uint64_t token)
{
    request->elected = true;
    request->lease = (struct election_lease){.leader = request->candidate, .token = token, .version = {5, 6}};
    fixture_decide(request, EA_OK);
}

static void notify(struct fixture *fx, const char *kind, const char *election)
{
    api_event(fx->api, &(struct election_event){.kind = str_of(kind), .election = str_of(election)});
    fixture_advance_ms(fx, 0);
}

/* Returns a call of member "a" that has its assignment and waits for a change. */
static struct fake_exchange *start_waiting(struct fixture *fx)
{
    struct fake_exchange *first = rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A "}");
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    list(next_round(fx), &slot_of_a);
    /* The version is fixed, because agents of different releases must compute the same one. */
    assert_answer(
        first, 200,
        "{\"slot\":\"g.member-0\",\"token\":\"7\",\"assigned\":[0,1],\"version\":\"4702956045682126\"}");
    struct fake_exchange *waiting =
        rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A ",\"version\":\"4702956045682126\"}");
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    list(next_round(fx), &slot_of_a);
    assert_false(waiting->finished);
    return waiting;
}

static void a_round_serves_only_calls_that_arrived_before_it(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *early = rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A "}");
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    struct election_request *round = next_round(fx);
    struct fake_exchange *late = rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A "}");
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    list(round, &slot_of_a);
    assert_true(early->finished && !late->finished);
    fixture_advance_ms(fx, 48);
    assert_int_equal(fx->store.n, 0);
    list(next_round(fx), &slot_of_a);
    assert_int_equal(late->status, 200);
}

static void only_changes_in_the_group_trigger_a_round(void **state)
{
    struct fixture *fx = *state;
    start_waiting(fx);
    notify(fx, "default", "g");
    notify(fx, "default", "h.0-of-2");
    notify(fx, "other", "g.0-of-2");
    fixture_advance_ms(fx, 1000);
    assert_int_equal(fx->store.n, 0);

    notify(fx, "default", "g.0-of-2");
    struct election_request *round = next_round(fx);
    notify(fx, "default", "g.1-of-2");
    notify(fx, "default", "g.member-1");
    list(round, &slot_of_a);
    list(next_round(fx), &slot_of_a);
    fixture_advance_ms(fx, 1000);
    assert_int_equal(fx->store.n, 0);

    api_lagged(fx->api, STR(""), STR(""));
    fixture_advance_ms(fx, 0);
    list(next_round(fx), &slot_of_a);
}

static void members_that_join_together_try_different_slots(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *b = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("b"));
    struct fake_exchange *c = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("c"));
    list(next_round(fx), &slot_of_a);
    struct election_request *lost = take(fx, OP_CAMPAIGN, "g.member-1");
    fixture_decide(take(fx, OP_CAMPAIGN, "g.member-2"), EA_UNAVAILABLE);
    fixture_decide(lost, EA_OK);
    fixture_decide(take(fx, OP_CAMPAIGN, "g.member-3"), EA_FULL);
    assert_true(b->status == 429 && c->status == 412);
}

static void a_new_slot_is_resigned_if_the_client_has_disconnected(void **state)
{
    struct fixture *fx = *state;
    for (int during_campaign = 0; during_campaign < 2; during_campaign++) {
        struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("a"));
        list(next_round(fx), NULL);
        struct election_request *campaign = take(fx, OP_CAMPAIGN, "g.member-0");
        if (during_campaign) {
            exchange_leave(call);
            grant(campaign, 7);
        } else {
            grant(campaign, 7);
            exchange_leave(call);
        }
        struct election_request *resign = take(fx, OP_RESIGN, "g.member-0");
        assert_true(resign->token == 7 && lease_version_equal(resign->version, (struct lease_version){5, 6}));
        fixture_decide(resign, EA_OK);
    }
}

static void a_known_slot_outlives_a_disconnect(void **state)
{
    struct fixture *fx = *state;
    exchange_leave(start_waiting(fx));
    struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A "}");
    exchange_leave(call);
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    assert_int_equal(fx->store.n, 0);
}

static void a_failed_list_is_retried_for_a_call_with_an_assignment(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *waiting = start_waiting(fx);
    struct fake_exchange *joining = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("b"));
    fixture_decide(next_round(fx), EA_UNAVAILABLE);
    assert_true(joining->status == 412 && !waiting->finished);
    fixture_advance_ms(fx, 1000);
    fx->store.status.state = STORE_DOWN;
    fixture_decide(next_round(fx), EA_UNAVAILABLE);
    assert_int_equal(waiting->status, 412);
}

static void the_number_of_pages_is_limited(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("a"));
    struct election_leader other = {.election = STR("g.1x"), .leader = STR("x")};
    fixture_advance_ms(fx, ROUND_MS);
    for (int page = 0; page < 16; page++) {
        struct election_request *request = take(fx, OP_LIST, "");
        assert_in_range(request->page_size, 1, 1000);
        request->list = (struct election_list){.leaders = &other, .n = 1, .more = true};
        fixture_decide(request, EA_OK);
    }
    assert_answer(
        call, 429,
        "{\"code\":\"EXHAUSTED\",\"message\":\"cannot list group \\\"g\\\": too many other elections have "
        "names that start with \\\"g.\\\"; use another group name or kind\"}");
}

static void a_shutdown_ends_calls_in_every_state(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *waiting = start_waiting(fx);
    struct fake_exchange *joining = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("b"));
    struct election_request *round = next_round(fx);
    struct fake_exchange *renewing = rest_call(fx, HTTP_METHOD_POST, PATH, RENEW_A "}");
    api_set_draining(fx->api);
    fixture_advance_ms(fx, 0);
    assert_true(waiting->status == 503 && joining->status == 503);
    grant(take(fx, OP_RENEW, "g.member-0"), 7);
    list(round, &slot_of_a);
    fixture_advance_ms(fx, ROUND_MS);
    assert_int_equal(renewing->status, 503);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("c"))->status, 503);
}

static void a_record_is_not_freed_during_its_round(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, PATH, JOIN("a"));
    struct election_request *round = next_round(fx);
    exchange_leave(call);
    fixture_advance_ms(fx, 1000);
    list(round, NULL);
    fixture_advance_ms(fx, 1000);
    notify(fx, "default", "g.0-of-2");
    fixture_advance_ms(fx, 1000);
    assert_int_equal(fx->store.n, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_round_serves_only_calls_that_arrived_before_it),
        TEST(only_changes_in_the_group_trigger_a_round),
        TEST(members_that_join_together_try_different_slots),
        TEST(a_new_slot_is_resigned_if_the_client_has_disconnected),
        TEST(a_known_slot_outlives_a_disconnect),
        TEST(a_failed_list_is_retried_for_a_call_with_an_assignment),
        TEST(the_number_of_pages_is_limited),
        TEST(a_shutdown_ends_calls_in_every_state),
        TEST(a_record_is_not_freed_during_its_round),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
