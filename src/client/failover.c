#include "client/failover.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "core/lease.h"
#include "core/names.h"

#define TICK_SPREAD_PERCENT 20
#define DEFER_TICKS         2            /* so long a free election is left to a better node that is alive */
#define HURRY_MS            INT64_C(20)  /* after a hint the nodes don't all come in the same moment */
#define POLL_FIRST_MS       INT64_C(100) /* short, to learn quickly whether the agent works */
#define POLL_MAX_MS         INT64_C(20000)
#define RESERVED_MS         INT64_C(2500) /* a pending handover is announced every second */

const struct sm_state failover_states[ELECTION_OVER + 1] = {
    [ELECTION_FOLLOWING] = {"following", SM_TO(ELECTION_STANDING) | SM_TO(ELECTION_OVER), false},
    [ELECTION_STANDING] = {"standing",
                           SM_TO(ELECTION_FOLLOWING) | SM_TO(ELECTION_LEADING) | SM_TO(ELECTION_GIVING) |
                               SM_TO(ELECTION_OVER),
                           false},
    [ELECTION_LEADING] = {"leading", SM_TO(ELECTION_STOPPING), false},
    [ELECTION_STOPPING] = {"stopping",
                           SM_TO(ELECTION_GIVING) | SM_TO(ELECTION_FOLLOWING) | SM_TO(ELECTION_OVER), false},
    [ELECTION_GIVING] = {"giving", SM_TO(ELECTION_FOLLOWING) | SM_TO(ELECTION_OVER), false},
    [ELECTION_OVER] = {"over", 0, true},
};

static void move(struct failover *f, enum election_state to)
{
    sm_move(&f->state, to);
}

static void note(struct failover *f, enum election_act act, const char *node, uint64_t token, const char *why)
{
    f->settings.hooks.note(f->settings.hooks.arg, act, node, token, why);
}

static void set_name(char to[ELECTION_NAME_BYTES], const char *from)
{
    (void)snprintf(to, ELECTION_NAME_BYTES, "%s", from);
}

static bool is_self(const struct failover *f, const char *name)
{
    return strcmp(name, f->settings.node_id) == 0;
}

static struct mono tick_after(struct failover *f, struct mono now)
{
    int64_t spread_us = f->settings.tick_ms * 1000 * TICK_SPREAD_PERCENT / 100;
    return mono_add_us(now, rng_range(&f->rng, f->settings.tick_ms * 1000 - spread_us,
                                      f->settings.tick_ms * 1000 + spread_us));
}

static void pause_for_ms(struct failover *f, struct mono now, int64_t ms)
{
    f->pause_until = mono_max(f->pause_until, mono_add_ms(now, ms));
}

/* --- who leads --- */

static struct failover_node *find_node(struct failover *f, const char *name)
{
    for (size_t i = 0; i < f->n_nodes; i++) {
        if (strcmp(f->nodes[i].name, name) == 0) {
            return &f->nodes[i];
        }
    }
    return NULL;
}

/* A leader that stopped leading without a successor counts as gone until it is heard of again. */
static void doubt(struct failover *f, const char *name, struct mono now)
{
    struct failover_node *node = find_node(f, name);
    set_name(f->doubted, name);
    f->doubted_at = now;
    if (node != NULL) {
        note(f, ELECTION_ACT_LEFT, name, 0, "leadership ended");
        *node = f->nodes[--f->n_nodes];
    }
}

static void know_leader(struct failover *f, const char *leader, uint64_t token, struct mono now)
{
    bool same = strcmp(f->leader, leader) == 0;
    char previous[ELECTION_NAME_BYTES];
    if (same && (token == 0 || token == f->leader_token || f->leader_token == 0)) {
        f->leader_token = token != 0 ? token : f->leader_token;
        return;
    }
    set_name(previous, f->leader);
    if (leader[0] == '\0') {
        note(f, ELECTION_ACT_LOST, previous, f->leader_token, "no leader");
    } else {
        note(f, ELECTION_ACT_ELECTED, leader, token, "");
    }
    if (previous[0] != '\0' && !is_self(f, previous) && (leader[0] == '\0' || is_self(f, leader))) {
        doubt(f, previous, now);
    }
    set_name(f->leader, leader);
    f->leader_token = token;
    f->settings.hooks.change(f->settings.hooks.arg, leader, previous, token);
}

/* Our own end is no news of somebody else's: it was noted where it began. */
static void forget_leader(struct failover *f)
{
    char previous[ELECTION_NAME_BYTES];
    if (f->leader[0] != '\0') {
        set_name(previous, f->leader);
        f->leader[0] = '\0';
        f->leader_token = 0;
        f->settings.hooks.change(f->settings.hooks.arg, "", previous, 0);
    }
}

