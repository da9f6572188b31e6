/*
 * A candidacy, step by step; and many of them on a seeded agent that loses questions and answers, and carries some out late.
 * Time is the test's.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../base/sm_table.h"
#include "elector/candidacy.h"

#define MS      INT64_C(1000)
#define TERM_MS 3000

static struct candidacy c;
static struct mono now;

static void begin(void)
{
    now = (struct mono){1000 * MS};
    candidacy_init(&c, "pod-a", TERM_MS * MS, 7);
}

static void pass(int64_t ms)
{
    now = mono_add_ms(now, ms);
    candidacy_tick(&c, now);
}

static void answer(enum candidacy_outcome outcome, const char *leader, uint64_t token, int64_t left_ms)
{
    candidacy_complete(
        &c,
        &(struct candidacy_result){
            .outcome = outcome, .leader = str_of(leader), .token = token, .granted_us = left_ms * MS},
        now);
}

static void wants(enum candidacy_action want)
{
    assert_int_equal(candidacy_next_action(&c, now), want);
}

static void shows(const char *leader)
{
    candidacy_tick(&c, now);
    assert_string_equal(c.leader, leader);
    assert_int_equal(c.leads, strcmp(leader, "pod-a") == 0);
}

static void lead(void)
{
    begin();
    wants(CANDIDACY_CAMPAIGN);
    answer(CANDIDACY_DONE, "", 5, 2968);
    shows("pod-a");
}

static void its_states_make_sense(void **state)
{
    assert_true(sm_table_is_sound(candidacy_states, CANDIDACY_STATES, CANDIDACY_CAMPAIGNING));
}

static void a_failed_renewal_of_a_long_term_is_retried_within_a_second(void **state)
{
    begin();
    candidacy_init(&c, "pod-a", 60000 * MS, 7);
    wants(CANDIDACY_CAMPAIGN);
    answer(CANDIDACY_DONE, "", 5, 59000);
    pass(20000);
    for (int i = 0; i < 20; i++) {
        wants(CANDIDACY_RENEW);
        answer(CANDIDACY_FAILED, "", 0, 0);
        pass(900);
    }
}

static void it_leads_for_what_was_granted_counted_from_before_it_asked(void **state)
{
    begin();
    wants(CANDIDACY_CAMPAIGN);
    wants(CANDIDACY_NOTHING);
    pass(400);
    answer(CANDIDACY_DONE, "", 5, 2968);
    shows("pod-a");
    wants(CANDIDACY_NOTHING);
    assert_int_equal(mono_sub(candidacy_next_wakeup(&c, now), now), 600 * MS);
    pass(600);
    wants(CANDIDACY_RENEW);
    pass(1967);
    shows("pod-a");
    assert_false(c.leader_unknown);
    pass(1);
    shows("");
    assert_true(c.leader_unknown); /* the agent has not said who leads */
    answer(CANDIDACY_DONE, "", 5, 2968);
    shows("pod-a");
    assert_int_equal(c.won, 2);
    assert_int_equal(c.lost, 1);
}

static void a_grant_after_a_long_wait_is_extended_first(void **state)
{
    begin();
    wants(CANDIDACY_CAMPAIGN);
    candidacy_observe_state(&c, STR("other"), 4, now);
    shows("other");
    pass(9000);
    candidacy_observe_ended(&c, 4, now);
    answer(CANDIDACY_DONE, "", 5, 2968);
    shows("other"); /* a quick succession is one change */
    wants(CANDIDACY_RENEW);
    pass(1);
    answer(CANDIDACY_DONE, "", 5, 2968);
    shows("pod-a");
    assert_int_equal(c.changes, 2);
}

static void a_tenure_that_is_over_is_believed_at_once(void **state)
{
    lead();
    candidacy_observe_elected(&c, STR("other"), 6, now); /* others say so: the agent is asked */
    shows("pod-a");
    wants(CANDIDACY_RENEW);
    answer(CANDIDACY_LOST, "", 0, 0);
    shows("other");
    wants(CANDIDACY_CAMPAIGN);
}

static void reject_renewal(void)
{
    lead();
    pass(1000);
    wants(CANDIDACY_RENEW);
    answer(CANDIDACY_REJECTED, "", 0, 0);
    shows("");
    wants(CANDIDACY_NOTHING);
}

