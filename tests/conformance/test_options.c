/* The options of an election: the first candidate that names any sets them for all (E10, core/DESIGN.md "Options"). Candidates
 * that name none are under them as well, also at another agent, which on shared stores is what a restart makes. */
#include "base/mem.h"
#include "bench.h"

#define TERM_MS INT64_C(5000)

static const struct election_options first_named = {
    .fail_back_delay_ms = 2000, .min_tenure_ms = 7000, .lock_delay_ms = 3000};

static struct answer campaign(struct bench *b, const char *candidate, const struct election_options *options)
{
    struct election_request question = bench_question(b, OP_CAMPAIGN, "e", candidate);
    question.term_ms = TERM_MS;
    question.options = options != NULL ? *options : (struct election_options){0};
    return bench_ask(b, question);
}

static void expect_options(const struct election_options *told, const struct election_options *expected)
{
    assert_int_equal(told->fail_back_delay_ms, expected->fail_back_delay_ms);
    assert_int_equal(told->min_tenure_ms, expected->min_tenure_ms);
    assert_int_equal(told->lock_delay_ms, expected->lock_delay_ms);
}

static void expect_locked(struct bench *b, const struct answer *answer, int64_t left_ms)
{
    assert_int_equal(answer->err, EA_OK);
    assert_false(answer->elected);
    assert_int_equal(answer->lease.leader.n, 0);
    int64_t left_us = mono_sub(answer->lease.expires, bench_now(b));
    assert_true(left_us > 0 && left_us <= left_ms * US_PER_MS);
}

static void who_names_options_first_sets_them(void **state)
{
    struct bench *b = *state;
    struct election_options others = {.fail_back_delay_ms = 1, .min_tenure_ms = 1, .lock_delay_ms = 60000};
    struct answer won = campaign(b, "A", &first_named);
    expect_elected(&won, "A");
    expect_options(&won.lease.options, &first_named);
    struct answer lost = campaign(b, "B", &others);
    assert_false(lost.elected);
    struct answer info = bench_info(b, "e");
    expect_options(&info.info.options, &first_named);
    (void)bench_resign(b, "e", "A", 0);
    struct answer next = campaign(b, "B", &others);
    expect_elected(&next, "B");
    expect_options(&next.lease.options, &first_named);
    info = bench_info(b, "e");
    expect_options(&info.info.options, &first_named);
}

/* On Redis, a subscriber receives the metadata without the options. */
static void every_worker_reports_the_options_of_a_leader_with_metadata(void **state)
{
    struct bench *b = *state;
    struct election_request request = bench_question(b, OP_CAMPAIGN, "e", "A");
    request.options = first_named;
    request.metadata = STR("10.0.0.1");
    b->turn = 1; /* worker 0 is the one that subscribes */
    assert_true(bench_ask(b, request).elected);
    (void)bench_event(b, 1);
    for (unsigned i = 0; i < b->workers; i++) {
        struct answer lost = campaign(b, "B", NULL);
        expect_options(&lost.lease.options, &first_named);
    }
}

static void an_election_of_which_nobody_names_options_has_none(void **state)
{
    struct bench *b = *state;
    struct answer won = campaign(b, "A", NULL);
    expect_options(&won.lease.options, &(struct election_options){0});
    struct answer info = bench_info(b, "e");
    expect_options(&info.info.options, &(struct election_options){0});
    (void)bench_resign(b, "e", "A", 0);
    struct answer later = campaign(b, "B", &first_named);
    expect_elected(&later, "B");
    expect_options(&later.lease.options, &first_named);
}

static void who_loses_may_be_the_first_to_name_them(void **state)
{
    struct bench *b = *state;
    struct answer won = campaign(b, "A", NULL);
    struct answer lost = campaign(b, "B", &first_named);
    expect_leader(&lost, EA_OK, "A", won.lease.token);
    assert_false(lost.elected);
    struct answer info = bench_info(b, "e");
    expect_leader(&info, EA_OK, "A", won.lease.token);
    expect_options(&info.info.options, &first_named);
    expect_left(b, &info, won.lease.expires); /* it prolongs nothing */
    (void)campaign(b, "C", &(struct election_options){.lock_delay_ms = 1});
    info = bench_info(b, "e");
    expect_options(&info.info.options, &first_named);
}

