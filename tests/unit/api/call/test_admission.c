/* Which calls reach an overloaded store or agent, which wait, and which fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "api/call/overload.h"
#include "base/mem.h"
#include "net/stream_ops.h"
#include "support.h"

#define CAMPAIGN(name, more) "{\"candidate\":\"" name "\",\"term\":15000" more "}"
#define LEASE                "{\"leader\":\"a\",\"term\":15000}"
#define ERROR(text)          "{\"code\":\"UNAVAILABLE\",\"message\":\"" text "\"}"
#define WAITERS_IN_FLIGHT    WINDOW_INITIAL

static const struct call_row {
    const char *path;
    const char *body;
    enum http_method method;
    bool is_urgent;
} calls[] = {
    {"/election/k/job", LEASE, HTTP_METHOD_PATCH, true},
    {"/election/k/job", "{\"leader\":\"a\"}", HTTP_METHOD_DELETE, true},
    {"/election/k/job", "{\"leader\":\"b\",\"term\":15000}", HTTP_METHOD_PUT, true},
    {"/elections/k/job/checkpoint", "{\"leader\":\"a\",\"value\":\"v\"}", HTTP_METHOD_PUT, true},
    {"/election/k/job", "{\"leader\":\"b\"}", HTTP_METHOD_DELETE, true},
    {"/election/k/job", "{\"leader\":\"a\",\"withdraw\":\"5\"}", HTTP_METHOD_DELETE, true},
    {"/election/k/job", "{\"leader\":\"b\",\"withdraw\":\"5\"}", HTTP_METHOD_DELETE, false},
    {"/election/k/job", CAMPAIGN("a", ""), HTTP_METHOD_POST, true},
    {"/election/k/job", CAMPAIGN("a", ",\"wait\":9000"), HTTP_METHOD_POST, true},
    {"/election/k/job/hold", CAMPAIGN("a", ",\"token\":\"7\""), HTTP_METHOD_POST, true},
    {"/groups/k/g", "{\"member\":\"a\",\"shards\":4,\"term\":15000,\"slot\":\"g.member-0\",\"token\":\"7\"}",
     HTTP_METHOD_POST, true},
    {"/election/k/job", CAMPAIGN("b", ""), HTTP_METHOD_POST, false},
    {"/election/k/other", CAMPAIGN("a", ""), HTTP_METHOD_POST, false},
    {"/election/k/job", CAMPAIGN("a", ",\"wait\":9000,\"exclusive\":true"), HTTP_METHOD_POST, false},
    {"/election/k/job/hold", CAMPAIGN("a", ""), HTTP_METHOD_POST, false},
    {"/groups/k/g", "{\"member\":\"a\",\"shards\":4,\"term\":15000}", HTTP_METHOD_POST, false},
    {"/election/k/job", NULL, HTTP_METHOD_GET, false},
    {"/elections/k/job", NULL, HTTP_METHOD_GET, false},
    {"/elections/k", NULL, HTTP_METHOD_GET, false},
    {"/elections/k/job/checkpoint", NULL, HTTP_METHOD_GET, false},
    {"/elections/k/job/options", "{\"lock_delay\":1000}", HTTP_METHOD_PUT, false},
    {"/election/k/job/events", NULL, HTTP_METHOD_GET, false},
    {"/jobs", NULL, HTTP_METHOD_GET, false},
};

static void elect(struct fixture *fx)
{
    struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, "/election/k/job", CAMPAIGN("a", ""));
    struct election_request *request = fixture_take(fx);
    request->elected = true;
    request->renewed = true;
    request->lease = (struct election_lease){.leader = STR("a"), .token = 7};
    fixture_decide(request, EA_OK);
    assert_int_equal(call->status, 200);
}

static struct fake_exchange *read_leader(struct fixture *fx)
{
    return rest_call(fx, HTTP_METHOD_GET, "/election/k/busy", NULL);
}

static void fill_window(struct fixture *fx)
{
    for (unsigned i = 0; i < WINDOW_INITIAL; i++) {
        read_leader(fx);
    }
    assert_int_equal(fx->store.n, WINDOW_INITIAL);
}

static void add_waiters(struct fixture *fx, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "/election/k/waiting-%u", i);
        rest_call(fx, HTTP_METHOD_POST, path, CAMPAIGN("w", ",\"wait\":9000"));
    }
}

static int end_all_calls(void **state)
{
    struct fixture *fx = *state;
    for (struct fake_exchange *call = fx->exchanges; call != NULL; call = call->next) {
        if (!call->finished && !call->ex.gone) {
            exchange_leave(call);
        }
    }
    for (unsigned round = 0; round < 3; round++) {
        while (fx->store.n > 0) {
            struct election_request *request = fx->store.pending[--fx->store.n];
            election_request_clear(request, EA_UNAVAILABLE, STR("down"));
            request->done(request);
        }
        fixture_advance_ms(fx, 20000);
    }
    return fixture_teardown(state);
}

static void only_calls_for_existing_leases_pass_a_busy_store(void **state)
{
    for (size_t i = 0; i < ARRAY_LENGTH(calls); i++) {
        assert_int_equal(fixture_setup(state), 0);
        struct fixture *fx = *state;
        elect(fx);
        fill_window(fx);
        add_waiters(fx, WAITERS_IN_FLIGHT + 1);
        size_t before = fx->store.n;
        struct fake_exchange *call = rest_call(fx, calls[i].method, calls[i].path, calls[i].body);
        fixture_advance_ms(fx, 100);
        if (call->finished || fx->store.n != before + calls[i].is_urgent) {
            fail_msg("row %zu: status %d, %zu requests sent", i, call->status, fx->store.n - before);
        }
        assert_int_equal(end_all_calls(state), 0);
    }
}

static int64_t input_delay_ms;
static bool was_prioritized;
static bool is_first_of_read;

static int64_t fake_input_delay_ms(const struct stream *stream)
{
    return input_delay_ms;
}

static bool fake_note_request(struct stream *stream, bool has_priority)
{
    was_prioritized = has_priority;
    return is_first_of_read;
}

static void only_urgent_calls_and_the_first_of_a_read_survive_a_long_wait(void **state)
{
    static const struct stream_ops ops = {.input_delay_ms = fake_input_delay_ms,
                                          .note_request = fake_note_request};
    static struct stream stream = {.ops = &ops};
    for (size_t i = 0; i < 3 * ARRAY_LENGTH(calls); i++) {
        const struct call_row *row = &calls[i / 3];
        assert_int_equal(fixture_setup(state), 0);
        struct fixture *fx = *state;
        elect(fx);
        fx->stream = &stream;
        input_delay_ms = i % 3 == 0 ? 999 : 1000;
        is_first_of_read = i % 3 == 2;
        was_prioritized = false;
        struct fake_exchange *call = rest_call(fx, row->method, row->path, row->body);
        bool is_rejected = input_delay_ms == 1000 && !is_first_of_read && !row->is_urgent &&
                           row->method != HTTP_METHOD_DELETE;
        if (call->finished != is_rejected || was_prioritized != row->is_urgent) {
            fail_msg("row %zu after %d ms: status %d", i / 3, (int)input_delay_ms, call->status);
        }
        if (is_rejected) {
            assert_answer(call, 412, ERROR(OVERLOAD_CPU_TEXT));
        }
        assert_int_equal(api_overload_total(fx->api, METRICS_OVERLOAD_CPU), is_rejected);
        assert_int_equal(end_all_calls(state), 0);
    }
}

static void a_pipelined_store_gets_its_depth_whatever_the_window_is(void **state)
{
    struct fixture *fx = *state;
    static struct store_ops ops;
    ops = *fx->store.base.ops;
    ops.is_pipelined = true;
    fx->store.base.ops = &ops;
    for (unsigned i = 0; i < 300; i++) {
        read_leader(fx);
    }
    assert_int_equal(fx->store.n, 256);
    add_waiters(fx, 300);
    assert_int_equal(fx->store.n, 512);
}

static void a_cached_result_is_not_the_latency_of_the_store(void **state)
{
    struct fixture *fx = *state;
    for (int is_cached = 1; is_cached >= 0; is_cached--) {
        read_leader(fx);
        struct election_request *request = fixture_take(fx);
        request->is_cached = is_cached;
        fixture_decide(request, EA_NOT_FOUND);
        assert_int_equal(fx->worker->admission.window.base_us > 0, is_cached);
        assert_int_equal(fx->worker->admission.window.in_flight, 0);
    }
}

static void a_former_leader_waits_like_other_candidates(void **state)
{
    struct fixture *fx = *state;
    elect(fx);
    rest_call(fx, HTTP_METHOD_DELETE, "/election/k/job", "{\"leader\":\"a\"}");
    fixture_decide(fixture_take(fx), EA_OK);
    fill_window(fx);
    rest_call(fx, HTTP_METHOD_POST, "/election/k/job", CAMPAIGN("a", ""));
    assert_int_equal(fx->store.n, WINDOW_INITIAL);
}

static void a_request_fails_after_half_of_its_time(void **state)
{
    struct fixture *fx = *state;
    fill_window(fx);
    struct fake_exchange *first = read_leader(fx);
    struct fake_exchange *heartbeat =
        rest_call(fx, HTTP_METHOD_POST, "/elections/k/e/candidates", "{\"candidate\":\"a\",\"live\":1000}");
    fixture_advance_ms(fx, 1000);
    struct fake_exchange *second = read_leader(fx);
    fixture_advance_ms(fx, 499);
    assert_false(first->finished || heartbeat->finished);
    fixture_advance_ms(fx, 2);
    assert_answer(first, 412, ERROR(OVERLOAD_STORE_TEXT));
    assert_answer(heartbeat, 412, ERROR(OVERLOAD_STORE_TEXT));
    assert_false(second->finished);
    fixture_advance_ms(fx, 1000);
    assert_answer(second, 412, ERROR(OVERLOAD_STORE_TEXT));
    assert_int_equal(fx->store.n, WINDOW_INITIAL);
    assert_int_equal(api_overload_total(fx->api, METRICS_OVERLOAD_STORE), 3);
    assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/readyz", NULL)->status, 200);
}

static void the_queues_alternate_and_skip_clients_that_have_left(void **state)
{
    struct fixture *fx = *state;
    fill_window(fx);
    exchange_leave(rest_call(fx, HTTP_METHOD_POST, "/election/k/left", CAMPAIGN("a", "")));
    for (unsigned i = 0; i < 10; i++) {
        read_leader(fx);
    }
    rest_call(fx, HTTP_METHOD_GET, "/election/k/job/events", NULL);
    fixture_advance_ms(fx, 1);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND); /* frees one slot, and adds one */
    assert_int_equal(fx->store.n, WINDOW_INITIAL + 1);
    enum election_op first = fx->store.pending[WINDOW_INITIAL - 1]->op;
    enum election_op second = fx->store.pending[WINDOW_INITIAL]->op;
    assert_int_equal(1 << first | 1 << second, 1 << OP_GET | 1 << OP_INFO);
    assert_int_equal(api_overload_total(fx->api, METRICS_OVERLOAD_STORE), 0);
}

