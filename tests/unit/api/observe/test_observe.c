/* Observe: the present state, then every change in order, whatever crosses on the way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "support.h"

#define OBSERVE "/grpc.election_agent.v1.Election/Observe"

struct wish {
    const char *kind;
    const char *election;
    const char *prefix;
    const char *last;
};

static struct fake_exchange *observe(struct fixture *fx, struct wish wish)
{
    PB(ObserveRequest) request = GRPC__ELECTION_AGENT__V1__OBSERVE_REQUEST__INIT;
    request.kind = (char *)(wish.kind != NULL ? wish.kind : "");
    request.election = (char *)(wish.election != NULL ? wish.election : "");
    request.prefix = (char *)(wish.prefix != NULL ? wish.prefix : "");
    request.last_event_id = (char *)(wish.last != NULL ? wish.last : "");
    return grpc_unary(fx, OBSERVE, &request.base, NULL);
}

static void tell(struct fixture *fx, enum election_action action, const char *election, const char *leader,
                 uint64_t token)
{
    api_event(fx->api, &(struct election_event){.action = action,
                                                .kind = STR("default"),
                                                .election = str_of(election),
                                                .leader = str_of(leader),
                                                .token = token});
    fixture_advance_ms(fx, 1);
}

static const PB(ElectionEvent) * event_at(struct fake_exchange *fake, size_t i)
{
    return grpc_message_at(fake, i, EA_PB(election_event));
}

/* "action election leader token", a line each, from the i-th on. */
static const char *told_from(struct fake_exchange *fake, size_t i)
{
    static char text[4000];
    text[0] = '\0';
    for (; i < grpc_message_count(fake); i++) {
        const PB(ElectionEvent) *event = event_at(fake, i);
        snprintf(text + strlen(text), 300, "%s%s %s %s %u", text[0] != '\0' ? "; " : "", event->action,
                 event->election, event->leader, (unsigned)event->token);
    }
    return text;
}

#define told(fake) told_from(fake, 0)

/* Answers the read of one election. */
static void answer(struct fixture *fx, const char *leader, uint64_t token)
{
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_INFO);
    request->lease = (struct election_lease){.leader = str_of(leader), .token = token};
    fixture_decide(request, token != 0 ? EA_OK : EA_NOT_FOUND);
    fixture_advance_ms(fx, 1);
}

/* Answers the read of a page. */
static void answer_page(struct fixture *fx, struct election_leader *rows, size_t n, bool more)
{
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_LIST);
    request->list = (struct election_list){.leaders = rows, .n = n, .more = more};
    fixture_decide(request, EA_OK);
    fixture_advance_ms(fx, 1);
}

static void the_present_comes_first_and_then_every_change(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    assert_int_equal(grpc_message_count(one), 0);
    answer(fx, "a", 1);
    tell(fx, ACTION_RESIGNED, "e", "a", 1);
    tell(fx, ACTION_ELECTED, "e", "a", 1); /* it comes late */
    tell(fx, ACTION_ELECTED, "other", "x", 9);
    tell(fx, ACTION_ELECTED, "e", "b", 2);
    tell(fx, ACTION_HANDED_OVER, "e", "c", 3);
    assert_string_equal(told(one), "leads e a 1; resigned e a 1; elected e b 2; handed_over e c 3");
    assert_false(one->finished);
}

static void an_election_without_leader_is_vacant(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    answer(fx, "", 0);
    assert_string_equal(told(one), "vacant e  0");
}

static void changes_that_cross_the_read_are_put_in_order(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    tell(fx, ACTION_RESIGNED, "e", "a", 1);
    tell(fx, ACTION_ELECTED, "e", "b", 2);
    answer(fx, "a", 1); /* as it was before */
    assert_string_equal(told(one), "leads e b 2");
}

