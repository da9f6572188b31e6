/* A renewal waits for the store only while other leaders have room. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/call/overload.h"
#include "base/mem.h"
#include "support.h"

#define CALLER       7
#define OTHER_CALLER 8
#define INTERVAL_MS  100

static struct fake_exchange *renew(struct fixture *fx)
{
    return rest_call(fx, HTTP_METHOD_PATCH, "/election/e",
                     "{\"leader\":\"a\",\"term\":5000,\"retries\":2,\"retry_interval\":100}");
}

struct wait_case {
    const char *name;
    struct api_limits limits;
    unsigned own_connections; /* The renewal uses the last of them. */
    unsigned other_connections;
    unsigned other_urgent_calls;
    bool is_http2;
    bool waits;
};

static const struct wait_case wait_cases[] = {
    {"no limit", .own_connections = 100, .waits = true},
    {"below the caller's reserve", {.caller_connections = 100}, 74, .other_connections = 100, .waits = true},
    {"in the caller's reserve", {.caller_connections = 100}, 75, .waits = false},
    {"below the agent's reserve", {.connections = 100}, 1, .other_connections = 73, .waits = true},
    {"in the agent's reserve", {.connections = 100}, 1, .other_connections = 74, .waits = false},
    {"below the largest reserve", {.connections = 10000}, 10000 - 1025, .waits = true},
    {"in the largest reserve", {.connections = 10000}, 10000 - 1024, .waits = false},
    {"the only connection", {.caller_connections = 1}, 1, .waits = false},
    {"the only connection, HTTP/2", {.caller_connections = 1}, 1, .is_http2 = true, .waits = true},
    {"a spare connection, HTTP/2", {.caller_connections = 1}, 2, .is_http2 = true, .waits = false},
    {"below the reserve of urgent calls", .own_connections = 1,
     .other_urgent_calls = OVERLOAD_URGENT_MAX - 1026, .is_http2 = true, .waits = true},
    {"in the reserve of urgent calls", .own_connections = 1, .other_urgent_calls = OVERLOAD_URGENT_MAX - 1025,
     .is_http2 = true, .waits = false},
};

static bool waits(struct fixture *fx, const struct wait_case *row)
{
    unsigned n = row->other_connections + row->own_connections;
    struct http_caller *connections = mem_zalloc(n * sizeof *connections);
    api_set_limits(fx->api, &row->limits);
    for (unsigned i = 0; i < n; i++) {
        uint64_t key = i < row->other_connections ? OTHER_CALLER : CALLER;
        assert_true(api_accept_connection(fx->worker, key, &connections[i]));
    }
    fx->conn_caller = &connections[n - 1];
    struct fake_exchange *answer = renew(fx);
    fx->conn_caller = NULL;
    answer->ex.version = row->is_http2 ? 2 : 1;

    fx->worker->n_urgent_calls += row->other_urgent_calls;
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    fx->worker->n_urgent_calls -= row->other_urgent_calls;
    bool is_waiting = !answer->finished;
    assert_int_equal(answer->status, is_waiting ? 0 : 412);

    if (is_waiting) {
        exchange_leave(answer);
    }
    for (unsigned i = 0; i < n; i++) {
        api_release_connection(fx->worker, &connections[i]);
    }
    mem_free(connections);
    return is_waiting;
}

static void a_renewal_does_not_wait_near_a_limit(void **state)
{
    struct fixture *fx = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(wait_cases); i++) {
        fx->store.base.is_sharded = false;
        if (!waits(fx, &wait_cases[i])) {
            fail_msg("%s: the renewal failed, although the store has no other shard", wait_cases[i].name);
        }
        fx->store.base.is_sharded = true;
        if (waits(fx, &wait_cases[i]) != wait_cases[i].waits) {
            fail_msg("%s: the renewal %s", wait_cases[i].name, wait_cases[i].waits ? "failed" : "waits");
        }
    }
}

static void a_waiting_renewal_ends_when_the_limit_comes_near(void **state)
{
    struct fixture *fx = *state;
    fx->store.base.is_sharded = true;
    struct fake_exchange *answer = renew(fx);
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    fixture_advance_ms(fx, INTERVAL_MS + 1);
    fx->worker->n_urgent_calls += OVERLOAD_URGENT_MAX;
    fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
    fx->worker->n_urgent_calls -= OVERLOAD_URGENT_MAX;
    assert_int_equal(answer->status, 412);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_renewal_does_not_wait_near_a_limit),
        TEST(a_waiting_renewal_ends_when_the_limit_comes_near),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