static void a_rejected_renewal_is_followed_by_a_resignation_at_the_lease_deadline(void **state)
{
    reject_renewal();
    candidacy_observe_state(&c, STR("previous"), 4, now); /* A stale event does not shorten the drain. */
    pass(1967);
    wants(CANDIDACY_NOTHING);
    assert_int_equal(mono_sub(candidacy_next_wakeup(&c, now), now), MS);
    pass(1);
    wants(CANDIDACY_RESIGN);
    assert_int_equal(c.token, 5);
    answer(CANDIDACY_DONE, "", 0, 0);
    wants(CANDIDACY_CAMPAIGN);
}

static void a_drain_ends_early_if_the_lease_ends_or_the_sidecar_stops(void **state)
{
    reject_renewal();
    candidacy_observe_elected(&c, STR("other"), 6, now);
    wants(CANDIDACY_RESIGN);
    reject_renewal();
    candidacy_observe_ended(&c, 5, now);
    wants(CANDIDACY_RESIGN);
    reject_renewal();
    candidacy_stop(&c, now);
    wants(CANDIDACY_RESIGN);
    answer(CANDIDACY_DONE, "", 0, 0);
    assert_true(candidacy_is_finished(&c));
}

static void what_was_perhaps_granted_is_resigned_and_its_name_never_used_again(void **state)
{
    char name[CANDIDACY_NAME_BYTES];
    begin();
    wants(CANDIDACY_CAMPAIGN);
    strcpy(name, c.name);
    assert_int_equal(strlen(name), strlen("pod-a") + CANDIDACY_SUFFIX_BYTES);
    answer(CANDIDACY_FAILED, "", 0, 0); /* nobody heard of it */
    wants(CANDIDACY_NOTHING);
    pass(300);
    wants(CANDIDACY_CAMPAIGN);
    assert_string_equal(c.name, name);
    answer(CANDIDACY_UNKNOWN, "", 0, 0);
    wants(CANDIDACY_RESIGN);
    assert_string_equal(c.name, name);
    answer(CANDIDACY_UNKNOWN, "", 0, 0);
    pass(300);
    wants(CANDIDACY_RESIGN);
    answer(CANDIDACY_LOST, "", 0, 0); /* there was nothing */
    wants(CANDIDACY_CAMPAIGN);
    assert_string_not_equal(c.name, name);
}

static void who_stops_resigns_and_names_itself_no_more(void **state)
{
    lead();
    candidacy_stop(&c, now);
    shows("");
    wants(CANDIDACY_RESIGN);
    assert_int_equal(c.token, 5);
    assert_false(candidacy_is_finished(&c));
    answer(CANDIDACY_DONE, "", 0, 0);
    assert_true(candidacy_is_finished(&c));
    wants(CANDIDACY_NOTHING);

    begin(); /* while it waits */
    wants(CANDIDACY_CAMPAIGN);
    assert_false(candidacy_should_cancel(&c));
    candidacy_stop(&c, now);
    assert_true(candidacy_should_cancel(&c));
    answer(CANDIDACY_UNKNOWN, "", 0, 0);
    wants(CANDIDACY_RESIGN);
    answer(CANDIDACY_LOST, "", 0, 0);
    assert_true(candidacy_is_finished(&c));

    lead(); /* while it extends */
    pass(1000);
    wants(CANDIDACY_RENEW);
    candidacy_stop(&c, now);
    assert_true(candidacy_should_cancel(&c));
    answer(CANDIDACY_UNKNOWN, "", 0, 0);
    shows("");
    wants(CANDIDACY_RESIGN);
}

static void who_has_resigned_is_no_other_leader(void **state)
{
    lead();
    candidacy_observe_elected(&c, str_of(c.name), 5, now);
    candidacy_set_health(&c, false, now);
    shows("");
    wants(CANDIDACY_RESIGN);
    answer(CANDIDACY_DONE, "", 0, 0); /* before others have told of it */
    shows("");
    pass(2000);
    shows("");
}

