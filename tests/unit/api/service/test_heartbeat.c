/* Beat: who stands and lives, as the store tells or as the agent has heard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "support.h"

#define PATH "/elections/k/e/candidates"

static struct fake_exchange *heartbeat(struct fixture *fx, const char *body)
{
    return rest_call(fx, HTTP_METHOD_POST, PATH, body);
}

static void candidates_of_one_agent_hear_of_each_other(void **state)
{
    struct fixture *fx = *state;
    assert_answer(heartbeat(fx, "{\"candidate\":\"a\",\"live\":1000}"), 200,
                  "{\"candidates\":[{\"name\":\"a\",\"priority\":1,\"age\":0}]}");
    fixture_advance_ms(fx, 400);
    assert_answer(heartbeat(fx, "{\"candidate\":\"b\",\"priority\":0,\"live\":1000}"), 200,
                  "{\"candidates\":[{\"name\":\"a\",\"priority\":1,\"age\":400},"
                  "{\"name\":\"b\",\"priority\":0,\"age\":0}]}");
    assert_answer(heartbeat(fx, "{\"candidate\":\"b\",\"absent\":true,\"live\":399}"), 200,
                  "{\"candidates\":[]}");
    assert_answer(rest_call(fx, HTTP_METHOD_POST, "/elections/k/other/candidates",
                            "{\"candidate\":\"b\",\"absent\":true,\"live\":60000}"),
                  200, "{\"candidates\":[]}");
}

static void what_is_wrong_is_refused_by_its_name(void **state)
{
    struct fixture *fx = *state;
    static const struct {
        const char *body;
        const char *words;
    } rows[] = {
        {"{\"candidate\":\"a\"}", "{\"code\":\"INVALID\",\"message\":\"live: must be between 1 and 60000 "
                                  "milliseconds, got 0 or missing\"}"},
        {"{\"candidate\":\"a\",\"live\":60001}",
         "{\"code\":\"INVALID\",\"message\":\"live: must be between 1 and 60000 milliseconds, got 60001\"}"},
        {"{\"candidate\":\"a\",\"live\":1,\"priority\":-1}",
         "{\"code\":\"INVALID\",\"message\":\"priority: must be between 0 and 1000000, got -1\"}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_answer(heartbeat(fx, rows[i].body), 400, rows[i].words);
    }
    assert_int_equal(heartbeat(fx, "{\"live\":1}")->status, 400);
}

/* --- a store that keeps them --- */

static struct election_heartbeat sign;
static struct store_ops keeping;

static void take_heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *taken)
{
    assert_true(str_eq(taken->candidate, STR("a")) && taken->is_candidate && taken->max_age_us == 1000000);
    sign = *taken;
}

static void keep(struct fixture *fx)
{
    keeping = *fx->store.base.ops;
    keeping.peers.heartbeat = take_heartbeat;
    fx->store.base.ops = &keeping;
}

static void of_several_servers_the_one_that_heard_last_is_right(void **state)
{
    struct fixture *fx = *state;
    keep(fx);
    struct fake_exchange *answer = heartbeat(fx, "{\"candidate\":\"a\",\"live\":1000}");
    sign.seen(sign.user, STR("b"), 5, 300000);
    sign.seen(sign.user, STR("b"), 6, 100000);
    sign.seen(sign.user, STR("b"), 5, 200000);
    assert_int_equal(answer->status, 0);
    sign.done(sign.user);
    assert_answer(answer, 200, "{\"candidates\":[{\"name\":\"b\",\"priority\":6,\"age\":100}]}");
}

static void a_server_that_hangs_keeps_nobody_waiting(void **state)
{
    struct fixture *fx = *state;
    keep(fx);
    struct fake_exchange *answer = heartbeat(fx, "{\"candidate\":\"a\",\"live\":1000}");
    sign.seen(sign.user, STR("b"), 5, 300000);
    fixture_advance_ms(fx, 249);
    assert_int_equal(answer->status, 0);
    fixture_advance_ms(fx, 1);
    assert_answer(answer, 200, "{\"candidates\":[{\"name\":\"b\",\"priority\":5,\"age\":300}]}");
    sign.seen(sign.user, STR("c"), 5, 0);
    sign.done(sign.user);
}

static void a_heartbeat_that_no_server_confirms_is_an_error(void **state)
{
    static const struct {
        int64_t delay_ms;
        bool is_listed;
        int status;
    } rows[] = {
        {0, false, 412},
        {2000, true, 412},
        {1750, true, 200},  /* A slow store is not an outage. */
        {1000, false, 200}, /* The heartbeat can be older than `live` by now. */
    };
    struct fixture *fx = *state;
    keep(fx);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_exchange *response = heartbeat(fx, "{\"candidate\":\"a\",\"live\":1000}");
        fixture_advance_ms(fx, rows[i].delay_ms);
        if (rows[i].is_listed) {
            sign.seen(sign.user, STR("a"), 1, 0);
        }
        sign.done(sign.user);
        assert_int_equal(response->status, rows[i].status);
    }
}

static bool shard_is_up(struct store *store, unsigned worker, struct str kind, struct str election)
{
    return true;
}

static void the_outage_of_another_shard_does_not_matter(void **state)
{
    struct fixture *fx = *state;
    keep(fx);
    keeping.shard_is_up = shard_is_up;
    fx->store.status.state = STORE_DOWN;
    struct fake_exchange *response = heartbeat(fx, "{\"candidate\":\"a\",\"live\":1000}");
    sign.seen(sign.user, STR("a"), 1, 0);
    sign.done(sign.user);
    assert_int_equal(response->status, 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(candidates_of_one_agent_hear_of_each_other, fixture_setup,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(what_is_wrong_is_refused_by_its_name, fixture_setup,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(of_several_servers_the_one_that_heard_last_is_right, fixture_setup,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(a_server_that_hangs_keeps_nobody_waiting, fixture_setup,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(a_heartbeat_that_no_server_confirms_is_an_error, fixture_setup,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(the_outage_of_another_shard_does_not_matter, fixture_setup,
                                        fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