static void who_comes_later_needs_no_read(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *first = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    exchange_leave(first);
    tell(fx, ACTION_HANDED_OVER, "e", "b", 2);
    struct fake_exchange *second = observe(fx, (struct wish){.election = "e"});
    fixture_advance_ms(fx, 1);
    assert_int_equal(fx->store.n, 0);
    assert_string_equal(told(second), "leads e b 2");
    exchange_leave(second);
    fixture_advance_ms(fx, 31000); /* nobody has come back: it is forgotten */
    struct fake_exchange *third = observe(fx, (struct wish){.election = "e"});
    answer(fx, "c", 3);
    assert_string_equal(told(third), "leads e c 3");
}

static void a_kind_is_told_page_by_page_and_then_complete(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *all = observe(fx, (struct wish){.kind = "default"});
    struct fake_exchange *some = observe(fx, (struct wish){.prefix = "b"});
    struct election_leader page1[] = {{STR("a1"), STR("x"), 1}};
    struct election_leader page2[] = {{STR("b1"), STR("y"), 2}};
    answer_page(fx, page1, 1, true);
    assert_true(str_eq(fx->store.pending[0]->after, STR("a1")));
    tell(fx, ACTION_RESIGNED, "a1", "x", 1);
    answer_page(fx, page2, 1, false);
    assert_string_equal(told(all), "leads b1 y 2; complete   0");
    assert_string_equal(told(some), "leads b1 y 2; complete   0");
    tell(fx, ACTION_ELECTED, "a2", "z", 3);
    tell(fx, ACTION_EXPIRED, "b1", "y", 2);
    assert_string_equal(told_from(all, 2), "elected a2 z 3; expired b1 y 2");
    assert_string_equal(told_from(some, 2), "expired b1 y 2");
}

static void all_kinds_are_those_that_the_store_counts(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *all = observe(fx, (struct wish){.kind = "*"});
    fixture_advance_ms(fx, 0);
    struct election_leader row[] = {{STR("e"), STR("x"), 1}};
    assert_true(str_eq(fx->store.pending[0]->kind, STR("one")));
    answer_page(fx, row, 1, false);
    assert_true(str_eq(fx->store.pending[0]->kind, STR("two")));
    answer_page(fx, row, 1, false);
    assert_int_equal(grpc_message_count(all), 3);
    tell(fx, ACTION_ELECTED, "e", "y", 1);
    assert_string_equal(told_from(all, 2), "complete   0; elected e y 1");
}

static void who_reads_too_slowly_has_lagged_and_gets_the_present_again(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *slow = observe(fx, (struct wish){.election = "e"});
    struct fake_exchange *quick = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    slow->waiting = EXCHANGE_HIGH_BYTES;
    tell(fx, ACTION_RESIGNED, "e", "a", 1); /* told, and the client is full now */
    tell(fx, ACTION_ELECTED, "e", "b", 2);
    tell(fx, ACTION_RESIGNED, "e", "b", 2);
    tell(fx, ACTION_ELECTED, "e", "c", 3);
    fixture_advance_ms(fx, 100);
    assert_string_equal(told(slow), "leads e a 1; resigned e a 1");
    slow->waiting = 0;
    fixture_advance_ms(fx, 30);
    tell(fx, ACTION_EXPIRED, "e", "c", 3);
    assert_string_equal(told_from(slow, 2), "lagged e  0; leads e c 3; expired e c 3");
    assert_int_equal(grpc_message_count(quick), 6);
}

static void who_comes_back_is_told_what_it_missed(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *first = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    tell(fx, ACTION_RESIGNED, "e", "a", 1);
    const char *last = event_at(first, 1)->id;
    tell(fx, ACTION_ELECTED, "e", "b", 2);
    exchange_leave(first);
    tell(fx, ACTION_RESIGNED, "e", "b", 2);
    struct fake_exchange *again = observe(fx, (struct wish){.election = "e", .last = last});
    fixture_advance_ms(fx, 1);
    assert_string_equal(told(again), "elected e b 2; resigned e b 2");
    /* Nothing missed, and then on. */
    struct fake_exchange *up_to_date =
        observe(fx, (struct wish){.election = "e", .last = event_at(again, 1)->id});
    fixture_advance_ms(fx, 1);
    assert_int_equal(grpc_message_count(up_to_date), 0);
    tell(fx, ACTION_ELECTED, "e", "c", 3);
    assert_string_equal(told(up_to_date), "elected e c 3");
}