/* --- the end of a leadership --- */

static void begin_stop_callback(struct failover *f, struct mono now)
{
    assert(f->callback != 0 && !f->starting && !f->stopping); /* F2 */
    f->stopping = true;
    f->stop_late_at = mono_add_ms(now, FAILOVER_STOP_MS);
    f->settings.hooks.stop(f->settings.hooks.arg, f->callback);
}

/* Callbacks are over, or had their time: what is still ours is given, and then the node follows. */
static void leave_stopping(struct failover *f, struct mono now)
{
    assert(!f->starting || f->closing); /* F3 */
    f->stop_late_at = MONO_NEVER;
    if ((f->owned || f->releases) && !f->starting) {
        move(f, ELECTION_GIVING);
        return;
    }
    f->token = 0;
    move(f, f->closing ? ELECTION_OVER : ELECTION_FOLLOWING);
    f->tick_at = mono_min(f->tick_at, tick_after(f, now));
}

static void stop_leading(struct failover *f, struct mono now, bool owned)
{
    f->settings.hooks.lead(f->settings.hooks.arg, (struct mono){0}, 0);
    f->settings.hooks.end(f->settings.hooks.arg, f->token);
    move(f, ELECTION_STOPPING);
    f->owned = owned;
    f->releases = false;
    f->keep_until = owned ? mono_add_ms(now, f->settings.ttl_ms) : now;
    f->past = f->token > f->past ? f->token : f->past;
    f->beat_due = true; /* it stands no more: others must not wait for it, nor hand over to it */
    forget_leader(f);
    if (!f->starting) {
        begin_stop_callback(f, now);
    }
}

static void lose(struct failover *f, struct mono now, const char *why)
{
    if (sm_now(&f->state) == ELECTION_LEADING) {
        note(f, ELECTION_ACT_LOST, f->settings.node_id, f->token, why);
        stop_leading(f, now, false);
    } else {
        f->owned = false;
    }
    pause_for_ms(f, now, f->settings.tick_ms);
}

static void step_down(struct failover *f, struct mono now, bool owned, const char *why)
{
    note(f, ELECTION_ACT_STEPPED_DOWN, f->settings.node_id, f->token, why);
    stop_leading(f, now, owned);
}

void failover_step_down(struct failover *f, struct mono now)
{
    if (sm_now(&f->state) == ELECTION_LEADING) {
        pause_for_ms(f, now, f->settings.ttl_ms);
        step_down(f, now, true, "step-down requested");
    }
}

void failover_hand_over(struct failover *f, const char *heir, struct mono now)
{
    if (sm_now(&f->state) == ELECTION_LEADING) {
        set_name(f->heir, heir);
        f->handing_over = true;
        f->heir_until = MONO_NEVER;
        failover_step_down(f, now);
    }
}

void failover_lapsed(struct failover *f, struct mono now)
{
    if (sm_now(&f->state) == ELECTION_LEADING) {
        pause_for_ms(f, now, f->settings.tick_ms);
        step_down(f, now, true, "renewal arrived after the lease deadline");
    }
}

void failover_close(struct failover *f, struct mono now)
{
    if (f->closing) {
        return;
    }
    f->closing = true;
    f->beat_due = true;
    f->give_up_at = mono_add_ms(now, f->settings.close_timeout_ms);
    if (sm_now(&f->state) == ELECTION_LEADING) {
        step_down(f, now, true, "closing");
    }
}

/* --- callbacks --- */

void failover_started(struct failover *f, int result, struct mono now)
{
    assert(f->starting);
    f->starting = false;
    if (result != 0) {
        char why[48];
        (void)snprintf(why, sizeof why, "on_start returned %d", result);
        note(f, ELECTION_ACT_START_FAILED, f->settings.node_id, f->callback, why);
        pause_for_ms(f, now, f->settings.tick_ms);
        if (sm_now(&f->state) == ELECTION_LEADING) {
            step_down(f, now, true, why);
            return;
        }
    }
    if (sm_now(&f->state) != ELECTION_LEADING) {
        begin_stop_callback(f, now);
    }
}

void failover_stopped(struct failover *f, struct mono now)
{
    assert(f->stopping);
    f->stopping = false;
    f->callback = 0;
    if (sm_now(&f->state) == ELECTION_STOPPING) {
        leave_stopping(f, now);
    }
}