static void a_sick_application_does_not_lead(void **state)
{
    lead();
    candidacy_set_health(&c, false, now);
    shows("");
    wants(CANDIDACY_RESIGN);
    candidacy_set_health(&c, true, now); /* well again: this tenure is over all the same */
    shows("");
    answer(CANDIDACY_DONE, "", 0, 0);
    wants(CANDIDACY_CAMPAIGN);
    answer(CANDIDACY_LOST, "other", 6, 1000);
    candidacy_set_health(&c, false, now);
    pass(2000);
    wants(CANDIDACY_NOTHING);
    shows("other");
}

static void leaders_are_shown_as_their_applications_know_themselves(void **state)
{
    static const struct {
        const char *leader;
        const char *shown;
    } rows[] = {
        {"pod-b.0123456789abcdef", "pod-b"},
        {"pod-b.0123456789ABCDEF", "pod-b.0123456789ABCDEF"}, /* not made by an elector */
        {"pod-b.1234", "pod-b.1234"},
        {".0123456789abcdef", ".0123456789abcdef"},
        {"job", "job"},
        {"pod-a.0123456789abcdef", "pod-a.0123456789abcdef"}, /* another process of our name is not us */
        {"pod-a", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin();
        candidacy_observe_state(&c, str_of(rows[i].leader), 5, now);
        shows(rows[i].shown);
    }
}

static void old_news_are_none(void **state)
{
    begin();
    candidacy_observe_state(&c, STR("b"), 5, now);
    candidacy_observe_elected(&c, STR("d"), 7, now);
    candidacy_observe_ended(&c, 5, now);
    candidacy_observe_elected(&c, STR("c"), 6, now);
    shows("d");
    candidacy_observe_ended(&c, 7, now);
    wants(CANDIDACY_CAMPAIGN);
    answer(CANDIDACY_LOST, "d", 7, 0);
    pass(1000);
    shows("");
    assert_false(c.leader_unknown);                /* it is known that nobody leads */
    candidacy_observe_state(&c, STR("b"), 3, now); /* the agent's memory is an older one */
    shows("b");
}

static void who_hears_nothing_knows_nothing(void **state)
{
    begin();
    candidacy_tick(&c, now);
    assert_false(c.known);
    candidacy_observe_state(&c, STR("b"), 5, now);
    assert_true(c.known && !c.leader_unknown);
    pass(3600000);
    shows("b"); /* the stream lives */
    candidacy_observe_disconnect(&c, now);
    pass(14999);
    candidacy_observe_disconnect(&c, now); /* again */
    shows("b");
    pass(1);
    shows("");
    assert_true(c.leader_unknown);
    wants(CANDIDACY_CAMPAIGN);
    answer(CANDIDACY_LOST, "b", 5, 1000); /* an answer tells, too */
    shows("b");
    assert_false(c.leader_unknown);
}

/* --- many of them --- */

#define MEMBERS   3
#define QUESTIONS 64
#define STEP_MS   10

/* A question on its way, or one that waits; then its answer. */
struct question {
    enum candidacy_action want; /* NOTHING: none */
    int member;                 /* -1: nobody listens any more */
    char name[CANDIDACY_NAME_BYTES];
    uint64_t token;
    struct mono at; /* arrives, there or back */
    struct mono until;
    bool answered;
    bool lost; /* the answer will be */
    struct candidacy_result answer;
};

static struct {
    struct rng rng;
    struct candidacy members[MEMBERS];
    struct mono deadlines[MEMBERS];
    struct question questions[QUESTIONS];
    char leader[CANDIDACY_NAME_BYTES];
    uint64_t token;
    uint64_t last;
    struct mono ends;
    bool calm;
} world;

static bool chance(int percent)
{
    return !world.calm && rng_below(&world.rng, 100) < (uint64_t)percent;
}

static int64_t delay_ms(void)
{
    return chance(3) ? rng_range(&world.rng, 0, 8000) : rng_range(&world.rng, 0, 60);
}

static void tell_all(bool elected, uint64_t token)
{
    for (int i = 0; i < MEMBERS; i++) {
        if (!chance(30) && elected) {
            candidacy_observe_elected(&world.members[i], str_of(world.leader), token, now);
        } else if (!chance(30) && !elected) {
            candidacy_observe_ended(&world.members[i], token, now);
        }
    }
}

static void end_world_tenure(void)
{
    uint64_t token = world.token;
    world.leader[0] = '\0';
    world.token = 0;
    tell_all(false, token);
}

/* What an agent does. False: the campaign waits. */
static bool carry_out(struct question *q)
{
    bool holds =
        world.token != 0 && strcmp(world.leader, q->name) == 0 && (q->token == 0 || q->token == world.token);
    q->answer = (struct candidacy_result){.outcome = CANDIDACY_LOST};
    if (q->want == CANDIDACY_CAMPAIGN && world.token == 0) {
        strcpy(world.leader, q->name);
        world.token = ++world.last;
        tell_all(true, world.token);
        holds = true;
    } else if (q->want == CANDIDACY_CAMPAIGN && !holds) {
        return !mono_before(now, q->until);
    }
    if (holds && q->want == CANDIDACY_RESIGN) {
        end_world_tenure();
        q->answer.outcome = CANDIDACY_DONE;
    } else if (holds) {
        world.ends = mono_add_ms(now, TERM_MS);
        q->answer = (struct candidacy_result){
            .outcome = CANDIDACY_DONE, .token = world.token, .granted_us = TERM_MS * MS * 99 / 100 - 2 * MS};
    }
    return true;
}

static void move_question(struct question *q)
{
    if (q->want == CANDIDACY_NOTHING || mono_before(now, q->at)) {
        return;
    }
    if (!q->answered) {
        if (carry_out(q)) {
            q->answered = true;
            q->at = mono_add_ms(now, delay_ms());
        }
        return;
    }
    if (q->member >= 0 && !q->lost) {
        candidacy_complete(&world.members[q->member], &q->answer, now);
    }
    if (q->member < 0 || !q->lost) {
        q->want = CANDIDACY_NOTHING;
    }
}

static void give_up(int member)
{
    for (int i = 0; i < QUESTIONS; i++) {
        if (world.questions[i].want != CANDIDACY_NOTHING && world.questions[i].member == member) {
            world.questions[i].member = -1;
        }
    }
    candidacy_complete(&world.members[member], &(struct candidacy_result){.outcome = CANDIDACY_UNKNOWN}, now);
}

static void move_member(int i)
{
    struct candidacy *m = &world.members[i];
    if (!world.calm && rng_below(&world.rng, 10000) < 5) {
        candidacy_set_health(m, m->unhealthy, now);
    }
    if (m->pending != CANDIDACY_NOTHING &&
        (candidacy_should_cancel(m) || !mono_before(now, world.deadlines[i]))) {
        give_up(i);
    }
    enum candidacy_action want = candidacy_next_action(m, now);
    if (want == CANDIDACY_NOTHING) {
        return;
    }
    struct question *q = world.questions;
    while (q->want != CANDIDACY_NOTHING) {
        q++;
        assert_true(q < world.questions + QUESTIONS);
    }
    int64_t wait_us = want == CANDIDACY_CAMPAIGN ? candidacy_campaign_wait_us(m) : 0;
    *q = (struct question){.want = want, .member = i, .token = want == CANDIDACY_CAMPAIGN ? 0 : m->token};
    strcpy(q->name, m->name);
    q->at = mono_add_ms(now, delay_ms());
    q->until = mono_add_us(now, wait_us);
    q->lost = chance(10);
    world.deadlines[i] = mono_add_us(now, wait_us + 3000 * MS);
}

static int run_world(int64_t ms)
{
    int led = 0;
    for (int64_t t = 0; t < ms; t += STEP_MS) {
        now = mono_add_ms(now, STEP_MS);
        if (world.token != 0 && !mono_before(now, world.ends)) {
            end_world_tenure();
        }
        for (int i = 0; i < QUESTIONS; i++) {
            move_question(&world.questions[i]);
        }
        int leaders = 0;
        for (int i = 0; i < MEMBERS; i++) {
            move_member(i);
        }
        for (int i = 0; i < MEMBERS; i++) {
            candidacy_tick(&world.members[i], now);
            leaders += world.members[i].leads;
        }
        assert_in_range(leaders, 0, 1);
        led += leaders;
    }
    return led;
}

static uint64_t seeds = 25; /* the first argument overrides it */

static void at_most_one_leads_whatever_is_lost_and_soon_all_agree(void **state)
{
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        memset(&world, 0, sizeof world);
        rng_seed(&world.rng, seed);
        now = (struct mono){1000 * MS};
        for (int i = 0; i < MEMBERS; i++) {
            char pod[8];
            (void)snprintf(pod, sizeof pod, "pod-%d", i);
            candidacy_init(&world.members[i], pod, TERM_MS * MS, seed * 10 + (uint64_t)i);
        }
        assert_true(run_world(60000) > 10000 / STEP_MS); /* of which many are sick */
        for (int i = 0; i < MEMBERS; i++) {
            candidacy_set_health(&world.members[i], true, now);
        }
        world.calm = true;
        (void)run_world(30000); /* what was late arrives */
        for (int i = 0; i < MEMBERS; i++) {
            candidacy_observe_state(&world.members[i], str_of(world.leader), world.token, now);
        }
        assert_int_equal(run_world(5000), 5000 / STEP_MS);
        for (int i = 1; i < MEMBERS; i++) {
            assert_string_equal(world.members[i].leader, world.members[0].leader);
        }
    }
}

