/* What a store asks of the servers beside it. */
#include <stdio.h>

#include "base/mem.h"
#include "bench.h"

#define ELECTIONS   40
#define FORGOTTEN_S 100 /* no election was used for so long */
#define WATCHED_S   10

static void pass_s(struct bench *bench, int seconds, int step_s)
{
    for (int i = 0; i < seconds; i += step_s) {
        bench_advance_ms(bench, step_s * INT64_C(1000));
    }
}

static void use(struct bench *bench)
{
    for (int i = 0; i < ELECTIONS; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "e%d", i);
        struct answer won = bench_campaign(bench, name, "A", 1000);
        expect_elected(&won, "A");
        struct answer get = bench_get(bench, name);
        expect_leader(&get, EA_OK, "A", won.lease.token);
    }
}

/* Every lane looks at every server it speaks to, and at no election. */
static void elections_that_nobody_uses_ask_nothing_of_the_servers(void **state)
{
    struct bench *b = *state;
    for (int again = 0; again < 2; again++) {
        use(b);
        pass_s(b, FORGOTTEN_S, 5);
        uint64_t before = servers_calls(b->servers, "evalsha"); /* polls of the nodes */
        pass_s(b, WATCHED_S, 1);
        uint64_t calls = servers_calls(b->servers, "evalsha") - before;
        const struct servers_plan *plan = b->row->plan;
        assert_in_range(calls, 1, 2U * WATCHED_S * plan->nodes * plan->each * b->workers);
    }
}

static void a_renewal_does_not_overtake_a_resignation_to_join_a_batch(void **state)
{
    struct bench *b = *state;
    bench_restart(b, 1);
    (void)bench_campaign(b, "e", "A", 60000);
    (void)bench_campaign(b, "f", "A", 60000);
    const struct election_request requests[] = {
        bench_question(b, OP_RENEW, "f", "A"),
        bench_question(b, OP_RESIGN, "e", "A"),
        bench_question(b, OP_RENEW, "e", "A"),
    };
    struct answer answers[ARRAY_LENGTH(requests)];
    bench_ask_many(b, requests, answers, ARRAY_LENGTH(requests));
    assert_int_equal(answers[0].err, EA_OK);
    assert_int_equal(answers[1].err, EA_OK);
    assert_int_equal(answers[2].err, EA_NOT_FOUND);
}

struct suite suite_servers(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(elections_that_nobody_uses_ask_nothing_of_the_servers),
        BENCH_TEST(a_renewal_does_not_overtake_a_resignation_to_join_a_batch),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}
