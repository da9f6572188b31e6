/* The operations that end and begin a repeated waiting call: `ends_wait` and `accepts_cached`. */
#include "base/mem.h"
#include "bench.h"

#define TERM_MS 15000

static bool is_redis(const struct bench *b)
{
    return b->row->plan != NULL;
}

static struct election_request campaign_of(struct bench *b, const char *candidate)
{
    struct election_request question = bench_question(b, OP_CAMPAIGN, "e", candidate);
    question.term_ms = TERM_MS;
    b->turn = 0; /* A client repeats its call on the same connection, and so on the same worker. */
    return question;
}

static struct answer end_wait(struct bench *b, const char *candidate)
{
    struct election_request question = campaign_of(b, candidate);
    question.ends_wait = true;
    return bench_ask(b, question);
}

static struct answer begin_wait(struct bench *b, const char *candidate)
{
    struct election_request question = campaign_of(b, candidate);
    question.accepts_cached = true;
    return bench_ask(b, question);
}

/* Returns the fencing token of A, which leads when B's call ends. */
static uint64_t wait_for_leader(struct bench *b, int32_t term_ms)
{
    uint64_t token = bench_campaign(b, "e", "A", term_ms).lease.token;
    (void)bench_event(b, 1);
    struct answer lost = end_wait(b, "B");
    expect_leader(&lost, EA_OK, "A", token);
    assert_false(lost.elected || lost.is_cached);
    return token;
}

static void the_last_campaign_loses_to_a_leader_and_records_its_candidate(void **state)
{
    struct bench *b = *state;
    (void)wait_for_leader(b, TERM_MS);
    struct answer info = bench_info(b, "e");
    assert_int_equal(info.info.n_candidates, 2);
    expect_str(info.info.candidates[info.info.candidates[0].leading ? 1 : 0].name, "B");
}

static void the_last_campaign_wins_a_vacant_election_and_renews_its_own_lease(void **state)
{
    struct bench *b = *state;
    struct answer won = end_wait(b, "B");
    expect_elected(&won, "B");
    bench_advance_ms(b, 1000);
    struct answer renewed = end_wait(b, "B");
    expect_leader(&renewed, EA_OK, "B", won.lease.token);
    assert_true(renewed.elected && renewed.renewed);
    expect_term(b, &renewed, TERM_MS);
}

static void the_last_campaign_waits_for_a_lock_delay(void **state)
{
    struct bench *b = *state;
    struct election_request first = campaign_of(b, "A");
    first.options.lock_delay_ms = 5000;
    (void)bench_ask(b, first);
    bench_end_us(b, (int64_t)TERM_MS * US_PER_MS);
    struct answer early = end_wait(b, "B");
    assert_false(early.elected);
    assert_int_equal(early.blocked, BLOCK_LOCK_DELAY);
}

static void a_repeated_call_takes_one_read_on_redis(void **state)
{
    struct bench *b = *state;
    uint64_t token = wait_for_leader(b, TERM_MS);
    uint64_t writes = is_redis(b) ? servers_calls(b->servers, "set") : 0;
    for (int i = 0; i < 3; i++) {
        struct answer first = begin_wait(b, "B");
        expect_leader(&first, EA_OK, "A", token);
        assert_true(first.is_cached || !is_redis(b));
        bench_advance_ms(b, 1000);
        struct answer last = end_wait(b, "B");
        expect_leader(&last, EA_OK, "A", token);
        assert_false(last.is_cached);
    }
    assert_int_equal(is_redis(b) ? servers_calls(b->servers, "set") : 0, writes);
}

static void a_repeated_call_wins_if_the_leader_has_resigned_since_the_last(void **state)
{
    struct bench *b = *state;
    (void)bench_resign(b, "e", "A", wait_for_leader(b, TERM_MS));
    (void)bench_event(b, 2);
    struct answer won = begin_wait(b, "B");
    expect_elected(&won, "B");
}

static void a_repeated_call_wins_if_the_lease_has_expired_since_the_last(void **state)
{
    struct bench *b = *state;
    (void)wait_for_leader(b, 1000);
    bench_advance_ms(b, 900);
    (void)end_wait(b, "B");
    bench_end_us(b, INT64_C(100) * US_PER_MS);
    struct answer won = begin_wait(b, "B");
    expect_elected(&won, "B");
}

static void the_leader_and_other_clients_get_no_cached_result(void **state)
{
    struct bench *b = *state;
    (void)wait_for_leader(b, TERM_MS);
    assert_false(bench_ask(b, campaign_of(b, "B")).is_cached);
    struct answer own = begin_wait(b, "A");
    assert_true(own.elected && !own.is_cached);
}

static void a_result_is_cached_for_250_ms_on_redis(void **state)
{
    struct bench *b = *state;
    uint64_t token = wait_for_leader(b, TERM_MS);
    bench_advance_ms(b, 250);
    struct answer lost = begin_wait(b, "B");
    expect_leader(&lost, EA_OK, "A", token);
    assert_false(is_redis(b) && lost.is_cached);
}

static void both_operations_can_set_the_first_options(void **state)
{
    struct bench *b = *state;
    (void)wait_for_leader(b, TERM_MS);
    struct election_request question = campaign_of(b, "C");
    question.options.min_tenure_ms = 7000;
    question.accepts_cached = question.ends_wait = true;
    (void)bench_ask(b, question);
    assert_int_equal(bench_info(b, "e").info.options.min_tenure_ms, 7000);
}

struct suite suite_waits(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(the_last_campaign_loses_to_a_leader_and_records_its_candidate),
        BENCH_TEST(the_last_campaign_wins_a_vacant_election_and_renews_its_own_lease),
        BENCH_TEST(the_last_campaign_waits_for_a_lock_delay),
        BENCH_TEST(a_repeated_call_takes_one_read_on_redis),
        BENCH_TEST(a_repeated_call_wins_if_the_leader_has_resigned_since_the_last),
        BENCH_TEST(a_repeated_call_wins_if_the_lease_has_expired_since_the_last),
        BENCH_TEST(the_leader_and_other_clients_get_no_cached_result),
        BENCH_TEST(a_result_is_cached_for_250_ms_on_redis),
        BENCH_TEST(both_operations_can_set_the_first_options),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}
