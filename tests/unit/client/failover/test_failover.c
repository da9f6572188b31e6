/* A node on simulated time; the test plays the store and the program's callbacks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../base/sm_table.h"
#include "agent_client/encode.h"
#include "client/failover/failover.h"
#include "core/lease.h"
#include "core/names.h"
#include "core/placeholders.h"
#include "histories.h"

#define MS INT64_C(1000)

struct scene {
    struct failover f;
    struct mono now;
    struct failover_request question;
    struct mono until; /* as told by lead */
    uint64_t token;
    uint64_t running; /* the token of the last start or stop */
    unsigned starts;
    unsigned ends;
    struct mono ended_at;
    unsigned stops;
    enum election_act acts[100];
    unsigned n_acts;
    char leader[ELECTION_NAME_BYTES];
};

static void lead(void *arg, struct mono until, uint64_t token)
{
    struct scene *s = arg;
    s->until = until;
    s->token = token;
}

static void start(void *arg, uint64_t token)
{
    struct scene *s = arg;
    assert_int_equal(s->starts, s->stops);
    s->starts++;
    s->running = token;
}

static void end(void *arg, uint64_t token)
{
    struct scene *s = arg;
    assert_int_equal(s->running, token);
    assert_int_equal(s->until.us, 0); /* it does not lead any more when it is told */
    s->ends++;
    s->ended_at = s->now;
}

static void shut_down(void *arg, uint64_t token)
{
    struct scene *s = arg;
    assert_int_equal(s->running, token);
    assert_int_equal(s->starts, s->stops + 1);
    s->stops++;
}

static void change(void *arg, const char *leader, const char *previous, uint64_t token)
{
    struct scene *s = arg;
    assert_string_equal(s->leader, previous);
    (void)snprintf(s->leader, sizeof s->leader, "%s", leader);
}

static void note(void *arg, enum election_act act, const char *node, uint64_t token, const char *reason)
{
    struct scene *s = arg;
    s->acts[s->n_acts++ % 100] = act;
}

/* A node that has just begun. */
static void begin(struct scene *s, enum election_strategy strategy, int32_t priority)
{
    memset(s, 0, sizeof *s);
    s->now.us = 1000000;
    failover_init(&s->f,
                  &(struct failover_settings){
                      .node_id = "me",
                      .priority = priority,
                      .strategy = strategy,
                      .ttl_ms = 3000,
                      .max_drift_ms = 1500,
                      .tick_ms = 500,
                      .close_timeout_ms = 5000,
                      .seed = 7,
                      .hooks = {lead, start, end, shut_down, change, note, s},
                  },
                  s->now);
}

/* Time goes on to the next event, at most to `at`; true if there is a question then. */
static bool step(struct scene *s, struct mono at)
{
    failover_tick(&s->f, s->now);
    s->question = failover_next_request(&s->f, s->now);
    if (s->question.op == FAILOVER_NONE && failover_state(&s->f) != ELECTION_OVER) {
        struct mono wake = failover_next_wakeup(&s->f);
        s->now = mono_max(s->now, mono_min(wake, at));
    }
    return s->question.op != FAILOVER_NONE;
}

static enum failover_op until_question(struct scene *s)
{
    struct mono end_at = mono_add_ms(s->now, 20000);
    while (!step(s, end_at)) {
        assert_true(mono_before(s->now, end_at));
    }
    return s->question.op;
}

static void answer(struct scene *s, enum failover_outcome outcome, const char *leader, uint64_t token)
{
    failover_on_response(&s->f, &(struct failover_response){outcome, leader, token}, s->now,
                         (struct wall){s->now.us});
    s->question.op = FAILOVER_NONE;
}

static void elect(struct scene *s, uint64_t token)
{
    assert_int_equal(until_question(s), FAILOVER_CAMPAIGN);
    answer(s, FAILOVER_OK, "me", token);
    assert_int_equal(failover_state(&s->f), ELECTION_LEADING);
}

static const struct history *history; /* NULL for a new node */

/* One that has seen that nobody leads. */
static void init(struct scene *s, enum election_strategy strategy, int32_t priority)
{
    begin(s, strategy, priority);
    assert_int_equal(until_question(s), FAILOVER_READ);
    answer(s, FAILOVER_LOST, "", 0);
    if (history != NULL) {
        history_replay(history, &s->f, &s->now);
        assert_int_equal(s->starts, s->stops);
        s->starts = s->ends = s->stops = s->n_acts = 0;
    }
}

static bool noted(const struct scene *s, enum election_act act)
{
    for (unsigned i = 0; i < s->n_acts && i < 100; i++) {
        if (s->acts[i] == act) {
            return true;
        }
    }
    return false;
}

static void the_table_is_sound(void **state)
{
    assert_true(sm_table_is_sound(failover_states, ELECTION_OVER + 1, ELECTION_FOLLOWING));
}

static void validity_counts_from_before_the_question_was_sent(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    struct mono sent = s.now;
    s.now = mono_add_ms(s.now, 400);
    answer(&s, FAILOVER_OK, "me", 11);
    assert_int_equal(s.until.us, lease_valid_until(sent, 3000).us);
    assert_int_equal(s.starts, 1);
    assert_string_equal(s.leader, "me");
}

static void a_failed_renewal_is_retried_within_a_second_despite_a_long_tick(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    s.f.settings.ttl_ms = 60000;
    s.f.settings.max_drift_ms = 30000;
    s.f.settings.tick_ms = 10000;
    elect(&s, 11);
    failover_on_start_returned(&s.f, 0, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RENEW);
    struct mono failed = s.now;
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    assert_int_equal(until_question(&s), FAILOVER_RENEW);
    assert_in_range(mono_sub(s.now, failed), 100 * MS, 900 * MS);
}

