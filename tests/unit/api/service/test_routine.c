/* Which calls wait for a tick, and what the wait must not change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "support.h"

#include "api/call/worker.h"

#define EXTEND  "/grpc.election_agent.v1.Election/ExtendElectedTerm"
#define ROUTINE "{\"leader\":\"a\",\"term\":15000,\"token\":7,\"routine\":true}"

static void keep_options(struct api_options *options) {}

/* Restarts the API as if on another store. The next tick is then a whole interval away. */
static void restart(struct fixture *fx, bool is_shared, bool is_pipelined)
{
    const struct store_ops *original = fx->store.base.ops;
    struct store_ops ops = *original;
    ops.sharing = is_shared ? STORE_SHARED : STORE_EXCLUSIVE;
    ops.is_pipelined = is_pipelined;
    fixture_advance_ms(fx, 7); /* Varies the phase. */
    fx->store.base.ops = &ops;
    fixture_restart(fx, keep_options);
    fx->store.base.ops = original;
}

static size_t fail_pending(struct fixture *fx)
{
    size_t n = 0;
    for (; fx->store.n > 0; n++) {
        fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    }
    return n;
}

static struct fake_exchange *renew(struct fixture *fx)
{
    return rest_call(fx, HTTP_METHOD_PATCH, "/election/e", ROUTINE);
}

static void serve_renewals(struct fixture *fx, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        renew(fx);
    }
    fixture_advance_ms(fx, TICKS_INTERVAL_MS);
    assert_int_equal(fail_pending(fx), n);
}

static struct fixture *busy_agent(void **state)
{
    restart(*state, true, true);
    serve_renewals(*state, TICKS_RATE_MIN);
    return *state;
}

static void only_a_routine_renewal_at_a_busy_agent_waits(void **state)
{
    static const struct {
        const char *name;
        const char *timeout;
        unsigned earlier_calls;
        int32_t pause_ms;
        int32_t term_ms;
        bool is_shared;
        bool is_pipelined;
        bool is_routine;
        bool waits;
    } rows[] = {
        {"the 40th call", NULL, 39, 0, 5000, true, true, true, true},
        {"the 39th call", NULL, 38, 0, 5000, true, true, true, false},
        {"40 calls in over a second", NULL, 39, 1000, 5000, true, true, true, false},
        {"a short pause", NULL, 40, 1900, 5000, true, true, true, true},
        {"a long pause", NULL, 40, 2000, 5000, true, true, true, false},
        {"a short term", NULL, 40, 0, 4999, true, true, true, false},
        {"a short deadline", "499m", 40, 0, 5000, true, true, true, false},
        {"a long deadline", "600m", 40, 0, 5000, true, true, true, true},
        {"an embedded store", NULL, 40, 0, 5000, false, true, true, false},
        {"a store without batches", NULL, 40, 0, 5000, true, false, true, false},
        {"no mark", NULL, 40, 0, 5000, true, true, false, false},
    };
    struct fixture *fx = *state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        restart(fx, rows[i].is_shared, rows[i].is_pipelined);
        serve_renewals(fx, rows[i].earlier_calls);
        fixture_advance_ms(fx, rows[i].pause_ms);
        PB(ExtendElectedTermRequest) in = GRPC__ELECTION_AGENT__V1__EXTEND_ELECTED_TERM_REQUEST__INIT;
        in.election = (char *)"e";
        in.leader = (char *)"a";
        in.term = rows[i].term_ms;
        in.routine = rows[i].is_routine;
        grpc_unary(fx, EXTEND, &in.base, rows[i].timeout);
        if ((fx->store.n == 0) != rows[i].waits) {
            fail_msg("%s: %zu requests at the store", rows[i].name, fx->store.n);
        }
        fixture_advance_ms(fx, TICKS_INTERVAL_MS);
        assert_int_equal(fail_pending(fx), 1);
    }
}

static struct fake_exchange *renew_within(struct fixture *fx, int32_t batch_wait_ms, const char *timeout)
{
    PB(ExtendElectedTermRequest) in = GRPC__ELECTION_AGENT__V1__EXTEND_ELECTED_TERM_REQUEST__INIT;
    in.election = (char *)"e";
    in.leader = (char *)"a";
    in.term = 15000;
    in.batch_wait = batch_wait_ms;
    return grpc_unary(fx, EXTEND, &in.base, timeout);
}

/* Returns the time until a request reaches the store. */
static int64_t wait_for_store_ms(struct fixture *fx)
{
    int64_t ms = 0;
    for (; fx->store.n == 0 && ms < 1000; ms++) {
        fixture_advance_ms(fx, 1);
    }
    return ms;
}

