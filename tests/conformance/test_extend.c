/* Extensions: invariants L3, T3, E3, E4. */
#include "base/mem.h"
#include "bench.h"

static void the_holder_keeps_its_token_and_gets_its_term_anew(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 5000);
    bench_advance_ms(b, 2000);
    struct answer answer = bench_extend(b, "e", "A", 4000, 0);
    expect_leader(&answer, EA_OK, "A", won.lease.token);
    expect_term(b, &answer, 4000);
    assert_int_equal(answer.lease.term_ms, 4000);
    expect_wall(b, answer.lease.elected_at, won.lease.elected_at);
    expect_wall(b, answer.lease.renewed_at, b->asked_wall);
}

static void a_shorter_term_does_not_shorten_what_was_promised(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 60000);
    struct answer answer = bench_extend(b, "e", "A", 1000, won.lease.token);
    expect_leader(&answer, EA_OK, "A", won.lease.token);
    expect_expires(b, &answer, won.lease.expires);
    bench_advance_ms(b, 59999);
    struct answer get = bench_get(b, "e");
    expect_leader(&get, EA_OK, "A", won.lease.token);
    bench_end_us(b, 1 * US_PER_MS);
    get = bench_get(b, "e");
    expect_nobody(&get, EA_NOT_FOUND);
}

static void a_longer_term_counts_at_once(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 1000);
    struct answer answer = bench_extend(b, "e", "A", 60000, 0);
    expect_term(b, &answer, 60000);
    bench_advance_ms(b, 59999);
    struct answer get = bench_get(b, "e");
    expect_leader(&get, EA_OK, "A", won.lease.token);
}

static void renewals_that_arrive_together_get_their_own_terms(void **state)
{
    static const char *const elections[] = {"e", "f", "g", "e", "f", "g"};
    static const int32_t terms_ms[] = {2000, 6000, 3000, 4000, 2000, 3000};
    struct bench *b = *state;
    struct election_request requests[ARRAY_LENGTH(elections)];
    struct answer answers[ARRAY_LENGTH(elections)];
    for (size_t i = 0; i < ARRAY_LENGTH(elections); i++) {
        (void)bench_campaign(b, elections[i], "A", 1000);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(elections); i++) {
        requests[i] = bench_question(b, OP_RENEW, elections[i], "A");
        requests[i].term_ms = terms_ms[i];
    }
    bench_ask_many(b, requests, answers, ARRAY_LENGTH(elections));
    bench_advance_ms(b, 500);
    for (int ms = 1500; ms < 7000; ms += 1000) {
        bench_advance_ms(b, 1000);
        assert_int_equal(bench_get(b, "e").err, ms < 4000 ? EA_OK : EA_NOT_FOUND);
        assert_int_equal(bench_get(b, "f").err, ms < 6000 ? EA_OK : EA_NOT_FOUND);
        assert_int_equal(bench_get(b, "g").err, ms < 3000 ? EA_OK : EA_NOT_FOUND);
    }
}

static void who_extends_in_time_stays_the_leader(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 1000);
    for (unsigned i = 0; i < 50; i++) {
        bench_advance_us(b, 1000 * US_PER_MS - 1);
        struct answer rival = bench_campaign(b, "e", "B", 1000);
        assert_false(rival.elected);
        struct answer answer = bench_extend(b, "e", "A", 1000, won.lease.token);
        expect_leader(&answer, EA_OK, "A", won.lease.token); /* E3, T3 */
    }
    assert_int_equal(b->n_events, 1); /* an extension is no event */
}

static void an_election_never_held_is_not_found(void **state)
{
    struct answer answer = bench_extend(*state, "e", "A", 1000, 0);
    expect_nobody(&answer, EA_NOT_FOUND);
}

static void an_expired_tenure_is_not_found_and_not_revived(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 1000);
    bench_end_us(b, 1000 * US_PER_MS);
    struct answer answer = bench_extend(b, "e", "A", 1000, 0);
    expect_nobody(&answer, EA_NOT_FOUND);
    answer = bench_extend(b, "e", "A", 1000, won.lease.token);
    expect_nobody(&answer, EA_NOT_FOUND);
    struct answer rival = bench_campaign(b, "e", "B", 1000);
    expect_elected(&rival, "B"); /* E4 */
}

static void a_resigned_tenure_is_not_found(void **state)
{
    struct bench *b = *state;
    (void)bench_campaign(b, "e", "A", 1000);
    (void)bench_resign(b, "e", "A", 0);
    struct answer answer = bench_extend(b, "e", "A", 1000, 0);
    expect_nobody(&answer, EA_NOT_FOUND);
}

static void anothers_tenure_is_held_and_says_by_whom(void **state)
{
    struct bench *b = *state;
    struct answer won = bench_campaign(b, "e", "A", 5000);
    struct answer answer = bench_extend(b, "e", "B", 1000, 0);
    expect_leader(&answer, EA_HELD, "A", won.lease.token);
    answer = bench_extend(b, "e", "B", 1000, won.lease.token);
    expect_leader(&answer, EA_HELD, "A", won.lease.token);
    expect_expires(b, &answer, won.lease.expires);
}

static void another_tenure_of_the_same_name_is_held(void **state)
{
    struct bench *b = *state;
    struct answer first = bench_campaign(b, "e", "A", 1000);
    (void)bench_resign(b, "e", "A", 0);
    struct answer second = bench_campaign(b, "e", "A", 1000);
    bench_advance_ms(b, 10);
    struct answer answer = bench_extend(b, "e", "A", 5000, first.lease.token);
    expect_leader(&answer, EA_HELD, "A", second.lease.token);
    expect_expires(b, &answer, second.lease.expires); /* E8 */
    answer = bench_extend(b, "e", "A", 5000, second.lease.token);
    expect_leader(&answer, EA_OK, "A", second.lease.token);
}

static void a_renewal_reports_the_version_that_it_replaced(void **state)
{
    struct bench *b = *state;
    struct lease_version last = bench_campaign(b, "e", "A", 5000).lease.version;
    for (int i = 0; i < 3; i++) {
        bench_advance_ms(b, 1000);
        struct answer answer = bench_extend(b, "e", "A", 5000, 0);
        assert_true(lease_version_equal(answer.lease.replaced, last));
        assert_false(lease_version_equal(answer.lease.version, last));
        last = answer.lease.version;
    }
}

struct suite suite_extend(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(the_holder_keeps_its_token_and_gets_its_term_anew),
        BENCH_TEST(a_shorter_term_does_not_shorten_what_was_promised),
        BENCH_TEST(a_longer_term_counts_at_once),
        BENCH_TEST(a_renewal_reports_the_version_that_it_replaced),
        BENCH_TEST(renewals_that_arrive_together_get_their_own_terms),
        BENCH_TEST(who_extends_in_time_stays_the_leader),
        BENCH_TEST(an_election_never_held_is_not_found),
        BENCH_TEST(an_expired_tenure_is_not_found_and_not_revived),
        BENCH_TEST(a_resigned_tenure_is_not_found),
        BENCH_TEST(anothers_tenure_is_held_and_says_by_whom),
        BENCH_TEST(another_tenure_of_the_same_name_is_held),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}