static void a_member_gets_its_assignment_without_waiting(void **state)
{
    struct fixture *fx = *state;
    fill_window(fx);
    rest_call(fx, HTTP_METHOD_POST, "/groups/k/g",
              "{\"member\":\"a\",\"shards\":4,\"term\":15000,\"slot\":\"g.member-0\",\"token\":\"7\"}");
    struct election_request *renewal = fx->store.pending[--fx->store.n];
    renewal->lease = (struct election_lease){.leader = STR("a"), .token = 7};
    fixture_decide(renewal, EA_OK);
    fixture_advance_ms(fx, 100);
    assert_int_equal(fx->store.pending[fx->store.n - 1]->op, OP_LIST);
}

static void reply_from_one_server(struct store *store, unsigned worker,
                                  const struct election_heartbeat *heartbeat)
{
    static struct election_heartbeat previous;
    if (previous.done != NULL) {
        previous.done(previous.user);
    }
    previous = *heartbeat;
    heartbeat->seen(heartbeat->user, heartbeat->candidate, 1, 0);
    if (str_eq(heartbeat->candidate, STR("last"))) {
        previous.done = NULL;
        heartbeat->done(heartbeat->user);
    }
}

static void a_heartbeat_leaves_the_window_at_the_first_reply(void **state)
{
    struct fixture *fx = *state;
    static struct store_ops ops;
    ops = *fx->store.base.ops;
    ops.peers.heartbeat = reply_from_one_server;
    fx->store.base.ops = &ops;
    rest_call(fx, HTTP_METHOD_POST, "/elections/k/e/candidates", "{\"candidate\":\"a\",\"live\":1000}");
    unsigned in_flight = fx->worker->admission.window.in_flight;
    rest_call(fx, HTTP_METHOD_POST, "/elections/k/e/candidates", "{\"candidate\":\"last\",\"live\":1000}");
    assert_int_equal(in_flight, 0);
}