static void batch_wait_limits_the_wait(void **state)
{
    static const struct {
        const char *name;
        const char *timeout;
        int64_t wait_ms;
        int32_t batch_wait_ms;
        bool is_shared;
        bool is_busy;
    } rows[] = {
        {"a quiet agent", NULL, 250, 250, true, false},
        {"a quiet agent and a shorter wait", NULL, 50, 249, true, false},
        {"less than a tick", NULL, 0, 49, true, false},
        {"no field", NULL, 0, 0, true, false},
        {"a long deadline", "700m", 250, 250, true, false},
        {"a deadline that leaves one tick", "699m", 50, 250, true, false},
        {"a short deadline", "499m", 0, 250, true, false},
        {"an embedded store", NULL, 0, 250, false, false},
        {"a busy agent, 60 ms after a fifth tick", NULL, 190, 250, true, true},
        {"a busy agent and a shorter wait", NULL, 40, 50, true, true},
        {"a busy agent and less than a tick", NULL, 0, 49, true, true},
    };
    struct fixture *fx = *state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        restart(fx, rows[i].is_shared, true);
        serve_renewals(fx, rows[i].is_busy ? TICKS_RATE_MIN : 0);
        fixture_advance_ms(fx, 10);
        renew_within(fx, rows[i].batch_wait_ms, rows[i].timeout);
        int64_t ms = wait_for_store_ms(fx);
        if (ms != rows[i].wait_ms) {
            fail_msg("%s: waited %d ms", rows[i].name, (int)ms);
        }
        assert_int_equal(fail_pending(fx), 1);
    }
}

static void a_quiet_agent_gathers_renewals_from_the_first(void **state)
{
    struct fixture *fx = *state;
    restart(fx, true, true);
    for (int burst = 0; burst < 2; burst++) {
        fixture_advance_ms(fx, 1013);
        renew_within(fx, 250, NULL);
        fixture_advance_ms(fx, 100);
        renew_within(fx, 250, NULL);
        renew_within(fx, 50, NULL);
        renew_within(fx, 50, NULL);
        assert_int_equal(wait_for_store_ms(fx), 50);
        assert_int_equal(fail_pending(fx), 2);
        assert_int_equal(wait_for_store_ms(fx), 100);
        assert_int_equal(fail_pending(fx), 2);
    }
}

static void a_quiet_agent_stops_waiting_for_a_single_leader(void **state)
{
    static const struct {
        size_t renewals;
        size_t immediate;
    } bursts[] = {{1, 0}, {1, 1}, {1, 1}, {3, 1}, {3, 0}, {1, 0}, {1, 1}};
    struct fixture *fx = *state;
    restart(fx, true, true);
    for (size_t i = 0; i < sizeof bursts / sizeof bursts[0]; i++) {
        for (size_t n = 0; n < bursts[i].renewals; n++) {
            renew_within(fx, 250, NULL);
        }
        assert_int_equal(fail_pending(fx), bursts[i].immediate);
        fixture_advance_ms(fx, 250);
        assert_int_equal(fail_pending(fx), bursts[i].renewals - bursts[i].immediate);
        fixture_advance_ms(fx, 4500);
    }
}

static void an_invalid_batch_wait_is_rejected(void **state)
{
    static const struct {
        enum http_method method;
        const char *path;
        const char *body;
    } rows[] = {
        {HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"a\",\"term\":15000,\"batch_wait\":251}"},
        {HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"a\",\"term\":15000,\"batch_wait\":-1}"},
        {HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"a\",\"term\":15000,\"batch_wait\":251}"},
        {HTTP_METHOD_POST, "/groups/default/g",
         "{\"member\":\"a\",\"shards\":2,\"term\":15000,\"batch_wait\":251}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_exchange *call = rest_call(*state, rows[i].method, rows[i].path, rows[i].body);
        buf_add(&call->body, "", 1);
        assert_int_equal(call->status, 400);
        assert_non_null(strstr(call->body.p, "batch_wait: must be between 0 and 250"));
    }
}

static void the_renewals_of_an_interval_reach_the_store_together(void **state)
{
    struct fixture *fx = busy_agent(state);
    for (unsigned ms = 0; ms < TICKS_INTERVAL_MS; ms++) {
        renew(fx);
        assert_int_equal(fx->store.n, 0);
        fixture_advance_ms(fx, 1);
    }
    assert_int_equal(fail_pending(fx), TICKS_INTERVAL_MS);
}

static void the_wait_shortens_neither_the_lease_nor_the_timeout(void **state)
{
    struct fixture *fx = busy_agent(state);
    renew(fx);
    fixture_advance_ms(fx, TICKS_INTERVAL_MS);
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->start.us, fx->clock.mono.us);
    assert_int_equal(request->deadline.us, mono_add_ms(fx->clock.mono, API_OPERATION_TIMEOUT_MS).us);
    fixture_decide(request, EA_NOT_FOUND);
}