static void begin_leading(struct failover *f, uint64_t token, struct mono now, struct wall wall)
{
    assert(f->callback == 0 && token != 0); /* F2 */
    move(f, ELECTION_LEADING);
    f->token = token;
    f->callback = token;
    f->starting = true;
    f->elected_at = now;
    f->renewed_wall = wall;
    f->deferred = 0;
    f->handing_over = false;
    f->namesake = false;
    f->stranger_gone = true;
    f->challenged_at = (struct mono){0};
    know_leader(f, f->settings.node_id, token, now);
    /* F1: before on_start can ask */
    f->settings.hooks.lead(f->settings.hooks.arg, lease_valid_until(f->renewed, f->settings.ttl_ms), token);
    f->settings.hooks.start(f->settings.hooks.arg, token);
}

/* --- nodes --- */

int64_t failover_live_us(const struct failover *f)
{
    int64_t ticks_us = 4 * f->settings.tick_ms * 1000;
    int64_t lease_us = f->settings.ttl_ms * 1000 * 3 / 4;
    return ticks_us < lease_us ? ticks_us : lease_us;
}

bool failover_stands(const struct failover *f, struct mono now)
{
    unsigned state = sm_now(&f->state);
    if (f->closing || state == ELECTION_STOPPING || state == ELECTION_GIVING || state == ELECTION_OVER) {
        return false;
    }
    return state == ELECTION_LEADING || (f->callback == 0 && !mono_before(now, f->pause_until));
}

int32_t failover_priority(const struct failover *f, struct mono now)
{
    bool demoted = sm_now(&f->state) != ELECTION_LEADING && mono_before(now, f->demoted_until);
    return demoted ? PRIORITY_MAX : f->settings.priority;
}

int32_t failover_waited_ms(const struct failover *f, struct mono now)
{
    int64_t ms = mono_sub(now, f->standing_since) / 1000;
    return ms < 0 ? 0 : ms < STRATEGY_MS_MAX ? (int32_t)ms : STRATEGY_MS_MAX;
}

/* Both this node's setting and the election's option must have elapsed. */
static bool has_elapsed(struct mono since, struct mono now, int64_t setting_ms, int64_t option_ms)
{
    return mono_sub(now, since) >= (setting_ms > option_ms ? setting_ms : option_ms) * 1000;
}

/* A place for a node that is seen for the first time, or NULL. A full table keeps the most wanted nodes, because the heir is chosen
 * among them. */
static struct failover_node *place_for(struct failover *f, int32_t priority)
{
    if (f->n_nodes < ELECTION_NODES_MAX) {
        return &f->nodes[f->n_nodes++];
    }
    struct failover_node *least = NULL;
    for (size_t i = 0; i < f->n_nodes; i++) {
        struct failover_node *node = &f->nodes[i];
        if (!is_self(f, node->name) && (least == NULL || node->priority > least->priority)) {
            least = node;
        }
    }
    return least != NULL && priority < least->priority ? least : NULL;
}

/* Stopping can take long, and a lease that is handed to a candidate who has left meanwhile blocks the election for a term. */
static void confirm_heir(struct failover *f, const char *name, struct mono now)
{
    if (f->handing_over && strcmp(name, f->heir) == 0) {
        f->heir_until = mono_max(f->heir_until, mono_add_ms(now, f->settings.tick_ms * 3 / 2));
    }
}

void failover_see(struct failover *f, const char *name, int32_t priority, int64_t age_us, struct mono now,
                  struct wall wall)
{
    struct mono seen = {now.us - (age_us > 0 ? age_us : 0)};
    struct failover_node *node = find_node(f, name);
    if (mono_sub(now, seen) > failover_live_us(f) ||
        (strcmp(name, f->doubted) == 0 && !mono_before(f->doubted_at, seen))) {
        return;
    }
    confirm_heir(f, name, now);
    if (node == NULL) {
        node = place_for(f, priority);
        if (node == NULL) {
            return;
        }
        *node = (struct failover_node){.since = now};
        set_name(node->name, name);
        note(f, ELECTION_ACT_JOINED, name, 0, "");
    }
    if (!mono_before(seen, node->seen)) {
        node->seen = seen;
        node->seen_wall.us = wall.us - mono_sub(now, seen);
        node->priority = priority;
    }
}

static void forget_silent(struct failover *f, struct mono now)
{
    for (size_t i = 0; i < f->n_nodes;) {
        if (mono_sub(now, f->nodes[i].seen) > failover_live_us(f)) {
            note(f, ELECTION_ACT_LEFT, f->nodes[i].name, 0, "heartbeat timed out");
            f->nodes[i] = f->nodes[--f->n_nodes];
        } else {
            i++;
        }
    }
}

