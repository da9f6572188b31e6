/* Chooses a node's next request to the store, and applies the response (failover.h). */
#include <assert.h>

#include "client/failover/internal.h"
#include "core/lease.h"

#define DEFER_TICKS   2            /* so long a free election is left to a better node that is alive */
#define POLL_FIRST_MS INT64_C(100) /* short, to learn quickly whether the agent works */
#define POLL_MAX_MS   INT64_C(20000)

/* --- questions --- */

bool failover_heartbeat(struct failover *f)
{
    bool due = f->heartbeat_due;
    f->heartbeat_due = false;
    return due;
}

static bool may_stand(struct failover *f, struct mono now)
{
    if (!failover_stands(f, now) || mono_before(now, f->reserved_until)) {
        return false;
    }
    if (f->leader[0] == '\0' && f->deferred < DEFER_TICKS && failover_better_node(f, now) != NULL) {
        f->deferred++;
        return false;
    }
    return true;
}

static enum failover_ask choose(struct failover *f, struct mono now)
{
    bool urgent = f->urgent;
    switch (sm_now(&f->state)) {
    case ELECTION_STANDING:
        return FAILOVER_CONFIRM;
    case ELECTION_GIVING:
        return f->handing_over && mono_before(now, f->heir_until) ? FAILOVER_HAND_OVER : FAILOVER_RESIGN;
    case ELECTION_LEADING:
        f->urgent = false;
        return urgent ? FAILOVER_EXTEND : FAILOVER_NOTHING;
    case ELECTION_STOPPING:
        f->urgent = false;
        return urgent && f->owned && mono_before(now, f->keep_until) ? FAILOVER_EXTEND : FAILOVER_NOTHING;
    case ELECTION_FOLLOWING:
        f->urgent = false;
        if (!urgent || f->closing) {
            return FAILOVER_NOTHING;
        }
        if (f->offer != 0 && f->callback == 0) {
            failover_move(f, ELECTION_STANDING);
            return FAILOVER_CLAIM;
        }
        if (!f->stranger_gone || !may_stand(f, now)) {
            return FAILOVER_READ;
        }
        failover_move(f, ELECTION_STANDING);
        return FAILOVER_CAMPAIGN;
    default:
        return FAILOVER_NOTHING;
    }
}

struct failover_question failover_next(struct failover *f, struct mono now)
{
    struct failover_question question = {.ask = FAILOVER_NOTHING};
    if (f->busy != FAILOVER_NOTHING) {
        return question;
    }
    question.ask = choose(f, now);
    if (question.ask == FAILOVER_NOTHING) {
        return question;
    }
    int64_t half_ms = f->settings.max_drift_ms / 2;
    f->busy = question.ask;
    f->asked = now;
    question.start = now;
    question.deadline = mono_add_ms(now, half_ms > f->settings.tick_ms ? half_ms : f->settings.tick_ms);
    question.token = f->token;
    question.past = f->past;
    question.heir = f->heir;
    question.exclusive = !(f->unique_name && f->unanswered);
    question.priority = failover_priority(f, now);
    if (question.ask == FAILOVER_CLAIM) {
        question.token = f->offer;
        question.version = f->offer_version;
        f->offer = 0;
    } else if (question.ask == FAILOVER_CAMPAIGN && f->settings.long_poll) {
        int64_t poll_ms = f->settings.ttl_ms / 3; /* a dead agent is noticed well within a term */
        f->wait_ms = !f->queued ? POLL_FIRST_MS : poll_ms < POLL_MAX_MS ? poll_ms : POLL_MAX_MS;
        question.wait_ms = f->wait_ms;
        question.waited_ms = failover_waited_ms(f, now);
        question.deadline = mono_add_ms(question.deadline, question.wait_ms);
    }
    return question;
}

/* --- answers --- */

/* When the lease began that was granted: the question counts, or what would end as soon as the answer says. */
static struct mono proven_from(const struct failover *f, const struct failover_answer *answer)
{
    int64_t whole_us = mono_sub(lease_valid_until(f->asked, f->settings.ttl_ms), f->asked);
    return answer->until.us != 0 ? mono_min(f->asked, mono_add_us(answer->until, -whole_us)) : f->asked;
}

/* A tenure that we have given up is no news, while the store has not heard of its end. */
static void learn_leader(struct failover *f, const struct failover_answer *answer, struct mono now)
{
    bool given_up = failover_is_self(f, answer->leader) && answer->token != 0 && answer->token <= f->past;
    f->namesake = failover_is_self(f, answer->leader);
    if (f->namesake && !given_up) {
        failover_forget_leader(f); /* reporting the name would tell the program that this node leads */
    } else if (!given_up) {
        failover_know_leader(f, answer->leader, answer->token, now);
    }
}

/* Leads under f->token, or releases that lease if it is unconfirmed or came too late. */
static void accept_grant(struct failover *f, const struct failover_answer *answer, struct mono now,
                         struct wall wall)
{
    f->renewed = proven_from(f, answer);
    bool valid = mono_before(now, lease_valid_until(f->renewed, f->settings.ttl_ms));
    if (answer->outcome == FAILOVER_OK && !f->closing && valid) {
        failover_begin_leading(f, f->token, now, wall);
        return;
    }
    f->past = f->token > f->past ? f->token : f->past;
    f->handing_over = false;
    failover_move(f, ELECTION_GIVING);
}