static void a_list_costs_as_much_as_its_rows(void **state)
{
    struct fixture *fx = *state;
    for (unsigned i = 0; i < 10; i++) {
        rest_call(fx, HTTP_METHOD_GET, "/elections/k?page_size=1000", NULL);
    }
    assert_int_equal(fx->store.n, 2);
}

static void the_waiting_requests_are_limited(void **state)
{
    struct fixture *fx = *state;
    fill_window(fx);
    for (unsigned i = 0; i < OVERLOAD_QUEUED_MAX; i++) {
        assert_false(read_leader(fx)->finished);
    }
    assert_answer(read_leader(fx), 412, ERROR(OVERLOAD_STORE_TEXT));
}

static void the_waiting_candidates_without_a_result_are_limited(void **state)
{
    struct fixture *fx = *state;
    add_waiters(fx, WAITERS_IN_FLIGHT + OVERLOAD_QUEUED_MAX);
    struct fake_exchange *last = fx->exchanges;
    assert_false(last->finished);
    add_waiters(fx, 1);
    assert_answer(fx->exchanges, 412, ERROR(OVERLOAD_STORE_TEXT));
    exchange_leave(last);
    add_waiters(fx, 1);
    assert_false(fx->exchanges->finished);
}

static void the_calls_for_existing_leases_are_limited(void **state)
{
    struct fixture *fx = *state;
    for (unsigned i = 0; i < OVERLOAD_URGENT_MAX; i++) {
        assert_false(rest_call(fx, HTTP_METHOD_PATCH, "/election/k/job", LEASE)->finished);
    }
    assert_answer(rest_call(fx, HTTP_METHOD_PATCH, "/election/k/job", LEASE), 412,
                  ERROR(OVERLOAD_STORE_TEXT));
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    assert_false(rest_call(fx, HTTP_METHOD_PATCH, "/election/k/job", LEASE)->finished);
}