static void who_comes_back_with_what_nobody_knows_gets_the_present(void **state)
{
    struct fixture *fx = *state;
    static const char *const ids[] = {"", "x", "7", "7-", "7-0", "1-99", "-1", "1-18446744073709551615"};
    struct fake_exchange *first = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    tell(fx, ACTION_HANDED_OVER, "e", "b", 2);
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        struct fake_exchange *again = observe(fx, (struct wish){.election = "e", .last = ids[i]});
        fixture_advance_ms(fx, 1);
        assert_string_equal(told(again), "leads e b 2");
    }
    /* Too much was missed. */
    const char *last = event_at(first, 1)->id;
    for (uint64_t token = 3; token < 1100; token++) {
        tell(fx, ACTION_HANDED_OVER, "e", "c", token);
    }
    struct fake_exchange *late = observe(fx, (struct wish){.election = "e", .last = last});
    fixture_advance_ms(fx, 1);
    assert_string_equal(told(late), "leads e c 1099");
}

static void a_kind_that_cannot_be_resumed_begins_with_lagged(void **state)
{
    static const struct {
        const char *last;
        const char *events;
    } rows[] = {
        {"", "complete   0"}, {"1-99", "lagged   0; complete   0"}, {"x", "lagged   0; complete   0"}};
    struct fixture *fx = *state;
    (void)observe(fx, (struct wish){.kind = "default"});
    answer_page(fx, NULL, 0, false);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct fake_exchange *again = observe(fx, (struct wish){.last = rows[i].last});
        fixture_advance_ms(fx, 1);
        assert_string_equal(told(again), rows[i].events);
    }
}

#define ELECTIONS 100 /* More than one part of a snapshot. */

/* Applies the first `n` events as a client does. The election "N" has its token in tokens[N]. Returns the last ID. */
static const char *apply(struct fake_exchange *fake, size_t n, uint64_t tokens[ELECTIONS])
{
    const char *last = "";
    for (size_t i = 0; i < n; i++) {
        const PB(ElectionEvent) *event = event_at(fake, i);
        if (strcmp(event->action, "lagged") == 0) {
            memset(tokens, 0, ELECTIONS * sizeof tokens[0]);
        } else if (strcmp(event->action, "complete") != 0) {
            tokens[strtoul(event->election, NULL, 10)] =
                strcmp(event->action, "resigned") == 0 ? 0 : event->token;
        }
        last = event->id[0] != '\0' ? event->id : last;
    }
    return last;
}

static void a_stream_can_end_after_any_event(void **state)
{
    struct fixture *fx = *state;
    char names[ELECTIONS][4];
    uint64_t expected[ELECTIONS] = {0};
    struct fake_exchange *quick = observe(fx, (struct wish){.kind = "default"});
    answer_page(fx, NULL, 0, false);
    exchange_leave(quick);
    for (unsigned i = 0; i < ELECTIONS; i++) {
        snprintf(names[i], sizeof names[i], "%u", i);
        tell(fx, ACTION_ELECTED, names[i], "a", expected[i] = 1);
    }
    /* The client reads slowly, so a change arrives within its snapshot. It then lags, and gets a second one. */
    struct fake_exchange *slow = observe(fx, (struct wish){.kind = "default"});
    slow->waiting = 10000;
    fixture_advance_ms(fx, 1);
    tell(fx, ACTION_HANDED_OVER, names[0], "b", expected[0] = 2);
    assert_string_equal(told_from(slow, grpc_message_count(slow) - 1), "handed_over 0 b 2");
    assert_true(grpc_message_count(slow) < ELECTIONS);
    slow->waiting = 0;
    fixture_advance_ms(fx, 30);
    slow->waiting = EXCHANGE_HIGH_BYTES;
    for (unsigned i = 0; i < 4; i++) {
        tell(fx, ACTION_HANDED_OVER, names[1], "b", expected[1] = 2 + i);
    }
    slow->waiting = 0;
    for (unsigned i = 0; i < 3; i++) {
        fixture_advance_ms(fx, 30);
    }
    assert_true(grpc_message_count(slow) > 2 * (size_t)ELECTIONS);
    exchange_leave(slow);
    for (unsigned i = 0; i < ELECTIONS; i += 2) {
        tell(fx, ACTION_RESIGNED, names[i], i == 0 ? "b" : "a", expected[i]);
        expected[i] = 0;
    }
    for (size_t n = 0; n <= grpc_message_count(slow); n++) {
        uint64_t tokens[ELECTIONS] = {0};
        struct fake_exchange *again = observe(fx, (struct wish){.last = apply(slow, n, tokens)});
        for (unsigned i = 0; i < 3; i++) {
            fixture_advance_ms(fx, 1);
        }
        (void)apply(again, grpc_message_count(again), tokens);
        assert_memory_equal(tokens, expected, sizeof tokens);
        exchange_leave(again);
    }
}