static void a_slow_renewal_counts_from_when_it_was_sent(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_on_start_returned(&s.f, 0, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RENEW);
    struct mono sent = s.now;
    s.now = mono_add_ms(s.now, 400);
    answer(&s, FAILOVER_OK, "me", 11);
    assert_int_equal(s.until.us, lease_valid_until(sent, 3000).us);
}

static void an_election_that_comes_too_late_is_given_back(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    s.now = mono_add_ms(s.now, 3000);
    answer(&s, FAILOVER_OK, "me", 11);
    assert_int_equal(s.starts, 0);
    assert_int_equal(s.until.us, 0);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    assert_int_equal(s.question.token, 11);
}

static void ticks_are_up_to_a_fifth_shorter_or_longer(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    int64_t least = INT64_MAX;
    int64_t most = 0;
    (void)until_question(&s);
    answer(&s, FAILOVER_LOST, "other", 5);
    for (unsigned i = 0; i < 200; i++) {
        struct mono before = s.now;
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        int64_t us = mono_sub(s.now, before);
        least = us < least ? us : least;
        most = us > most ? us : most;
        answer(&s, FAILOVER_LOST, "other", 5);
    }
    assert_in_range(least, 400 * MS, 420 * MS);
    assert_in_range(most, 580 * MS, 600 * MS);
}

static void without_a_renewal_for_max_drift_it_steps_down(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    struct mono renewed = s.now;
    while (failover_state(&s.f) == ELECTION_LEADING) {
        if (step(&s, mono_add_ms(s.now, 10000)) && failover_state(&s.f) == ELECTION_LEADING) {
            answer(&s, FAILOVER_UNKNOWN, "", 0);
        }
    }
    assert_int_equal(mono_sub(s.ended_at, renewed), 1500 * MS);
    assert_int_equal(s.ends, 1);
    assert_true(noted(&s, ELECTION_ACT_STEPPED_DOWN));
    assert_int_equal(s.stops, 0); /* on_start has not returned */
    failover_on_start_returned(&s.f, 0, s.now);
    assert_int_equal(s.stops, 1);
}

static void a_lost_lease_ends_it_at_once_and_is_not_resigned(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    assert_int_equal(until_question(&s), FAILOVER_RENEW);
    answer(&s, FAILOVER_LOST, "other", 12);
    assert_int_equal(s.until.us, 0);
    assert_int_equal(s.ends, 1);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_FOLLOWING);
    enum failover_op next = until_question(&s);
    assert_true(next == FAILOVER_CAMPAIGN || next == FAILOVER_READ);
}

static void a_failing_on_start_resigns_and_stands_again_after_a_tick(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    struct mono before = s.now;
    failover_on_start_returned(&s.f, 3, s.now);
    assert_int_equal(s.until.us, 0);
    assert_int_equal(s.stops, 1);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    answer(&s, FAILOVER_OK, "", 0);
    while (until_question(&s) == FAILOVER_READ) {
        answer(&s, FAILOVER_LOST, "", 0);
    }
    assert_int_equal(s.question.op, FAILOVER_CAMPAIGN);
    assert_int_equal(s.question.past, 11); /* is never led again */
    assert_in_range(mono_sub(s.now, before), 500 * MS, 1200 * MS);
}

static void a_late_on_stop_is_reported_and_keeps_the_lease(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_on_start_returned(&s.f, 0, s.now); /* returned, and leads on */
    assert_int_equal(s.stops, 0);
    failover_step_down(&s.f, s.now);
    struct mono before = s.now;
    while (mono_sub(s.now, before) < 2000 * MS) {
        assert_int_equal(until_question(&s), FAILOVER_RENEW);
        answer(&s, FAILOVER_OK, "me", 11);
    }
    assert_true(noted(&s, ELECTION_ACT_STOP_LATE));
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
}

static void after_a_step_down_others_come_first(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    struct mono before = s.now;
    failover_step_down(&s.f, s.now);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    answer(&s, FAILOVER_OK, "", 0);
    assert_false(failover_is_candidate(&s.f, s.now));
    while (until_question(&s) == FAILOVER_READ) {
        answer(&s, FAILOVER_LOST, "", 0);
    }
    assert_true(mono_sub(s.now, before) >= 3000 * MS);
}

static void the_lease_is_kept_while_on_start_ends_but_not_for_ever(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    struct mono before = s.now;
    struct mono last = s.now;
    failover_step_down(&s.f, s.now);
    while (mono_sub(s.now, before) < 10000 * MS) {
        if (step(&s, mono_add_ms(before, 10000))) {
            assert_int_equal(s.question.op, FAILOVER_RENEW);
            last = s.now;
            answer(&s, FAILOVER_OK, "me", 11);
            assert_int_equal(s.until.us, 0); /* renewed, and yet no leader */
        }
    }
    assert_in_range(mono_sub(last, before), 2000 * MS, 3000 * MS);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_FOLLOWING);
}

static void a_leader_hands_over_to_a_more_wanted_node_after_its_work_has_ended(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    elect(&s, 11);
    failover_on_heartbeat(&s.f, "worse", 7, 0, s.now, (struct wall){0});
    failover_tick(&s.f, s.now);
    assert_int_equal(s.ends, 0);
    failover_on_heartbeat(&s.f, "good", 2, 0, s.now, (struct wall){0});
    failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
    failover_tick(&s.f, s.now);
    assert_int_equal(s.ends, 1);
    assert_int_equal(s.until.us, 0);
    (void)step(&s, s.now);
    assert_int_not_equal(s.question.op, FAILOVER_HAND_OVER);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_HAND_OVER);
    assert_string_equal(s.question.successor, "best");
    assert_int_equal(s.question.token, 11);
    answer(&s, FAILOVER_OK, "best", 12);
    assert_string_equal(s.leader, "best");
    assert_true(noted(&s, ELECTION_ACT_HANDED_OVER));
}

