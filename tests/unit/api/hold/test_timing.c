/* Holding: renewals, heartbeats, and what a client may believe. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/hold/timing.h"
#include "base/random.h"

static struct mono at_ms(int64_t ms)
{
    return (struct mono){(1000000 + ms) * 1000};
}

static void a_tenure_is_renewed_every_third_of_its_term(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 3000, false, at_ms(0));
    assert_int_equal(hold_due(&hold, at_ms(100000)),
                     HOLD_NOTHING); /* it stands, and its connection is there */
    assert_int_equal(hold_next_due(&hold).us, MONO_NEVER.us);
    hold_elected(&hold, 7, at_ms(0));
    assert_int_equal(hold_left_ms(&hold, at_ms(0)), 2968);
    assert_in_range(hold_next_due(&hold).us, at_ms(960).us, at_ms(1000).us);
    assert_int_equal(hold_due(&hold, at_ms(500)), HOLD_NOTHING);
    assert_int_equal(hold_due(&hold, at_ms(1000)), HOLD_RENEW);
    assert_int_equal(hold_due(&hold, at_ms(1001)), HOLD_NOTHING); /* it is under way */
    hold_renewed(&hold, at_ms(1000));
    assert_int_equal(hold_left_ms(&hold, at_ms(1000)), 2968);
}

static void those_who_renew_at_nearly_the_same_time_renew_together(void **state)
{
    (void)state;
    struct hold_timing a;
    struct hold_timing b;
    hold_init(&a, 10000, false, at_ms(0));
    hold_init(&b, 10000, false, at_ms(0));
    int together = 0;
    for (int64_t ms = 0; ms < 1000; ms++) {
        hold_elected(&a, 1, at_ms(ms));
        hold_elected(&b, 2, at_ms(ms + 8));
        together += hold_next_due(&a).us == hold_next_due(&b).us;
    }
    assert_in_range(together, 820, 860);
}

static void what_cannot_be_renewed_is_lost_when_its_validity_is_over(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 1000, false, at_ms(0));
    hold_elected(&hold, 7, at_ms(0));
    unsigned tries = 0;
    int64_t ms = 0;
    for (; hold_due(&hold, at_ms(ms)) != HOLD_LOSE; ms++) {
        if (hold.is_renewing) {
            tries++;
            hold_failed(&hold, at_ms(ms));
        }
    }
    assert_int_equal(ms, 988);
    assert_in_range(tries, 5, 8);
    hold_lost(&hold);
    assert_int_equal(hold_due(&hold, at_ms(ms)), HOLD_NOTHING);
}

static void a_failed_renewal_of_a_long_term_is_retried_within_a_second(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 60000, false, at_ms(0));
    hold_elected(&hold, 7, at_ms(0));
    assert_int_equal(hold_due(&hold, at_ms(21000)), HOLD_RENEW);
    hold_failed(&hold, at_ms(21000));
    assert_int_equal(hold_due(&hold, at_ms(21900)), HOLD_RENEW);
}

static void who_sends_no_heartbeat_is_not_renewed_and_not_elected(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 1000, true, at_ms(0));
    assert_int_equal(hold_next_due(&hold).us, at_ms(1000).us);
    assert_int_equal(hold_due(&hold, at_ms(999)), HOLD_NOTHING);
    assert_int_equal(hold_due(&hold, at_ms(1000)), HOLD_SILENT);
    hold_note_activity(&hold, at_ms(1500));
    assert_int_equal(hold_due(&hold, at_ms(1600)), HOLD_NOTHING);
    hold_elected(&hold, 7, at_ms(1900));
    assert_int_equal(hold_due(&hold, at_ms(2400)), HOLD_RENEW);
    hold_renewed(&hold, at_ms(2400));
    assert_int_equal(hold_due(&hold, at_ms(2800)), HOLD_NOTHING);
    assert_int_equal(hold_next_due(&hold).us, at_ms(2400 + 988).us);
    assert_int_equal(hold_due(&hold, at_ms(2400 + 988)), HOLD_LOSE);
}

/*
 * Whatever is late on its way, and though the client's clock runs 1 % slower than the store's: it never believes in a
 * tenure that the store has ended.
 */
static void a_client_stops_before_the_store_does(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        struct rng rng;
        struct hold_timing hold;
        rng_seed(&rng, seed);
        int64_t term_ms = rng_range(&rng, 1000, 20000);
        hold_init(&hold, (int32_t)term_ms, true, at_ms(0));
        int64_t sent = 0; /* heartbeats: by true time */
        int64_t start = 0;
        for (int step = 0; step < 20; step++) {
            sent += rng_range(&rng, 0, term_ms);
            int64_t heard = sent + rng_range(&rng, 0, 500);
            hold_note_activity(&hold, at_ms(heard));
            start = heard + rng_range(&rng, 0, term_ms / 2);
            hold_elected(&hold, 7, at_ms(start));
            int64_t believes_until = sent + hold_left_ms(&hold, at_ms(start)) * 100 / 99;
            assert_true(believes_until <= start + term_ms);
            sent = heard;
        }
    }
}

static void who_is_told_to_finish_believes_in_no_more(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 3000, true, at_ms(0));
    hold_elected(&hold, 7, at_ms(0));
    hold_note_activity(&hold, at_ms(1000));
    assert_int_equal(hold_begin_drain(&hold, at_ms(1500), at_ms(1000)).us,
                     at_ms(3000).us); /* as it was told before */
    assert_int_equal(hold_left_ms(&hold, at_ms(1000)), 493);
    hold_renewed(&hold, at_ms(1100));
    assert_int_equal(hold_left_ms(&hold, at_ms(1100)), 493);
    assert_int_equal(hold_begin_drain(&hold, at_ms(5000), at_ms(1100)).us, at_ms(5000).us);
    hold_lost(&hold);
    hold_elected(&hold, 8, at_ms(6000));
    hold_note_activity(&hold, at_ms(6000));
    assert_int_equal(hold_left_ms(&hold, at_ms(6000)), 2968);
}

/* Its tenure ends by itself then: not before, and hardly later. */
static void who_is_told_to_finish_is_renewed_for_no_longer(void **state)
{
    (void)state;
    struct hold_timing hold;
    hold_init(&hold, 1000, true, at_ms(0));
    hold_elected(&hold, 7, at_ms(0));
    (void)hold_begin_drain(&hold, at_ms(5000), at_ms(100));
    int64_t last = 0;
    for (int64_t ms = 100; ms < 5000; ms++) {
        hold_note_activity(&hold, at_ms(ms));
        enum hold_due due = hold_due(&hold, at_ms(ms));
        assert_int_not_equal(due, HOLD_LOSE);
        if (due == HOLD_RENEW) {
            last = ms;
            hold_renewed(&hold, at_ms(ms));
        }
    }
    assert_in_range(last, 4000, 4020);
    assert_int_equal(hold_due(&hold, at_ms(last + 1000)), HOLD_LOSE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_is_told_to_finish_believes_in_no_more),
        cmocka_unit_test(who_is_told_to_finish_is_renewed_for_no_longer),
        cmocka_unit_test(a_tenure_is_renewed_every_third_of_its_term),
        cmocka_unit_test(those_who_renew_at_nearly_the_same_time_renew_together),
        cmocka_unit_test(what_cannot_be_renewed_is_lost_when_its_validity_is_over),
        cmocka_unit_test(a_failed_renewal_of_a_long_term_is_retried_within_a_second),
        cmocka_unit_test(who_sends_no_heartbeat_is_not_renewed_and_not_elected),
        cmocka_unit_test(a_client_stops_before_the_store_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