static void timeouts_follow_the_term_and_the_remaining_lease(void **state)
{
    static const struct {
        enum candidacy_action action;
        int term_ms;
        int left_ms;
        int timeout_ms;
        bool stopped;
        unsigned failures;
    } rows[] = {
        {CANDIDACY_RENEW, 15000, 10000, 5000, false, 0}, {CANDIDACY_RENEW, 15000, 5000, 3000, false, 1},
        {CANDIDACY_RENEW, 15000, 0, 7500, false, 3},     {CANDIDACY_RENEW, 3000, 1000, 1000, false, 1},
        {CANDIDACY_RENEW, 60000, 40000, 7500, false, 0}, {CANDIDACY_CAMPAIGN, 15000, 0, 17500, false, 0},
        {CANDIDACY_CAMPAIGN, 3000, 0, 6000, false, 0},   {CANDIDACY_RESIGN, 15000, 10000, 7500, false, 0},
        {CANDIDACY_RESIGN, 15000, 10000, 1000, true, 0}, {CANDIDACY_RESIGN, 15000, 10000, 7500, true, 1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        c = (struct candidacy){.pending = rows[i].action,
                               .term_us = rows[i].term_ms * MS,
                               .valid_until = {rows[i].left_ms * MS},
                               .known = true,
                               .stopped = rows[i].stopped,
                               .failures = rows[i].failures};
        assert_int_equal(candidacy_timeout_us(&c), rows[i].timeout_ms * MS);
    }
    c = (struct candidacy){.pending = CANDIDACY_CAMPAIGN, .term_us = 15000 * MS, .known = false};
    assert_int_equal(candidacy_timeout_us(&c), 8500 * MS);
    c.term_us = 60000 * MS;
    assert_int_equal(candidacy_timeout_us(&c), 17500 * MS);
}

int main(int argc, char **argv)
{
    if (argc > 1) {
        seeds = strtoull(argv[1], NULL, 10);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(timeouts_follow_the_term_and_the_remaining_lease),
        cmocka_unit_test(its_states_make_sense),
        cmocka_unit_test(a_failed_renewal_of_a_long_term_is_retried_within_a_second),
        cmocka_unit_test(it_leads_for_what_was_granted_counted_from_before_it_asked),
        cmocka_unit_test(a_grant_after_a_long_wait_is_extended_first),
        cmocka_unit_test(a_tenure_that_is_over_is_believed_at_once),
        cmocka_unit_test(what_was_perhaps_granted_is_resigned_and_its_name_never_used_again),
        cmocka_unit_test(a_rejected_renewal_is_followed_by_a_resignation_at_the_lease_deadline),
        cmocka_unit_test(a_drain_ends_early_if_the_lease_ends_or_the_sidecar_stops),
        cmocka_unit_test(who_stops_resigns_and_names_itself_no_more),
        cmocka_unit_test(who_has_resigned_is_no_other_leader),
        cmocka_unit_test(a_sick_application_does_not_lead),
        cmocka_unit_test(leaders_are_shown_as_their_applications_know_themselves),
        cmocka_unit_test(old_news_are_none),
        cmocka_unit_test(who_hears_nothing_knows_nothing),
        cmocka_unit_test(at_most_one_leads_whatever_is_lost_and_soon_all_agree),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