static void a_new_leader_is_told_them_however_it_came_to_lead(void **state)
{
    struct bench *b = *state;
    (void)campaign(b, "A", &first_named);
    struct answer moved = bench_handover(b, "e", "B", TERM_MS, "A", 0);
    expect_leader(&moved, EA_OK, "B", moved.lease.token);
    expect_options(&moved.lease.options, &first_named);
    (void)bench_resign(b, "e", "B", 0);
    struct answer next = campaign(b, "C", NULL);
    expect_elected(&next, "C");
    expect_options(&next.lease.options, &first_named);
}

static void the_lock_delay_holds_for_who_names_none(void **state)
{
    struct bench *b = *state;
    (void)campaign(b, "A", &first_named);
    bench_end_us(b, TERM_MS * US_PER_MS);
    struct answer early = campaign(b, "B", NULL);
    expect_locked(b, &early, first_named.lock_delay_ms);
    struct answer own =
        campaign(b, "C", &(struct election_options){.lock_delay_ms = 1}); /* no more than the first one's */
    expect_locked(b, &own, first_named.lock_delay_ms);
    bench_advance_ms(b, first_named.lock_delay_ms + 1);
    struct answer next = campaign(b, "B", NULL);
    expect_elected(&next, "B");
}

static void who_is_named_by_a_handover_waits_for_no_lock_delay(void **state)
{
    struct bench *b = *state;
    (void)campaign(b, "A", &first_named);
    bench_end_us(b, TERM_MS * US_PER_MS);
    struct answer early = campaign(b, "B", NULL);
    expect_locked(b, &early, first_named.lock_delay_ms);
    struct election_request question = bench_question(b, OP_CAMPAIGN, "e", "B");
    question.term_ms = TERM_MS;
    question.by_handover = true;
    struct answer named = bench_ask(b, question);
    expect_elected(&named, "B");
}

static void no_candidate_adds_a_lock_delay_of_its_own(void **state)
{
    struct bench *b = *state;
    (void)campaign(b, "A", &(struct election_options){.min_tenure_ms = 7000});
    bench_end_us(b, TERM_MS * US_PER_MS);
    struct answer next = campaign(b, "B", &first_named);
    expect_elected(&next, "B");
}

struct suite suite_options(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(who_names_options_first_sets_them),
        BENCH_TEST(every_worker_reports_the_options_of_a_leader_with_metadata),
        BENCH_TEST(an_election_of_which_nobody_names_options_has_none),
        BENCH_TEST(who_loses_may_be_the_first_to_name_them),
        BENCH_TEST(a_new_leader_is_told_them_however_it_came_to_lead),
        BENCH_TEST(the_lock_delay_holds_for_who_names_none),
        BENCH_TEST(who_is_named_by_a_handover_waits_for_no_lock_delay),
        BENCH_TEST(no_candidate_adds_a_lock_delay_of_its_own),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}

/* --- and the next agent --- */

static void options_hold_at_the_next_agent(void **state)
{
    struct bench *b = *state;
    struct answer won = campaign(b, "A", &first_named);
    bench_restart(b, b->workers);
    struct answer info = bench_info(b, "e");
    expect_leader(&info, EA_OK, "A", won.lease.token);
    expect_options(&info.info.options, &first_named);
    (void)bench_resign(b, "e", "A", 0);
    bench_restart(b, b->workers);
    struct answer next = campaign(b, "B", NULL);
    expect_elected(&next, "B");
    expect_options(&next.lease.options, &first_named);
}

static void a_lock_delay_that_runs_holds_at_the_next_agent(void **state)
{
    struct bench *b = *state;
    (void)campaign(b, "A", &first_named);
    bench_end_us(b, (TERM_MS + NOTICED_MS) * US_PER_MS);
    (void)bench_campaign(b, "f", "A", 1000); /* a write after the expiry, so that it is durable too */
    bench_restart(b, b->workers);
    bench_advance_ms(b, first_named.lock_delay_ms / 2);
    struct answer early = campaign(b, "B", NULL);
    expect_locked(b, &early, first_named.lock_delay_ms);
    bench_advance_ms(b, first_named.lock_delay_ms + 1);
    struct answer next = campaign(b, "B", NULL);
    expect_elected(&next, "B");
}

struct suite suite_kept_options(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(options_hold_at_the_next_agent),
        BENCH_TEST(a_lock_delay_that_runs_holds_at_the_next_agent),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}
