/* How a call divides its time among several agents. The test controls the connections and the clock. */
#include "../http/dial.h"
#include "agent_client/agent_client.h"

#define SECOND_US INT64_C(1000000)

struct fixture {
    struct agent_client *client;
    struct election_request request;
    struct agent_call call;
    bool done;
};

static void on_done(struct agent_call *call)
{
    struct fixture *f = call->user;
    f->done = true;
}

/* Sends a request that has six seconds and three agents. */
static void start(struct fixture *f, enum election_op op)
{
    struct error error = ERROR_NONE;
    const struct agent_client_options options = {
        .http = {.loop = dial.loop, .servers = STR("a,b,c"), .name = "test"}};
    *f = (struct fixture){.request = {.op = op,
                                      .kind = STR("default"),
                                      .election = STR("job"),
                                      .candidate = STR("web-1"),
                                      .token = 7,
                                      .term_ms = 15000,
                                      .deadline = mono_add_us(dial.clock.mono, 6 * SECOND_US)},
                          .call = {.request = &f->request, .done = on_done, .user = f}};
    assert_int_equal(agent_client_open(&f->client, &options, &error), EA_OK);
    agent_client_send(f->client, &f->call);
}

static void stop(struct fixture *f)
{
    agent_call_cancel(&f->call);
    agent_client_close(f->client);
    dial_turn();
}

static void expect_connect(const char *host, int64_t timeout_us)
{
    assert_true(dial.connecting);
    assert_string_equal(dial.host, host);
    assert_int_equal(mono_sub(dial.options.deadline, dial.clock.mono), timeout_us);
}

/* Shorter timeouts would keep an overloaded host from completing any TLS handshake. */
static void renewal_gives_each_agent_one_undivided_attempt(void **state)
{
    struct fixture f;
    start(&f, OP_RENEW);
    expect_connect("a", 3 * SECOND_US);
    dial_wait_us(3 * SECOND_US);
    expect_connect("b", 3 * SECOND_US / 2);
    dial_wait_us(3 * SECOND_US / 2);
    expect_connect("c", 3 * SECOND_US / 2);
    assert_false(f.done);
    dial_wait_us(3 * SECOND_US / 2);
    assert_true(f.done);
    assert_int_equal(f.request.err, EA_TIMEOUT);
    assert_false(f.call.outcome_unknown);
    stop(&f);
}

static void renewal_skips_an_agent_that_refuses_the_connection(void **state)
{
    struct fixture f;
    start(&f, OP_RENEW);
    dial_refuse();
    expect_connect("b", 3 * SECOND_US);
    stop(&f);
}

/* A campaign is not retried, so its single attempt must leave time for the other agents. */
static void campaign_divides_its_time_among_the_agents(void **state)
{
    struct fixture f;
    start(&f, OP_CAMPAIGN);
    expect_connect("a", 2 * SECOND_US);
    stop(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(renewal_gives_each_agent_one_undivided_attempt),
        cmocka_unit_test(renewal_skips_an_agent_that_refuses_the_connection),
        cmocka_unit_test(campaign_divides_its_time_among_the_agents),
    };
    return cmocka_run_group_tests(tests, dial_set_up, dial_tear_down);
}