struct flush {
    struct loop_task task;
    struct fake_exchange *fake;
    unsigned left;
};

static void flush_output(struct loop *loop, struct loop_task *task)
{
    struct flush *flush = CONTAINER_OF(task, struct flush, task);
    flush->fake->waiting = 0;
    if (--flush->left > 0) {
        loop_at_end(loop, LOOP_STAGE_STREAM, task);
    }
}

static void a_snapshot_waits_only_for_a_slow_reader(void **state)
{
    enum { LEADERS = 1000 };
    struct fixture *fx = *state;
    struct fake_exchange *first = observe(fx, (struct wish){.kind = "default"});
    answer_page(fx, NULL, 0, false);
    exchange_leave(first);
    for (unsigned i = 0; i < LEADERS; i++) {
        char name[201];
        snprintf(name, sizeof name, "%0200u", i);
        tell(fx, ACTION_ELECTED, name, "a", 1);
    }
    struct fake_exchange *fast = observe(fx, (struct wish){.kind = "default"});
    struct fake_exchange *stalled = observe(fx, (struct wish){.kind = "default"});
    fast->is_buffered = stalled->is_buffered = true;
    struct flush flush = {.task.run = flush_output, .fake = fast, .left = LEADERS};
    loop_at_end(fx->loop, LOOP_STAGE_STREAM, &flush.task);
    fixture_advance_ms(fx, 0);
    assert_int_equal(grpc_message_count(fast), LEADERS + 1);
    fixture_advance_ms(fx, 100);
    assert_in_range(grpc_message_count(stalled), 1, 100); /* One part of the snapshot. */

    /* After it has lagged, a reader gets one part at a time, however fast the connection accepts them. */
    stalled->waiting = EXCHANGE_HIGH_BYTES * 16;
    tell(fx, ACTION_ELECTED, "x", "a", 1);
    tell(fx, ACTION_ELECTED, "y", "a", 1);
    size_t before = grpc_message_count(stalled);
    flush = (struct flush){.task.run = flush_output, .fake = stalled, .left = LEADERS};
    stalled->waiting = 0;
    loop_at_end(fx->loop, LOOP_STAGE_STREAM, &flush.task);
    fixture_advance_ms(fx, 21);
    assert_in_range(grpc_message_count(stalled) - before, 1, 100);
}

static void a_store_that_cannot_tell_is_no_empty_present(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    struct fake_exchange *two = rest_call(fx, HTTP_METHOD_GET, "/election/default/e/events", NULL);
    struct election_request *request = fixture_take(fx);
    request->reason = STR("no quorum");
    fixture_decide(request, EA_UNAVAILABLE);
    fixture_advance_ms(fx, 1);
    assert_grpc(one, GRPC_FAILED_PRECONDITION, "store unavailable: no quorum");
    assert_answer(two, 412, "{\"code\":\"UNAVAILABLE\",\"message\":\"store unavailable: no quorum\"}");
    struct fake_exchange *again = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    assert_string_equal(told(again), "leads e a 1");
}