/* The most wanted of those that are more wanted than this node, and have been alive long enough. */
static const struct failover_node *better_node(const struct failover *f, struct mono now)
{
    const struct failover_node *best = NULL;
    for (size_t i = 0; f->settings.strategy == ELECTION_PRIORITY && i < f->n_nodes; i++) {
        const struct failover_node *node = &f->nodes[i];
        bool ready =
            !is_self(f, node->name) && node->priority < failover_priority(f, now) &&
            has_elapsed(node->since, now, f->settings.fail_back_delay_ms, f->options.fail_back_delay_ms);
        if (ready && (best == NULL || node->priority < best->priority)) {
            best = node;
        }
    }
    return best;
}

static void preempt(struct failover *f, const char *heir, struct mono now)
{
    if (sm_now(&f->state) == ELECTION_LEADING && f->settings.strategy == ELECTION_PRIORITY &&
        !is_self(f, heir) &&
        has_elapsed(f->elected_at, now, f->settings.min_tenure_ms, f->options.min_tenure_ms)) {
        set_name(f->heir, heir);
        f->handing_over = true;
        f->heir_until = now;
        step_down(f, now, true, "a preferred node is available");
    }
    confirm_heir(f, heir, now);
}

static void look_for_better(struct failover *f, struct mono now)
{
    const struct failover_node *better = better_node(f, now);
    if (better != NULL) {
        preempt(f, better->name, now);
    }
}

