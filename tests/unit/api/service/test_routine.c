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

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_routine_renewal_at_a_busy_agent_waits),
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