static void a_leader_hands_over_to_whom_it_was_told_to_and_others_come_first_afterwards(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_hand_over(&s.f, "nobody/here", s.now);
    assert_int_equal(s.ends, 1);
    failover_close(&s.f, s.now);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_HAND_OVER);
    assert_string_equal(s.question.successor, "nobody/here");
    answer(&s, FAILOVER_OK, "nobody/here", 12);
    assert_int_equal(failover_state(&s.f), ELECTION_OVER);
}

static void a_leader_hands_over_with_the_requested_term_unless_its_own_is_longer(void **state)
{
    static const struct {
        const char *earlier_successor;
        uint64_t token;
        int32_t requested_ms;
        int32_t term_ms;
    } rows[] = {
        {NULL, 11, 600000, 600000}, {NULL, 11, 1000, 3000},         {NULL, 11, 0, 3000},
        {NULL, 10, 600000, 3000},   {"parked", 11, 600000, 600000}, {"other", 11, 600000, 3000},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        elect(&s, 11);
        if (rows[i].earlier_successor != NULL) {
            failover_hand_over(&s.f, rows[i].earlier_successor, s.now);
        }
        failover_on_message(&s.f,
                            &(struct peer_message){.type = PEER_STEP_DOWN,
                                                   .token = rows[i].token,
                                                   .candidate = STR("parked"),
                                                   .by_handover = true,
                                                   .waited_ms = rows[i].requested_ms},
                            s.now);
        assert_int_equal(failover_handover_term_ms(&s.f), rows[i].term_ms);
    }
}

static void a_stopping_leader_renews_for_the_drain_timeout_or_one_term(void **state)
{
    static const struct {
        uint64_t token;
        int32_t drain_ms;
        int64_t renews_ms;
    } rows[] = {{11, 30000, 30000}, {11, 1000, 3000}, {10, 30000, 3000}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct peer_message message = {.type = PEER_STEP_DOWN,
                                             .token = rows[i].token,
                                             .candidate = STR("b"),
                                             .by_handover = true,
                                             .drain_ms = rows[i].drain_ms};
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        elect(&s, 11);
        failover_on_message(&s.f, &message, s.now);
        failover_step_down(&s.f, s.now);
        failover_on_message(&s.f, &message, mono_add_ms(s.now, 900));
        failover_tick(&s.f, mono_add_ms(s.now, rows[i].renews_ms - 1));
        assert_true(s.f.holds_lease);
        failover_tick(&s.f, mono_add_ms(s.now, rows[i].renews_ms));
        assert_false(s.f.holds_lease);
    }
}

static void a_handover_that_fails_becomes_a_resignation_of_that_very_token(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    elect(&s, 11);
    failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
    failover_tick(&s.f, s.now);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_HAND_OVER);
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    assert_int_equal(s.question.token, 11);
}

static void fail_back_delay_and_min_tenure_are_waited_for(void **state)
{
    struct scene s;
    for (unsigned i = 0; i < 2; i++) {
        init(&s, ELECTION_PRIORITY, 5);
        s.f.settings.fail_back_delay_ms = i == 0 ? 4000 : 0;
        s.f.settings.min_tenure_ms = i == 1 ? 4000 : 0;
        elect(&s, 11);
        struct mono before = s.now;
        while (failover_state(&s.f) == ELECTION_LEADING) {
            failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
            if (step(&s, mono_add_ms(s.now, 1000)) && s.question.op == FAILOVER_RENEW) {
                answer(&s, FAILOVER_OK, "me", 11);
            }
        }
        assert_in_range(mono_sub(s.now, before), 4000 * MS, 4700 * MS);
    }
}

static void who_died_while_leading_is_not_alive_when_the_next_is_elected(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    assert_true(failover_heartbeat_timeout_us(&s.f) < 3000 * MS);
    failover_on_heartbeat(&s.f, "best", 1, 3000 * MS, s.now, (struct wall){0}); /* died a lease ago */
    assert_int_equal(s.f.n_nodes, 0);
    elect(&s, 11);
    failover_tick(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_LEADING);
}

static void a_free_election_is_left_to_a_better_node_for_a_while(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
    for (unsigned vacancy = 0; vacancy < 2; vacancy++) {
        for (unsigned i = 0; i < 2; i++) {
            assert_int_equal(until_question(&s), FAILOVER_READ);
            answer(&s, FAILOVER_LOST, "", 0);
            failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
        }
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        answer(&s, FAILOVER_LOST, "", 0);
    }
}

static void a_better_leader_that_leaves_is_neither_waited_for_nor_given_the_lease_again(void **state)
{
    struct scene s;
    for (unsigned seen_over = 0; seen_over < 2; seen_over++) {
        init(&s, ELECTION_PRIORITY, 5);
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        answer(&s, FAILOVER_LOST, "best", 11);
        failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
        struct mono said = s.now;
        if (seen_over == 1) {
            failover_poll_soon(&s.f, s.now);
            assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
            answer(&s, FAILOVER_LOST, "", 0);
        }
        elect(&s, 12);
        assert_true(noted(&s, ELECTION_ACT_LEFT));
        failover_on_heartbeat(&s.f, "best", 1, mono_sub(s.now, said), s.now,
                              (struct wall){0}); /* heard once more */
        failover_tick(&s.f, s.now);
        assert_int_equal(failover_state(&s.f), ELECTION_LEADING);
        s.now = mono_add_ms(s.now, 1);
        failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0}); /* it is back */
        failover_tick(&s.f, s.now);
        assert_int_equal(failover_state(&s.f), ELECTION_STOPPING);
    }
}

