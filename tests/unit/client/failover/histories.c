#include "histories.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/placeholders.h"

#define PATIENCE_MS 20000

static enum failover_op next_op(struct failover *f, struct mono *now)
{
    struct mono limit = mono_add_ms(*now, PATIENCE_MS);
    for (;;) {
        failover_tick(f, *now);
        enum failover_op op = failover_next_request(f, *now).op;
        if (op != FAILOVER_NONE) {
            return op;
        }
        *now = mono_max(*now, failover_next_wakeup(f));
        assert_true(mono_before(*now, limit));
    }
}

static void respond(struct failover *f, struct mono now, struct failover_response response)
{
    response.leader = response.leader != NULL ? response.leader : "";
    failover_on_response(f, &response, now, (struct wall){now.us});
}

static void exchange(struct failover *f, struct mono *now, enum failover_op op,
                     struct failover_response response)
{
    assert_int_equal(next_op(f, now), op);
    respond(f, *now, response);
}

static void lead(struct failover *f, struct mono *now)
{
    exchange(f, now, FAILOVER_CAMPAIGN, (struct failover_response){.leader = "me", .token = 2});
    assert_int_equal(failover_state(f), ELECTION_LEADING);
}

static void return_from_callbacks(struct failover *f, struct mono now)
{
    failover_on_start_returned(f, 0, now);
    failover_on_stop_returned(f, now);
}

static void lose_campaigns(struct failover *f, struct mono *now)
{
    struct failover_response lost = {.outcome = FAILOVER_LOST, .leader = "first", .token = 1};
    lost.options = (struct election_options){.fail_back_delay_ms = 60000, .min_tenure_ms = 60000};
    exchange(f, now, FAILOVER_CAMPAIGN, lost);
    exchange(f, now, FAILOVER_CAMPAIGN, (struct failover_response){FAILOVER_LOST, "second", 2});
    assert_string_equal(f->leader, "second");
}

static void abandon_campaign(struct failover *f, struct mono *now)
{
    exchange(f, now, FAILOVER_CAMPAIGN,
             (struct failover_response){.outcome = FAILOVER_UNKNOWN, .may_be_open = true});
    exchange(f, now, FAILOVER_RELEASE,
             (struct failover_response){.outcome = FAILOVER_UNKNOWN, .is_overloaded = true});
    exchange(f, now, FAILOVER_RELEASE, (struct failover_response){.outcome = FAILOVER_LOST});
}

static void lose_lease_during_handover(struct failover *f, struct mono *now)
{
    lead(f, now);
    failover_hand_over(f, "second", *now);
    exchange(f, now, FAILOVER_RENEW, (struct failover_response){.outcome = FAILOVER_LOST});
    return_from_callbacks(f, *now);
}

static void be_preempted(struct failover *f, struct mono *now)
{
    lead(f, now);
    exchange(f, now, FAILOVER_RENEW, (struct failover_response){.leader = "me", .successor = "second"});
    return_from_callbacks(f, *now);
    exchange(f, now, FAILOVER_HAND_OVER, (struct failover_response){.leader = "second", .token = 3});
}

static void repeat_resignation(struct failover *f, struct mono *now)
{
    lead(f, now);
    exchange(f, now, FAILOVER_RENEW, (struct failover_response){.outcome = FAILOVER_LOST, .held = true});
    return_from_callbacks(f, *now);
    exchange(f, now, FAILOVER_RESIGN, (struct failover_response){.outcome = FAILOVER_UNKNOWN});
    exchange(f, now, FAILOVER_RELEASE, (struct failover_response){.outcome = FAILOVER_OK});
}

static void claim_and_stop_late(struct failover *f, struct mono *now)
{
    failover_on_message(f, &(struct peer_message){.type = PEER_TAKE_OVER, .token = 1, .candidate = STR("me")},
                        *now);
    exchange(f, now, FAILOVER_CLAIM, (struct failover_response){.leader = "me", .token = 2});
    exchange(f, now, FAILOVER_RENEW,
             (struct failover_response){.leader = "me", .successor = SUCCESSOR_EXITING});
    failover_on_start_returned(f, 0, *now);
    *now = mono_add_ms(*now, FAILOVER_STOP_MS);
    failover_tick(f, *now);
    failover_on_stop_returned(f, *now);
    exchange(f, now, FAILOVER_RESIGN, (struct failover_response){.outcome = FAILOVER_OK});
}

const struct history histories[] = {
    {"after two lost campaigns", lose_campaigns},
    {"after an abandoned campaign", abandon_campaign},
    {"after a lease was lost during a handover", lose_lease_during_handover},
    {"after a preemption", be_preempted},
    {"after a repeated resignation", repeat_resignation},
    {"after a claim and a late on_stop", claim_and_stop_late},
};
const size_t n_histories = ARRAY_LENGTH(histories);

void history_replay(const struct history *history, struct failover *f, struct mono *now)
{
    struct failover_settings original = f->settings;
    f->settings.strategy = ELECTION_PRIORITY;
    f->settings.long_poll = true;
    history->play(f, now);
    f->settings = original;
    for (struct mono end = mono_add_ms(*now, PATIENCE_MS); mono_before(*now, end);) {
        assert_in_range(next_op(f, now), FAILOVER_READ, FAILOVER_CAMPAIGN);
        respond(f, *now, (struct failover_response){.outcome = FAILOVER_LOST});
    }
    *now = failover_next_wakeup(f);
}