void failover_hear(struct failover *f, const struct plea *plea, struct mono now)
{
    char name[ELECTION_NAME_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", STR_ARG(plea->candidate));
    if (is_self(f, name)) {
        if (plea->what == PLEA_TAKE && plea->token != f->token) {
            f->offer = plea->token;
            f->offer_version = plea->version;
            f->urgent = true;
        }
    } else if (plea->what == PLEA_DONE) {
        f->reserved_until = now;
    } else if (plea->what == PLEA_MOVE && plea->named) {
        f->reserved_until = mono_add_ms(now, RESERVED_MS);
        if (plea->token == f->token) {
            failover_hand_over(f, name, now);
        }
    } else if (plea->what == PLEA_MOVE && plea->token == f->token && plea->priority < f->settings.priority &&
               has_elapsed(mono_add_ms(now, -(int64_t)plea->alive_ms), now, f->settings.fail_back_delay_ms,
                           f->options.fail_back_delay_ms)) {
        preempt(f, name, now);
    }
}

/* --- time --- */

static void tick_stopping(struct failover *f, struct mono now)
{
    if (f->owned && f->starting && !mono_before(now, f->keep_until)) {
        f->owned = false; /* on_start goes on without it: tokens protect from here on */
    }
    if (f->stopping && !mono_before(now, f->stop_late_at)) {
        note(f, ELECTION_ACT_STOP_LATE, f->settings.node_id, f->callback,
             "on_stop has not returned within 1 s");
        f->abandoned = f->closing;
        leave_stopping(f, now);
    } else if (f->closing && f->starting && !mono_before(now, f->give_up_at)) {
        f->abandoned = true;
        leave_stopping(f, now);
    }
}

void failover_tick(struct failover *f, struct mono now)
{
    unsigned state = sm_now(&f->state);
    forget_silent(f, now);
    if (state == ELECTION_LEADING || state == ELECTION_STOPPING) {
        f->standing_since = now;
    }
    if (state == ELECTION_LEADING) {
        if (!mono_before(now, lease_valid_until(f->renewed, f->settings.ttl_ms))) {
            lose(f, now, "lease expired without a renewal");
        } else if (!mono_before(now, mono_add_ms(f->renewed, f->settings.max_drift_ms))) {
            pause_for_ms(f, now, f->settings.tick_ms);
            step_down(f, now, true, "no renewal has succeeded for max_drift");
            f->keep_until = now; /* what can't be renewed is not kept */
        } else {
            look_for_better(f, now);
        }
    }
    if (sm_now(&f->state) == ELECTION_STOPPING) {
        tick_stopping(f, now);
    }
    if (f->closing && f->busy == FAILOVER_NOTHING && sm_now(&f->state) == ELECTION_FOLLOWING) {
        f->abandoned = f->abandoned || f->starting || f->stopping;
        move(f, ELECTION_OVER);
    }
    if (!mono_before(now, f->tick_at)) {
        f->tick_at = tick_after(f, now);
        f->urgent = true;
        f->beat_due = true;
    }
}

void failover_hint(struct failover *f, struct mono now)
{
    if (sm_now(&f->state) == ELECTION_FOLLOWING) {
        /* At startup there is no herd to spread out. */
        struct mono soon = f->stranger_gone ? mono_add_us(now, rng_range(&f->rng, 0, HURRY_MS * 1000)) : now;
        f->tick_at = mono_min(f->tick_at, soon);
    }
}

void failover_observe(struct failover *f, const char *leader, uint64_t token, struct mono now)
{
    if (f->token == 0 && !f->closing && !is_self(f, leader) && token > f->leader_token && token > f->past) {
        know_leader(f, leader, token, now);
    }
}

struct mono failover_wake(const struct failover *f)
{
    struct mono at = f->tick_at;
    switch (sm_now(&f->state)) {
    case ELECTION_LEADING:
        at = mono_min(at, mono_add_ms(f->renewed, f->settings.max_drift_ms));
        break;
    case ELECTION_STOPPING:
        at = f->stopping ? mono_min(at, f->stop_late_at) : at;
        at = f->closing && f->starting ? mono_min(at, f->give_up_at) : at;
        break;
    case ELECTION_OVER:
        at = MONO_NEVER;
        break;
    default:
        break;
    }
    return at;
}

/* --- questions --- */

bool failover_beat(struct failover *f)
{
    bool due = f->beat_due;
    f->beat_due = false;
    return due;
}

static bool may_stand(struct failover *f, struct mono now)
{
    if (!failover_stands(f, now) || mono_before(now, f->reserved_until)) {
        return false;
    }
    if (f->leader[0] == '\0' && f->deferred < DEFER_TICKS && better_node(f, now) != NULL) {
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
            move(f, ELECTION_STANDING);
            return FAILOVER_CLAIM;
        }
        if (!f->stranger_gone || !may_stand(f, now)) {
            return FAILOVER_READ;
        }
        move(f, ELECTION_STANDING);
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
    bool given_up = is_self(f, answer->leader) && answer->token != 0 && answer->token <= f->past;
    f->namesake = is_self(f, answer->leader);
    if (f->namesake && !given_up) {
        forget_leader(f); /* reporting the name would tell the program that this node leads */
    } else if (!given_up) {
        know_leader(f, answer->leader, answer->token, now);
    }
}

/* Leads under f->token, or releases that lease if it is unconfirmed or came too late. */
static void accept_grant(struct failover *f, const struct failover_answer *answer, struct mono now,
                         struct wall wall)
{
    f->renewed = proven_from(f, answer);
    bool valid = mono_before(now, lease_valid_until(f->renewed, f->settings.ttl_ms));
    if (answer->outcome == FAILOVER_OK && !f->closing && valid) {
        begin_leading(f, f->token, now, wall);
        return;
    }
    f->past = f->token > f->past ? f->token : f->past;
    f->handing_over = false;
    move(f, ELECTION_GIVING);
}

static void answer_campaign(struct failover *f, const struct failover_answer *answer, struct mono now,
                            struct wall wall)
{
    f->unanswered = answer->outcome == FAILOVER_UNKNOWN;
    f->queued = answer->outcome == FAILOVER_LOST;
    if (answer->outcome == FAILOVER_UNKNOWN) {
        move(f, ELECTION_FOLLOWING);
        return;
    }
    f->campaigned = true;
    if (answer->outcome == FAILOVER_LOST || (answer->adopted && !f->unique_name)) { /* F4 */
        move(f, ELECTION_FOLLOWING);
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
        lose(f, now,
             answer->held ? "held by another node, or handover in progress" : "lease not found in the store");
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
        if (has_elapsed(f->challenged_at, now, f->settings.fail_back_delay_ms, 0)) {
            preempt(f, answer->successor, now);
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
        note(f, ELECTION_ACT_HANDED_OVER, f->heir, answer->token, "");
        know_leader(f, f->heir, answer->token, now);
        pause_for_ms(f, now, f->settings.tick_ms);
    } else {
        note(f, ELECTION_ACT_RESIGNED, f->settings.node_id, f->token,
             answer->outcome == FAILOVER_OK ? "" : "not confirmed; the lease will expire");
    }
    f->token = 0;
    move(f, f->closing ? ELECTION_OVER : ELECTION_FOLLOWING);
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
    if (!f->stranger_gone && is_self(f, answer->leader)) {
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
        strategy_is_set(&answer->options)) {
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

/* --- life --- */

void failover_init(struct failover *f, const struct failover_settings *settings, struct mono now)
{
    memset(f, 0, sizeof *f);
    f->settings = *settings;
    sm_init(&f->state, failover_states, ELECTION_OVER + 1, ELECTION_FOLLOWING);
    rng_seed(&f->rng, settings->seed);
    f->tick_at = now;
    f->pause_until = now;
    f->standing_since = now;
    f->stop_late_at = MONO_NEVER;
    f->give_up_at = MONO_NEVER;
}