static void an_end_that_was_seen_before_the_renewal_is_the_end(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_on_late_renewal(&s.f, s.now);
    assert_int_equal(s.ends, 1);
    assert_int_equal(s.until.us, 0);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN); /* the lease itself was renewed */
    answer(&s, FAILOVER_OK, "", 0);
    failover_on_late_renewal(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_FOLLOWING);
}

static void a_tenure_of_a_former_life_is_left_to_lapse(void **state)
{
    struct scene s;
    begin(&s, ELECTION_RACE, 1);
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(until_question(&s), FAILOVER_READ);
        answer(&s, i == 2 ? FAILOVER_UNKNOWN : FAILOVER_OK, i == 2 ? "" : "me", i == 2 ? 0 : 11);
        assert_string_equal(s.leader, "");
    }
    assert_int_equal(until_question(&s), FAILOVER_READ);
    struct mono lapsed = s.now;
    answer(&s, FAILOVER_LOST, "", 0);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN); /* at once */
    assert_int_equal(s.now.us, lapsed.us);
    assert_int_equal(s.question.past, 11);
}

static void a_tenure_that_was_given_up_is_no_news_while_the_store_still_has_it(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_on_start_returned(&s.f, 3, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    for (unsigned i = 0; i < 4; i++) {
        bool reads = until_question(&s) == FAILOVER_READ;
        answer(&s, reads ? FAILOVER_OK : FAILOVER_LOST, "me", 11);
        assert_string_equal(s.leader, "");
    }
}

static void who_stops_leading_says_at_once_that_it_does_not_stand(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    elect(&s, 11);
    (void)failover_take_heartbeat(&s.f);
    assert_false(failover_take_heartbeat(&s.f));
    failover_step_down(&s.f, s.now);
    assert_true(failover_take_heartbeat(&s.f));
    assert_false(failover_is_candidate(&s.f, s.now));
}

static void of_more_nodes_than_are_kept_the_most_wanted_are(void **state)
{
    struct scene s;
    char name[16];
    init(&s, ELECTION_PRIORITY, 5);
    elect(&s, 11);
    failover_on_heartbeat(&s.f, "me", 5, 0, s.now, (struct wall){0});
    for (int i = 1; i < ELECTION_NODES_MAX + 10; i++) {
        (void)snprintf(name, sizeof name, "n%d", i);
        failover_on_heartbeat(&s.f, name, 7, 0, s.now, (struct wall){0});
    }
    assert_int_equal(s.f.n_nodes, ELECTION_NODES_MAX);
    failover_tick(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_LEADING);
    failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
    assert_int_equal(s.f.n_nodes, ELECTION_NODES_MAX);
    assert_string_equal(s.f.nodes[0].name, "me"); /* this node stays */
    failover_tick(&s.f, s.now);
    assert_int_equal(failover_state(&s.f), ELECTION_STOPPING);
    assert_string_equal(s.f.successor, "best");
}

static void nodes_that_fall_silent_leave(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    failover_on_heartbeat(&s.f, "other", 1, 0, s.now, (struct wall){0});
    assert_true(noted(&s, ELECTION_ACT_JOINED));
    s.now = mono_add_ms(s.now, 2000);
    failover_tick(&s.f, s.now);
    assert_int_equal(s.f.n_nodes, 1);
    s.now = mono_add_us(s.now, 1);
    failover_tick(&s.f, s.now);
    assert_int_equal(s.f.n_nodes, 0);
    assert_true(noted(&s, ELECTION_ACT_LEFT));
}

static void closing_waits_for_the_callbacks_and_resigns(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    failover_close(&s.f, s.now);
    assert_int_equal(s.ends, 1);
    failover_on_start_returned(&s.f, 0, s.now);
    failover_on_stop_returned(&s.f, s.now);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    answer(&s, FAILOVER_OK, "", 0);
    assert_int_equal(failover_state(&s.f), ELECTION_OVER);
    assert_int_equal(failover_next_wakeup(&s.f).us, MONO_NEVER.us);
}

static void closing_gives_an_election_back_that_comes_meanwhile(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    failover_close(&s.f, s.now);
    answer(&s, FAILOVER_OK, "me", 11);
    assert_int_equal(s.starts, 0);
    assert_int_equal(until_question(&s), FAILOVER_RESIGN);
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    assert_int_equal(failover_state(&s.f), ELECTION_OVER);
}

static void closing_does_not_wait_for_ever_and_then_does_not_resign(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    elect(&s, 11);
    struct mono before = s.now;
    failover_close(&s.f, s.now);
    while (failover_state(&s.f) != ELECTION_OVER) {
        if (step(&s, mono_add_ms(s.now, 10000))) {
            assert_int_equal(s.question.op, FAILOVER_RENEW);
            answer(&s, FAILOVER_OK, "me", 11);
        }
    }
    assert_int_equal(mono_sub(s.now, before), 5000 * MS);
    assert_true(s.f.has_abandoned_callback);
}

static void reply(struct scene *s, struct failover_response result)
{
    failover_on_response(&s->f, &result, s->now, (struct wall){s->now.us});
}

static void an_agent_can_shorten_the_deadline_but_not_extend_it(void **state)
{
    static const int64_t shifts_ms[] = {-100, 100, -200};
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(until_question(&s), i == 0 ? FAILOVER_CAMPAIGN : FAILOVER_RENEW);
        struct mono own = lease_valid_until(s.now, 3000);
        struct mono reported = mono_add_ms(own, shifts_ms[i]);
        reply(&s, (struct failover_response){.leader = "me", .token = 11, .until = reported});
        assert_int_equal(s.until.us, shifts_ms[i] < 0 ? reported.us : own.us);
    }
}