static void the_latency_metric_excludes_the_wait(void **state)
{
    struct fixture *fx = *state;
    restart(fx, true, true);
    for (unsigned i = 1; i < TICKS_RATE_MIN; i++) {
        renew(fx);
    }
    fail_pending(fx);
    renew(fx);
    assert_int_equal(fx->store.n, 0);
    fixture_advance_ms(fx, TICKS_INTERVAL_MS);
    fixture_advance_ms(fx, 3);
    assert_int_equal(fail_pending(fx), 1);
    struct fake_exchange *page = rest_call(fx, HTTP_METHOD_GET, "/metrics", NULL);
    buf_add(&page->body, "", 1);
    const char *sum = strstr(page->body.p, "request_duration_seconds_sum{agent=\"test\",action=\"extend");
    assert_non_null(sum);
    assert_memory_equal(strchr(sum, ' '), " 0.003", 6);
}

static void a_renewal_whose_client_has_left_is_dropped(void **state)
{
    struct fixture *fx = busy_agent(state);
    exchange_leave(renew(fx));
    fixture_advance_ms(fx, TICKS_INTERVAL_MS);
    assert_int_equal(fx->store.n, 0);
    assert_int_equal(fx->worker->n_urgent_calls, 0);
}

static void resignations_handovers_and_campaigns_do_not_wait(void **state)
{
    struct fixture *fx = busy_agent(state);
    rest_call(fx, HTTP_METHOD_DELETE, "/election/e", ROUTINE);
    rest_call(fx, HTTP_METHOD_PUT, "/election/e", ROUTINE);
    rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"a\",\"term\":15000,\"routine\":true}");
    assert_int_equal(fail_pending(fx), 3);
}

static void waiting_renewals_leave_room_for_other_urgent_calls(void **state)
{
    struct fixture *fx = busy_agent(state);
    for (unsigned i = 0; i < 600; i++) {
        renew(fx);
    }
    assert_int_equal(fail_pending(fx), 600 - 512);
    fixture_advance_ms(fx, TICKS_INTERVAL_MS);
    assert_int_equal(fail_pending(fx), 512);
}

/* Reports that "a" leads. */
static void complete_pending(struct fixture *fx)
{
    while (fx->store.n > 0) {
        struct election_request *request = fixture_take(fx);
        request->lease = (struct election_lease){
            .leader = STR("a"), .token = 7, .expires = mono_add_ms(fx->clock.mono, 15000)};
        fixture_decide(request, EA_OK);
    }
}

static void only_a_repeated_long_poll_ends_at_a_tick(void **state)
{
    static const struct {
        const char *body;
        int64_t duration_ms;
    } rows[] = {
        {"{\"candidate\":\"b\",\"term\":15000,\"wait\":1010,\"waited\":1}", 1050},
        {"{\"candidate\":\"b\",\"term\":15000,\"wait\":1010,\"waited\":1,\"batch_wait\":250}", 1200},
        {"{\"candidate\":\"b\",\"term\":15000,\"wait\":1010,\"batch_wait\":250}", 1010},
        {"{\"candidate\":\"b\",\"term\":15000,\"wait\":1010}", 1010},
        {"{\"candidate\":\"b\",\"term\":15000,\"wait\":990,\"waited\":1}", 990},
        {"{\"candidate\":\"b\",\"term\":4000,\"wait\":1010,\"waited\":1}", 1010},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fixture *fx = busy_agent(state);
        const struct fake_exchange *call = rest_call(fx, HTTP_METHOD_POST, "/election/e", rows[i].body);
        int64_t ms = 0;
        for (; !call->finished && ms < 2000; ms++) {
            fixture_advance_ms(fx, 1);
            complete_pending(fx);
        }
        assert_int_equal(ms, rows[i].duration_ms);
    }
}