static void answer_campaign(struct failover *f, const struct failover_answer *answer, struct mono now,
                            struct wall wall)
{
    f->unanswered = answer->outcome == FAILOVER_UNKNOWN;
    f->queued = answer->outcome == FAILOVER_LOST;
    if (answer->outcome == FAILOVER_UNKNOWN) {
        failover_move(f, ELECTION_FOLLOWING);
        return;
    }
    f->campaigned = true;
    if (answer->outcome == FAILOVER_LOST || (answer->adopted && !f->unique_name)) { /* F4 */
        failover_move(f, ELECTION_FOLLOWING);
        f->deferred = 0;
        learn_leader(f, answer, now);
        if (f->settings.long_poll) {
            /* Stay in the agent's queue, unless it responded early, as a standby agent does. */
            f->urgent = f->urgent || mono_sub(now, f->asked) >= f->wait_ms * 1000 / 2;
        } else if (f->namesake) {
            f->stranger_gone = false; /* further campaigns would keep renewing that lease */
        }
        return;
    }
    f->token = answer->token;
    if (!f->settings.long_poll || mono_sub(now, f->asked) <= f->settings.tick_ms * 1000) {
        accept_grant(f, answer, now, wall);
    } /* otherwise choose() confirms it */
}

static void answer_extend(struct failover *f, const struct failover_answer *answer, struct mono now,
                          struct wall wall)
{
    unsigned state = sm_now(&f->state);
    if (state != ELECTION_LEADING && state != ELECTION_STOPPING) {
        return; /* being given away already */
    }
    if (answer->outcome == FAILOVER_LOST) {
        failover_lose(f, now,
                      answer->held ? "held by another node, or handover in progress"
                                   : "lease not found in the store");
        /* An agent also rejects renewals during a handover. Resigning once the work has stopped completes it. */
        f->releases = answer->held && f->settings.long_poll;
        return;
    }
    struct mono from = proven_from(f, answer);
    struct mono until = lease_valid_until(from, f->settings.ttl_ms);
    if (answer->outcome == FAILOVER_OK && mono_before(f->renewed, from)) {
        f->renewed = from;
        f->renewed_wall = wall;
        if (state == ELECTION_LEADING && mono_before(now, until)) {
            f->settings.hooks.lead(f->settings.hooks.arg, until, f->token); /* F1 */
        }
    }
    if (answer->outcome == FAILOVER_OK && str_of(answer->successor).n > 0) {
        f->challenged_at = f->challenged_at.us != 0 ? f->challenged_at : now;
        if (failover_has_elapsed(f->challenged_at, now, f->settings.fail_back_delay_ms, 0)) {
            failover_preempt(f, answer->successor, now);
        }
    } else {
        f->challenged_at = (struct mono){0};
    }
}

static void answer_giving(struct failover *f, enum failover_ask ask, const struct failover_answer *answer,
                          struct mono now)
{
    if (ask == FAILOVER_HAND_OVER) {
        f->handing_over = false;
        if (answer->outcome != FAILOVER_OK) {
            return; /* resigned instead: of this very token, which ends nothing else */
        }
        failover_note(f, ELECTION_ACT_HANDED_OVER, f->heir, answer->token, "");
        failover_know_leader(f, f->heir, answer->token, now);
        failover_pause_for_ms(f, now, f->settings.tick_ms);
    } else {
        failover_note(f, ELECTION_ACT_RESIGNED, f->settings.node_id, f->token,
                      answer->outcome == FAILOVER_OK ? "" : "not confirmed; the lease will expire");
    }
    f->token = 0;
    failover_move(f, f->closing ? ELECTION_OVER : ELECTION_FOLLOWING);
}

/*
 * A tenure that has this node's name before the node has stood for election is that of a former life, of which a
 * resignation may still be under way, or of another program by the same name: the store would give it to us, and it is
 * not ours. It is left to lapse.
 */
static void answer_read(struct failover *f, const struct failover_answer *answer, struct mono now)
{
    if (answer->outcome == FAILOVER_UNKNOWN || sm_now(&f->state) != ELECTION_FOLLOWING) {
        return;
    }
    if (!f->stranger_gone && failover_is_self(f, answer->leader)) {
        f->namesake = true;
        f->past = answer->token > f->past ? answer->token : f->past;
        return;
    }
    f->urgent = f->urgent || !f->stranger_gone;
    f->stranger_gone = true;
    learn_leader(f, answer, now);
}

void failover_answer(struct failover *f, const struct failover_answer *answer, struct mono now,
                     struct wall wall)
{
    enum failover_ask ask = f->busy;
    assert(ask != FAILOVER_NOTHING);
    f->busy = FAILOVER_NOTHING;
    if ((ask == FAILOVER_CAMPAIGN && answer->outcome != FAILOVER_UNKNOWN) ||
        election_options_are_set(&answer->options)) {
        f->options = answer->options;
    }
    switch (ask) {
    case FAILOVER_CAMPAIGN:
    case FAILOVER_CLAIM:
        answer_campaign(f, answer, now, wall);
        break;
    case FAILOVER_CONFIRM:
        accept_grant(f, answer, now, wall);
        break;
    case FAILOVER_EXTEND:
        answer_extend(f, answer, now, wall);
        break;
    case FAILOVER_RESIGN:
    case FAILOVER_HAND_OVER:
        answer_giving(f, ask, answer, now);
        break;
    default:
        answer_read(f, answer, now);
    }
}