static void lease_of_a_namesake_is_neither_used_nor_renewed(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    reply(&s, (struct failover_response){.leader = "me", .token = 5, .adopted = true});
    assert_int_equal(s.starts, 0);
    assert_string_equal(s.leader, "");
    assert_int_equal(until_question(&s), FAILOVER_READ);
    answer(&s, FAILOVER_LOST, "", 0);
    elect(&s, 6);
}

static void unique_name_adopts_a_grant_whose_response_was_lost(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    s.f.has_unique_name = true;
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
    reply(&s, (struct failover_response){.leader = "me", .token = 5, .adopted = true});
    assert_int_equal(s.starts, 1);
}

static void preempted_leader_resigns_if_its_heir_has_left(void **state)
{
    for (unsigned stays = 0; stays < 2; stays++) {
        struct scene s;
        init(&s, ELECTION_PRIORITY, 5);
        elect(&s, 11);
        failover_on_heartbeat(&s.f, "best", 1, 0, s.now, (struct wall){0});
        failover_tick(&s.f, s.now);
        s.now = mono_add_ms(s.now, 2 * s.f.settings.tick_ms);
        failover_on_heartbeat(&s.f, stays ? "best" : "other", 1, 0, s.now, (struct wall){0});
        failover_on_start_returned(&s.f, 0, s.now);
        failover_on_stop_returned(&s.f, s.now);
        assert_int_equal(until_question(&s), stays ? FAILOVER_HAND_OVER : FAILOVER_RESIGN);
    }
}

static void offered_lease_is_used_only_after_a_successful_claim(void **state)
{
    for (unsigned wins = 0; wins < 2; wins++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        failover_on_message(
            &s.f, &(struct peer_message){.type = PEER_TAKE_OVER, .token = 5, .candidate = STR("me")}, s.now);
        assert_int_equal(until_question(&s), FAILOVER_CLAIM);
        assert_int_equal(s.question.token, 5);
        answer(&s, wins ? FAILOVER_OK : FAILOVER_LOST, "me", 6);
        assert_int_equal(s.starts, wins);
        assert_int_equal(until_question(&s), wins ? FAILOVER_RENEW : FAILOVER_READ);
    }
}

static void grant_after_a_long_poll_is_confirmed_before_work_starts(void **state)
{
    for (unsigned confirmed = 0; confirmed < 2; confirmed++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        s.f.settings.long_poll = true;
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        s.now = mono_add_ms(s.now, 2900);
        answer(&s, FAILOVER_OK, "me", 5);
        assert_int_equal(s.starts, 0);
        assert_int_equal(until_question(&s), FAILOVER_CONFIRM);
        answer(&s, confirmed ? FAILOVER_OK : FAILOVER_UNKNOWN, "me", 5);
        assert_int_equal(s.until.us, confirmed ? lease_valid_until(s.now, 3000).us : 0);
        assert_int_equal(until_question(&s), confirmed ? FAILOVER_RENEW : FAILOVER_RESIGN);
    }
}

static void successor_or_rejected_renewal_releases_the_lease_after_the_work(void **state)
{
    const struct failover_response replies[] = {{.leader = "me", .successor = "next"},
                                                {.outcome = FAILOVER_LOST, .leader = "", .held = true}};
    for (unsigned i = 0; i < 2; i++) {
        struct scene s;
        init(&s, ELECTION_PRIORITY, 5);
        s.f.settings.long_poll = true;
        elect(&s, 5);
        assert_int_equal(until_question(&s), FAILOVER_RENEW);
        reply(&s, replies[i]);
        assert_int_equal(s.ends, 1);
        assert_false(step(&s, s.now));
        failover_on_start_returned(&s.f, 0, s.now);
        failover_on_stop_returned(&s.f, s.now);
        assert_int_equal(until_question(&s), i == 0 ? FAILOVER_HAND_OVER : FAILOVER_RESIGN);
    }
}

static void finish_work(struct scene *s)
{
    failover_on_start_returned(&s->f, 0, s->now);
    failover_on_stop_returned(&s->f, s->now);
}

static void failed_resignation_is_repeated_for_at_most_a_term(void **state)
{
    for (unsigned recovers = 0; recovers < 2; recovers++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        s.f.settings.ttl_ms = 60000;
        s.f.settings.tick_ms = 10000;
        elect(&s, 11);
        failover_step_down(&s.f, s.now);
        finish_work(&s);
        assert_int_equal(until_question(&s), FAILOVER_RESIGN);
        struct mono end_at = mono_add_ms(s.now, recovers ? 4000 : 60000);
        while (mono_before(s.now, end_at)) {
            struct mono failed_at = s.now;
            answer(&s, FAILOVER_UNKNOWN, "", 0);
            assert_int_equal(until_question(&s), FAILOVER_RELEASE);
            assert_int_equal(s.question.token, 11);
            assert_int_equal(mono_sub(s.now, failed_at), LEASE_RETRY_MAX_MS * MS);
        }
        answer(&s, recovers ? FAILOVER_OK : FAILOVER_UNKNOWN, "", 0);
        if (!recovers) {
            assert_int_equal(until_question(&s), FAILOVER_RELEASE);
            answer(&s, FAILOVER_UNKNOWN, "", 0);
        }
        assert_int_equal(until_question(&s), recovers ? FAILOVER_READ : FAILOVER_CAMPAIGN);
    }
}