static void a_hold_stream_renews_at_a_tick(void **state)
{
    struct fixture *fx = busy_agent(state);
    struct mono tick = fx->clock.mono;
    fixture_advance_ms(fx, 13);
    PB(HoldRequest) in = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    in.election = (char *)"e";
    in.candidate = (char *)"a";
    in.term = 15000;
    in.token = 7;
    struct fake_exchange *stream = grpc_open(fx, "/grpc.election_agent.v1.Election/Hold");
    grpc_push(stream, &in.base);
    assert_int_equal(fx->store.n, 1); /* The first renewal does not wait. */
    complete_pending(fx);
    fixture_advance_ms(fx, 5000);
    grpc_push(stream, &in.base);
    for (unsigned ms = 0; fx->store.n == 0 && ms < 100; ms++) {
        fixture_advance_ms(fx, 1);
    }
    assert_int_equal(fx->clock.mono.us, mono_add_ms(tick, 5050).us);
    exchange_leave(stream);
    assert_int_equal(fail_pending(fx), 1);
}

/* Sends the call of a member that has both shards, and whose assignment has this version. */
static struct fake_exchange *assign(struct fixture *fx)
{
    return rest_call(fx, HTTP_METHOD_POST, "/groups/default/g",
                     "{\"member\":\"a\",\"shards\":2,\"term\":30000,\"wait\":1000,\"batch_wait\":250,"
                     "\"slot\":\"g.member-0\",\"token\":7,\"version\":\"4702956045682126\"}");
}

/* Completes a listing of the group, which has one member or two. */
static void list_members(struct fixture *fx, size_t n)
{
    static struct election_leader slots[] = {
        {.election = STR_INIT("g.member-0"), .leader = STR_INIT("a"), .token = 7, .metadata = STR_INIT("2")},
        {.election = STR_INIT("g.member-1"), .leader = STR_INIT("b"), .token = 8, .metadata = STR_INIT("2")},
    };
    (void)wait_for_store_ms(fx);
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_LIST);
    request->list = (struct election_list){.leaders = slots, .n = n};
    fixture_decide(request, EA_OK);
}

static void report_change(struct fixture *fx)
{
    api_event(fx->api, &(struct election_event){.kind = STR("default"), .election = STR("g.member-1")});
}

static void a_membership_waits_within_its_long_poll(void **state)
{
    struct fixture *fx = *state;
    restart(fx, true, true);
    struct mono began = fx->clock.mono;
    struct fake_exchange *call = assign(fx);
    report_change(fx);
    list_members(fx, 1);
    renew_within(fx, 250, NULL);
    (void)wait_for_store_ms(fx);
    assert_int_equal(mono_sub(fx->clock.mono, began), 250000);
    assert_int_equal(fx->store.n, 2);
    complete_pending(fx);
    list_members(fx, 1);
    while (!call->finished) {
        fixture_advance_ms(fx, 1);
    }
    assert_int_equal(mono_sub(fx->clock.mono, began), 1000000);
    assert_int_equal(call->status, 200);

    exchange_leave(assign(fx));
    fixture_advance_ms(fx, 250);
    assert_int_equal(fx->store.n, 0);
}

static void a_change_ends_the_wait_of_a_membership(void **state)
{
    struct fixture *fx = *state;
    restart(fx, true, true);
    struct mono began = fx->clock.mono;
    struct fake_exchange *call = assign(fx);
    report_change(fx);
    list_members(fx, 2);
    assert_int_equal(fx->store.n, 1);
    assert_false(call->finished); /* The response must follow the renewal. */
    complete_pending(fx);
    list_members(fx, 2);
    assert_int_equal(call->status, 200);
    assert_true(mono_sub(fx->clock.mono, began) < 100000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_routine_renewal_at_a_busy_agent_waits),
        TEST(batch_wait_limits_the_wait),
        TEST(a_quiet_agent_gathers_renewals_from_the_first),
        TEST(a_quiet_agent_stops_waiting_for_a_single_leader),
        TEST(an_invalid_batch_wait_is_rejected),
        TEST(a_membership_waits_within_its_long_poll),
        TEST(a_change_ends_the_wait_of_a_membership),
        TEST(the_renewals_of_an_interval_reach_the_store_together),
        TEST(the_wait_shortens_neither_the_lease_nor_the_timeout),
        TEST(the_latency_metric_excludes_the_wait),
        TEST(a_renewal_whose_client_has_left_is_dropped),
        TEST(resignations_handovers_and_campaigns_do_not_wait),
        TEST(waiting_renewals_leave_room_for_other_urgent_calls),
        TEST(only_a_repeated_long_poll_ends_at_a_tick),
        TEST(a_hold_stream_renews_at_a_tick),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