static void a_successor_goes_ahead_of_new_waiters(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_POST, "/election/k/job", CAMPAIGN("b", ",\"wait\":9000"));
    struct election_request *request = fixture_take(fx);
    request->lease = (struct election_lease){
        .leader = STR("a"), .token = 7, .expires = mono_add_ms(loop_now(fx->loop), 15000)};
    fixture_decide(request, EA_OK);
    add_waiters(fx, WAITERS_IN_FLIGHT + 10);
    api_event(fx->api, &(struct election_event){.action = ACTION_RESIGNED,
                                                .kind = STR("k"),
                                                .election = STR("job"),
                                                .leader = STR("a"),
                                                .token = 7});
    fixture_advance_ms(fx, 1);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    fixture_advance_ms(fx, 1);
    assert_true(str_eq(fx->store.pending[WAITERS_IN_FLIGHT - 1]->election, STR("job")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_calls_for_existing_leases_pass_a_busy_store),
        cmocka_unit_test(only_urgent_calls_and_the_first_of_a_read_survive_a_long_wait),
#define T(name) cmocka_unit_test_setup_teardown(name, fixture_setup, end_all_calls)
        T(a_pipelined_store_gets_its_depth_whatever_the_window_is),
        T(a_cached_result_is_not_the_latency_of_the_store),
        T(a_former_leader_waits_like_other_candidates),
        T(a_request_fails_after_half_of_its_time),
        T(the_queues_alternate_and_skip_clients_that_have_left),
        T(a_member_gets_its_assignment_without_waiting),
        T(a_heartbeat_leaves_the_window_at_the_first_reply),
        T(a_list_costs_as_much_as_its_rows),
        T(the_waiting_requests_are_limited),
        T(the_waiting_candidates_without_a_result_are_limited),
        T(the_calls_for_existing_leases_are_limited),
        T(a_successor_goes_ahead_of_new_waiters),
#undef T
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