static uint64_t abandon_campaign(struct scene *s)
{
    uint64_t id = s->question.campaign_id;
    assert_int_equal(s->question.op, FAILOVER_CAMPAIGN);
    assert_in_range(id, 1, HLC_LIMIT - 1);
    reply(s, (struct failover_response){.outcome = FAILOVER_UNKNOWN, .leader = "", .may_be_open = true});
    assert_int_equal(until_question(s), FAILOVER_RELEASE);
    assert_int_equal(s->question.campaign_id, id);
    return id;
}

static void lease_of_an_abandoned_campaign_is_resigned_only_under_a_unique_name(void **state)
{
    for (unsigned unique = 0; unique < 2; unique++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        s.f.settings.long_poll = true;
        s.f.has_unique_name = unique;
        (void)until_question(&s);
        uint64_t id = abandon_campaign(&s);
        assert_int_equal(s.question.token, TOKEN_NO_LEASE);
        answer(&s, FAILOVER_LOST, "", 0);
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        assert_int_not_equal(s.question.campaign_id, id);
        answer(&s, FAILOVER_LOST, "me", 5);
        assert_int_equal(until_question(&s), unique ? FAILOVER_RELEASE : FAILOVER_CAMPAIGN);
        assert_int_equal(s.question.token, unique ? 5 : 0);
    }
}

static void closing_node_makes_one_short_attempt_to_withdraw(void **state)
{
    for (unsigned unique = 0; unique < 2; unique++) {
        struct scene s;
        init(&s, ELECTION_RACE, 1);
        s.f.settings.long_poll = true;
        s.f.has_unique_name = unique;
        (void)until_question(&s);
        failover_close(&s.f, s.now);
        assert_true(failover_should_cancel(&s.f));
        (void)abandon_campaign(&s);
        assert_false(failover_should_cancel(&s.f));
        assert_int_equal(s.question.token, unique ? 0 : TOKEN_NO_LEASE);
        assert_int_equal(mono_sub(s.question.deadline, s.now), AGENT_WITHDRAW_TIMEOUT_MS * MS);
        answer(&s, FAILOVER_UNKNOWN, "", 0);
        assert_false(step(&s, s.now));
        assert_int_equal(failover_state(&s.f), ELECTION_OVER);
    }
}

static void leader_resigns_when_its_agent_exits_unless_the_work_is_finite(void **state)
{
    for (unsigned i = 0; i < 3; i++) {
        struct scene s;
        init(&s, i == 0 ? ELECTION_PRIORITY : ELECTION_RACE, 5);
        s.f.settings.long_poll = true;
        s.f.settings.min_tenure_ms = s.f.settings.fail_back_delay_ms = 60000;
        s.f.is_finite_work = i == 2;
        elect(&s, 5);
        for (unsigned renewal = 0; renewal < 2; renewal++) {
            assert_int_equal(until_question(&s), FAILOVER_RENEW);
            assert_int_equal(s.question.priority, i == 0 ? 5 : 0);
            reply(&s, (struct failover_response){.leader = "me", .successor = SUCCESSOR_EXITING});
            assert_int_equal(s.ends, !s.f.is_finite_work);
        }
        if (!s.f.is_finite_work) {
            finish_work(&s);
            assert_int_equal(until_question(&s), FAILOVER_RESIGN);
        }
    }
}

static void withdrawal_that_closing_cancels_is_sent_again(void **state)
{
    struct scene s;
    init(&s, ELECTION_RACE, 1);
    s.f.settings.long_poll = true;
    (void)until_question(&s);
    uint64_t id = abandon_campaign(&s);
    failover_close(&s.f, s.now);
    assert_true(failover_should_cancel(&s.f));
    answer(&s, FAILOVER_UNKNOWN, "", 0);
    assert_true(step(&s, s.now));
    assert_int_equal(s.question.op, FAILOVER_RELEASE);
    assert_int_equal(s.question.campaign_id, id);
}

static void requests_back_off_while_the_agent_is_overloaded(void **state)
{
    static const int64_t min_pauses_ms[] = {500, 750, 750, 750};
    struct scene s;
    begin(&s, ELECTION_RACE, 1);
    until_question(&s);
    for (unsigned overload = 0; overload < 2; overload++) {
        for (size_t i = 0; i < 4; i++) {
            struct mono rejected = s.now;
            reply(&s, (struct failover_response){FAILOVER_UNKNOWN, "", .is_overloaded = true});
            assert_int_equal(s.f.overloads, i + 1);
            until_question(&s);
            assert_in_range(mono_sub(s.now, rejected), min_pauses_ms[i] * MS, (1500 + 600) * MS);
        }
        struct mono failed = s.now;
        answer(&s, FAILOVER_UNKNOWN, "", 0);
        until_question(&s);
        assert_in_range(mono_sub(s.now, failed), 0, 600 * MS);
    }
}

static void fail_back_delay_starts_again_for_a_second_challenger(void **state)
{
    struct scene s;
    init(&s, ELECTION_PRIORITY, 5);
    s.f.settings.long_poll = true;
    s.f.settings.fail_back_delay_ms = 4000;
    elect(&s, 11);
    for (unsigned challenger = 0; challenger < 2; challenger++) {
        assert_int_equal(until_question(&s), FAILOVER_RENEW);
        for (struct mono due = mono_add_ms(s.now, 4000); mono_before(s.now, due); until_question(&s)) {
            reply(&s, (struct failover_response){.leader = "me", .successor = "best"});
            assert_int_equal(s.ends, 0);
        }
        reply(&s, (struct failover_response){.leader = "me", .successor = challenger == 0 ? "" : "best"});
        assert_int_equal(s.ends, challenger);
    }
}