static void server_sent_events_say_the_same(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *sse = rest_call(fx, HTTP_METHOD_GET, "/election/default/e/events", NULL);
    answer(fx, "", 0);
    size_t before = sse->body.n;
    tell(fx, ACTION_ELECTED, "e", "a \"b\"", 1);
    assert_string_equal(field_of(sse, "content-type"), "text/event-stream");
    buf_add(&sse->body, "", 1);
    char id[50];
    assert_int_equal(sscanf(sse->body.p + before, "id: %49[0-9-]\n", id), 1);
    char expected[500];
    snprintf(expected, sizeof expected,
             "id: %s\nevent: elected\ndata: {\"at\":\"1970-01-01T00:00:00.000Z\",\"action\":\"elected\","
             "\"kind\":\"default\",\"election\":\"e\",\"leader\":\"a "
             "\\\"b\\\"\",\"previous\":\"\",\"token\":\"1\","
             "\"id\":\"%s\"}\n\n",
             id, id);
    assert_string_equal(sse->body.p + before, expected);
    sse->body.n--;
    before = sse->body.n;
    fixture_advance_ms(fx, 15000);
    assert_true(str_eq(str_from(sse->body.p + before, sse->body.n - before), STR(":\n")));
}

static void a_short_path_is_the_stream_for_those_who_want_one(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *stream =
        rest_call_on(fx, &api_handler, HTTP_METHOD_GET, "/election/e/events", "text/event-stream");
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_INFO);
    assert_true(str_eq(request->election, STR("e")) && str_eq(request->kind, STR("default")));
    fixture_decide(request, EA_NOT_FOUND);
    (void)rest_call_on(fx, &api_handler, HTTP_METHOD_GET, "/election/e/events", "*/*");
    request = fixture_take(fx);
    assert_int_equal(request->op, OP_GET);
    assert_true(str_eq(request->election, STR("events")) && str_eq(request->kind, STR("e")));
    fixture_decide(request, EA_NOT_FOUND);
    exchange_leave(stream);
}

static void what_cannot_be_observed_is_refused(void **state)
{
    struct fixture *fx = *state;
    assert_grpc(observe(fx, (struct wish){.kind = "a/b"}), GRPC_INVALID_ARGUMENT,
                "kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -");
    assert_grpc(observe(fx, (struct wish){.kind = "*", .election = "e"}), GRPC_INVALID_ARGUMENT,
                "election: must be empty when the kind is \"*\"");
    assert_grpc(observe(fx, (struct wish){.election = "e", .prefix = "e"}), GRPC_INVALID_ARGUMENT,
                "prefix: must be empty when election is set");
}

static void a_draining_agent_ends_the_streams(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    struct fake_exchange *sse = rest_call(fx, HTTP_METHOD_GET, "/election/default/e/events", NULL);
    answer(fx, "a", 1);
    api_set_draining(fx->api);
    fixture_advance_ms(fx, 1);
    assert_grpc(one, GRPC_UNAVAILABLE, "the agent is shutting down");
    assert_true(sse->finished);
    assert_int_equal(sse->status, 200);
    assert_grpc(observe(fx, (struct wish){.election = "e"}), GRPC_UNAVAILABLE, "the agent is shutting down");
}

static void a_lease_that_returns_after_expiry_is_read_again(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 1);
    for (int renewed = 1; renewed >= 0; renewed--) {
        size_t before = grpc_message_count(one);
        tell(fx, ACTION_EXPIRED, "e", "a", 1);
        tell(fx, ACTION_ELECTED, "e", "a", 1);
        answer(fx, renewed ? "a" : "", (uint64_t)renewed);
        fixture_advance_ms(fx, 100);
        assert_string_equal(told_from(one, before), renewed ? "expired e a 1; lagged e  0; leads e a 1"
                                                            : "expired e a 1; lagged e  0; vacant e  0");
    }
}

static void a_burst_of_lag_reports_causes_one_read(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *one = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 9);
    tell(fx, ACTION_RESIGNED, "e", "a", 9);
    for (int i = 0; i < 100; i++) {
        api_lagged(fx->api, STR("default"), STR("e"));
    }
    fixture_advance_ms(fx, 1);
    answer(fx, "b", 5);
    fixture_advance_ms(fx, 100);
    tell(fx, ACTION_HANDED_OVER, "e", "c", 6);
    assert_string_equal(told_from(one, 2), "lagged e  0; leads e b 5; handed_over e c 6");
}

static void an_observer_can_lag_before_its_first_event(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *first = observe(fx, (struct wish){.election = "e"});
    answer(fx, "a", 9);
    tell(fx, ACTION_RESIGNED, "e", "a", 9);
    struct fake_exchange *resumed =
        observe(fx, (struct wish){.election = "e", .last = event_at(first, 1)->id});
    fixture_advance_ms(fx, 1);
    api_lagged(fx->api, STR("default"), STR("e"));
    fixture_advance_ms(fx, 1);
    answer(fx, "b", 10);
    fixture_advance_ms(fx, 100);
    assert_string_equal(told(resumed), "lagged e  0; leads e b 10");
}

static void set_store(struct fixture *fx, enum store_state store, int64_t for_ms)
{
    fx->store.status = (struct store_status){store, "no quorum"};
    api_readiness_changed(fx->api);
    fixture_advance_ms(fx, 0);
    fixture_advance_ms(fx, for_ms);
}

static void a_long_store_outage_ends_streams_and_drops_the_cache(void **state)
{
    struct fixture *fx = *state;
    const struct wish wish = {.election = "e"};
    struct fake_exchange *one = observe(fx, wish);
    answer(fx, "a", 1);
    set_store(fx, STORE_DOWN, 2900);
    assert_grpc(observe(fx, wish), GRPC_FAILED_PRECONDITION, "store unavailable: no quorum");
    set_store(fx, STORE_UP, 5000);
    assert_false(one->finished);

    struct fake_exchange *reading = observe(fx, (struct wish){.election = "f"});
    set_store(fx, STORE_DOWN, 2000);
    set_store(fx, STORE_DOWN, 1100);
    answer(fx, "late", 1);
    assert_grpc(one, GRPC_FAILED_PRECONDITION, "store unavailable: no quorum");
    assert_grpc(reading, GRPC_FAILED_PRECONDITION, "store unavailable: no quorum");
    set_store(fx, STORE_UP, 1);
    one = observe(fx, wish);
    answer(fx, "b", 2);
    assert_string_equal(told(one), "leads e b 2");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_present_comes_first_and_then_every_change),
        TEST(an_election_without_leader_is_vacant),
        TEST(changes_that_cross_the_read_are_put_in_order),
        TEST(who_comes_later_needs_no_read),
        TEST(a_kind_is_told_page_by_page_and_then_complete),
        TEST(all_kinds_are_those_that_the_store_counts),
        TEST(who_reads_too_slowly_has_lagged_and_gets_the_present_again),
        TEST(who_comes_back_is_told_what_it_missed),
        TEST(who_comes_back_with_what_nobody_knows_gets_the_present),
        TEST(a_kind_that_cannot_be_resumed_begins_with_lagged),
        TEST(a_stream_can_end_after_any_event),
        TEST(a_snapshot_waits_only_for_a_slow_reader),
        TEST(a_store_that_cannot_tell_is_no_empty_present),
        TEST(server_sent_events_say_the_same),
        TEST(a_short_path_is_the_stream_for_those_who_want_one),
        TEST(what_cannot_be_observed_is_refused),
        TEST(a_draining_agent_ends_the_streams),
        TEST(a_lease_that_returns_after_expiry_is_read_again),
        TEST(a_burst_of_lag_reports_causes_one_read),
        TEST(an_observer_can_lag_before_its_first_event),
        TEST(a_long_store_outage_ends_streams_and_drops_the_cache),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