/* Returns the time of the failure. */
static struct mono lead_and_fail(struct scene *s, int64_t after_ms)
{
    s->now = mono_add_ms(s->now, 1000);
    elect(s, s->f.past + 11);
    s->now = mono_add_ms(s->now, after_ms);
    s->f.renewed_at = s->now;
    failover_on_start_returned(&s->f, 1, s->now);
    failover_on_stop_returned(&s->f, s->now);
    assert_int_equal(until_question(s), FAILOVER_RESIGN);
    answer(s, FAILOVER_OK, "", 0);
    return s->now;
}

static void second_consecutive_failure_yields_for_10_to_100_terms(void **state)
{
    static const struct {
        int64_t first_ms, idle_ms, second_ms, yields_ms;
        bool has_own_backoff;
    } rows[] = {
        {0, 0, 0, 30000},       {0, 0, 0, 0, true},  {0, 59000, 0, 60000},
        {0, 900000, 0, 300000}, {0, 0, 2999, 30000}, {0, 0, 3000, 0},
        {5000, 0, 9999, 30000}, {5000, 0, 10000, 0}, {900000, 0, 299999, 300000},
        {900000, 0, 300000, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct scene s;
        init(&s, ELECTION_PRIORITY, 5);
        s.f.has_own_backoff = rows[i].has_own_backoff;
        assert_int_equal(failover_priority(&s.f, lead_and_fail(&s, rows[i].first_ms)), 5);
        s.now = mono_add_ms(s.now, rows[i].idle_ms);
        struct mono until = mono_add_ms(lead_and_fail(&s, rows[i].second_ms), rows[i].yields_ms);
        assert_true(rows[i].yields_ms == 0 ||
                    failover_priority(&s.f, mono_add_ms(until, -1)) == PRIORITY_MAX);
        assert_int_equal(failover_priority(&s.f, until), 5);
    }
}

static void error_after_the_context_has_ended_is_not_a_failure_of_the_work(void **state)
{
    static const struct {
        int64_t unrenewed_ms;
        bool is_failure;
    } rows[] = {{0, true}, {1499, true}, {1500, false}, {3000, false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct scene s;
        init(&s, ELECTION_PRIORITY, 5);
        (void)lead_and_fail(&s, 0);
        s.now = mono_add_ms(s.now, 1000);
        elect(&s, s.f.past + 11);
        s.now = mono_add_ms(s.now, rows[i].unrenewed_ms);
        failover_on_start_returned(&s.f, 1, s.now);
        assert_int_equal(failover_state(&s.f), ELECTION_STOPPING);
        assert_int_equal(s.stops, 2);
        assert_int_equal(failover_priority(&s.f, s.now), rows[i].is_failure ? PRIORITY_MAX : 5);
    }
}

static void vacancy_is_filled_within_two_ticks_if_the_preferred_follower_has_left(void **state)
{
    for (uint64_t seed = 0; seed < 50; seed++) {
        struct scene s;
        init(&s, ELECTION_PRIORITY, 5);
        rng_seed(&s.f.rng, seed);
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        answer(&s, FAILOVER_LOST, "leader", 5);
        failover_on_heartbeat(&s.f, "other", 4, 0, s.now, (struct wall){0});
        assert_int_equal(until_question(&s), FAILOVER_READ);
        answer(&s, FAILOVER_OK, "leader", 5);
        struct mono vacant_at = s.now;
        failover_poll_soon(&s.f, s.now);
        while (until_question(&s) == FAILOVER_READ) {
            answer(&s, FAILOVER_LOST, "", 0);
        }
        assert_in_range(mono_sub(s.now, vacant_at), 750 * MS, 800 * MS);
    }
}

static void new_process_is_advertised_late_only_with_a_fail_back_delay(void **state)
{
    static const struct {
        enum election_strategy strategy;
        int32_t setting_ms, option_ms, quiet_ms;
    } rows[] = {{ELECTION_PRIORITY, 0, 0, 0},
                {ELECTION_PRIORITY, 700, 0, 700},
                {ELECTION_PRIORITY, 8000, 0, 2500},
                {ELECTION_PRIORITY, 0, 8000, 2500},
                {ELECTION_RACE, 8000, 8000, 0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct scene s;
        begin(&s, rows[i].strategy, 1);
        s.f.settings.fail_back_delay_ms = rows[i].setting_ms;
        assert_int_equal(until_question(&s), FAILOVER_READ);
        answer(&s, FAILOVER_OK, "other", 5);
        assert_int_equal(failover_is_advertised(&s.f, s.now), rows[i].strategy == ELECTION_RACE);
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        reply(&s, (struct failover_response){FAILOVER_LOST, "other", 5,
                                             .options.fail_back_delay_ms = rows[i].option_ms});
        assert_false(failover_is_advertised(&s.f, mono_add_ms(s.now, rows[i].quiet_ms - 1)));
        assert_true(failover_is_advertised(&s.f, mono_add_ms(s.now, rows[i].quiet_ms)));
    }
}

static void deferral_to_a_preferred_follower_is_limited(void **state)
{
    static const struct {
        enum election_strategy strategy;
        int32_t other_priority, lock_delay_ms;
        enum failover_outcome read;
        int32_t defers_ms;
    } rows[] = {{ELECTION_PRIORITY, 4, 0, FAILOVER_LOST, 1150},
                {ELECTION_PRIORITY, 4, 0, FAILOVER_UNKNOWN, 1250},
                {ELECTION_PRIORITY, 4, 5000, FAILOVER_LOST, 6150},
                {ELECTION_PRIORITY, 5, 0, FAILOVER_LOST, 0},
                {ELECTION_RACE, 4, 0, FAILOVER_LOST, 0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct scene s;
        init(&s, rows[i].strategy, 5);
        assert_int_equal(until_question(&s), FAILOVER_CAMPAIGN);
        reply(&s, (struct failover_response){FAILOVER_LOST, "leader", 5,
                                             .options.lock_delay_ms = rows[i].lock_delay_ms});
        struct mono due = mono_add_ms(s.now, rows[i].defers_ms);
        do {
            failover_on_heartbeat(&s.f, "other", rows[i].other_priority, 0, s.now, (struct wall){0});
            if (until_question(&s) == FAILOVER_READ) {
                answer(&s, rows[i].read, "", 0);
            }
            assert_true(mono_sub(s.now, due) <= 700 * MS);
        } while (s.question.op != FAILOVER_CAMPAIGN);
        assert_false(mono_before(s.now, due));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_is_sound),
        cmocka_unit_test(an_agent_can_shorten_the_deadline_but_not_extend_it),
        cmocka_unit_test(lease_of_a_namesake_is_neither_used_nor_renewed),
        cmocka_unit_test(failed_resignation_is_repeated_for_at_most_a_term),
        cmocka_unit_test(lease_of_an_abandoned_campaign_is_resigned_only_under_a_unique_name),
        cmocka_unit_test(closing_node_makes_one_short_attempt_to_withdraw),
        cmocka_unit_test(leader_resigns_when_its_agent_exits_unless_the_work_is_finite),
        cmocka_unit_test(unique_name_adopts_a_grant_whose_response_was_lost),
        cmocka_unit_test(preempted_leader_resigns_if_its_heir_has_left),
        cmocka_unit_test(offered_lease_is_used_only_after_a_successful_claim),
        cmocka_unit_test(grant_after_a_long_poll_is_confirmed_before_work_starts),
        cmocka_unit_test(successor_or_rejected_renewal_releases_the_lease_after_the_work),
        cmocka_unit_test(validity_counts_from_before_the_question_was_sent),
        cmocka_unit_test(a_failed_renewal_is_retried_within_a_second_despite_a_long_tick),
        cmocka_unit_test(a_slow_renewal_counts_from_when_it_was_sent),
        cmocka_unit_test(an_election_that_comes_too_late_is_given_back),
        cmocka_unit_test(ticks_are_up_to_a_fifth_shorter_or_longer),
        cmocka_unit_test(without_a_renewal_for_max_drift_it_steps_down),
        cmocka_unit_test(a_lost_lease_ends_it_at_once_and_is_not_resigned),
        cmocka_unit_test(a_failing_on_start_resigns_and_stands_again_after_a_tick),
        cmocka_unit_test(a_late_on_stop_is_reported_and_keeps_the_lease),
        cmocka_unit_test(after_a_step_down_others_come_first),
        cmocka_unit_test(the_lease_is_kept_while_on_start_ends_but_not_for_ever),
        cmocka_unit_test(a_leader_hands_over_to_a_more_wanted_node_after_its_work_has_ended),
        cmocka_unit_test(a_leader_hands_over_to_whom_it_was_told_to_and_others_come_first_afterwards),
        cmocka_unit_test(a_leader_hands_over_with_the_requested_term_unless_its_own_is_longer),
        cmocka_unit_test(a_stopping_leader_renews_for_the_drain_timeout_or_one_term),
        cmocka_unit_test(a_handover_that_fails_becomes_a_resignation_of_that_very_token),
        cmocka_unit_test(fail_back_delay_and_min_tenure_are_waited_for),
        cmocka_unit_test(who_died_while_leading_is_not_alive_when_the_next_is_elected),
        cmocka_unit_test(a_free_election_is_left_to_a_better_node_for_a_while),
        cmocka_unit_test(a_better_leader_that_leaves_is_neither_waited_for_nor_given_the_lease_again),
        cmocka_unit_test(an_end_that_was_seen_before_the_renewal_is_the_end),
        cmocka_unit_test(a_tenure_of_a_former_life_is_left_to_lapse),
        cmocka_unit_test(a_tenure_that_was_given_up_is_no_news_while_the_store_still_has_it),
        cmocka_unit_test(who_stops_leading_says_at_once_that_it_does_not_stand),
        cmocka_unit_test(of_more_nodes_than_are_kept_the_most_wanted_are),
        cmocka_unit_test(nodes_that_fall_silent_leave),
        cmocka_unit_test(closing_waits_for_the_callbacks_and_resigns),
        cmocka_unit_test(closing_gives_an_election_back_that_comes_meanwhile),
        cmocka_unit_test(closing_does_not_wait_for_ever_and_then_does_not_resign),
        cmocka_unit_test(withdrawal_that_closing_cancels_is_sent_again),
        cmocka_unit_test(requests_back_off_while_the_agent_is_overloaded),
        cmocka_unit_test(fail_back_delay_starts_again_for_a_second_challenger),
        cmocka_unit_test(second_consecutive_failure_yields_for_10_to_100_terms),
        cmocka_unit_test(new_process_is_advertised_late_only_with_a_fail_back_delay),
        cmocka_unit_test(error_after_the_context_has_ended_is_not_a_failure_of_the_work),
        cmocka_unit_test(vacancy_is_filled_within_two_ticks_if_the_preferred_follower_has_left),
        cmocka_unit_test(deferral_to_a_preferred_follower_is_limited),
    };
    int failed = cmocka_run_group_tests_name("a new node", tests, NULL, NULL);
    for (history = histories; history < histories + n_histories; history++) {
        failed += cmocka_run_group_tests_name(history->name, tests, NULL, NULL);
    }
    return failed != 0;
}
