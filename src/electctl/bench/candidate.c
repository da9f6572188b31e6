/*
 * A simulated candidate. It campaigns by polling or long polling and renews every third of its term. Faults
 * are injected while it leads.
 *
 *     STANDING ──elected──► LEADING ──lease lost or released──► STANDING
 *         ▲                    └── crash, pause ──► AWAY
 *         └───────── later ─────────────────────────┘
 */
#include <stdio.h>

#include "base/mem.h"
#include "core/names.h"
#include "electctl/bench/simulate.h"

#define WAIT_MS                INT64_C(10000)
#define PATIENCE_MS            INT64_C(5000)
#define VIOLATIONS_SHOWN_BYTES 4000

static struct mono now_of(const struct candidate *candidate)
{
    return clock_mono(loop_clock(candidate->simulation->loop));
}

static void plan(struct candidate *candidate, struct mono at)
{
    loop_timer_start(candidate->simulation->loop, &candidate->timer, at);
}

static void plan_after(struct candidate *candidate, int64_t ms)
{
    plan(candidate, mono_add_ms(now_of(candidate), ms));
}

/* --- beliefs --- */

static void note_violations(struct simulation *simulation, const struct election *election, struct buf *wrong)
{
    struct str rest = buf_str(wrong);
    for (struct str line; rest.n > 0 && str_split(&rest, '\n', &line);) {
        simulation->violations++;
        if (simulation->wrong.n < VIOLATIONS_SHOWN_BYTES) {
            buf_format(&simulation->wrong, "%s: %.*s\n", election->name, STR_ARG(line));
        }
    }
    buf_fini(wrong);
}

static void lead(struct candidate *candidate, const struct election_lease *tenure)
{
    struct simulation *simulation = candidate->simulation;
    struct election *election = candidate->election;
    struct buf wrong = BUF_EMPTY;
    int64_t gap_us;
    safety_check_leads(&election->judge, candidate->name, tenure->token, candidate->known, tenure->expires,
                       now_of(candidate), &gap_us, &wrong);
    if (gap_us >= 0) {
        histogram_add(&simulation->gaps, gap_us);
    }
    note_violations(simulation, election, &wrong);
    candidate->state = CANDIDATE_LEADING;
    candidate->token = tenure->token;
    candidate->until = tenure->expires;
    election->leader = candidate;
}

static void stop_leading(struct candidate *candidate, bool gives_up)
{
    struct election *election = candidate->election;
    if (gives_up) {
        safety_check_gives_up(&election->judge, candidate->token, now_of(candidate));
        candidate->past = candidate->token > candidate->past ? candidate->token : candidate->past;
    }
    election->leader = election->leader == candidate ? NULL : election->leader;
    candidate->state = CANDIDATE_STANDING;
    candidate->token = 0;
}

/* --- questions --- */

static void answered(struct agent_call *call);

static void ask(struct candidate *candidate, enum election_op op, struct str who, uint64_t token)
{
    struct simulation *simulation = candidate->simulation;
    bool waits = op == OP_CAMPAIGN && candidate->waits;
    candidate->request = (struct election_request){
        .op = op,
        .kind = str_of(simulation->kind),
        .election = str_of(candidate->election->name),
        .candidate = who,
        .from = op == OP_HANDOVER ? str_of(candidate->name) : STR(""),
        .token = token,
        .past = candidate->past,
        .term_ms = simulation->term_ms,
        .priority = PRIORITY_DEFAULT,
        .deadline = mono_add_ms(now_of(candidate), PATIENCE_MS + (waits ? WAIT_MS : 0)),
    };
    candidate->call = (struct agent_call){.request = &candidate->request,
                                          .fields.wait_ms = waits ? WAIT_MS : 0,
                                          .done = answered,
                                          .user = candidate};
    candidate->known = safety_check_asks(&candidate->election->judge);
    candidate->asking = true;
    simulation->asked++;
    agent_client_send(candidate->remote, &candidate->call);
}

static void campaign(struct candidate *candidate)
{
    ask(candidate, OP_CAMPAIGN, str_of(candidate->name), 0);
}

static void extend(struct candidate *candidate)
{
    ask(candidate, OP_RENEW, str_of(candidate->name), candidate->token);
}

static void take_campaign(struct candidate *candidate, const struct election_request *request)
{
    if (request->err != EA_OK || !request->elected) {
        plan_after(candidate, candidate->simulation->interval_ms);
    } else if (candidate->waits) { /* what it was granted counts from the answer, which may be late */
        candidate->token = request->lease.token;
        candidate->state = CANDIDATE_LEADING;
        candidate->until = (struct mono){0};
        extend(candidate);
    } else {
        lead(candidate, &request->lease);
        plan_after(candidate, candidate->simulation->term_ms / 3);
    }
}

static void take_extension(struct candidate *candidate, const struct election_request *request)
{
    if (request->err == EA_OK) {
        lead(candidate, &request->lease);
        plan_after(candidate, candidate->simulation->term_ms / 3);
    } else if (request->err == EA_HELD || request->err == EA_NOT_FOUND) {
        stop_leading(candidate, true); /* it is told so, and believes it */
        plan_after(candidate, 0);
    } else { /* perhaps it is extended: it asks again while it may still lead */
        plan_after(candidate, candidate->simulation->interval_ms);
    }
}

static void answered(struct agent_call *call)
{
    struct candidate *candidate = call->user;
    const struct election_request *request = call->request;
    bool decided = request->err == EA_OK || request->err == EA_HELD || request->err == EA_NOT_FOUND;
    candidate->asking = false;
    candidate->simulation->unanswered += !decided;
    if (candidate->simulation->closing) {
        return;
    }
    if (request->op == OP_CAMPAIGN) {
        take_campaign(candidate, request);
    } else if (request->op == OP_RENEW) {
        take_extension(candidate, request);
    } else { /* Given up, whatever is answered. Without an answer it does not stand before its old validity is over. */
        plan(candidate, decided ? now_of(candidate) : mono_max(candidate->until, now_of(candidate)));
    }
}

/* --- what happens to a leader --- */

static void go_away(struct candidate *candidate, int64_t most_ms)
{
    candidate->state = CANDIDATE_AWAY;
    plan_after(candidate, rng_range(loop_rng(candidate->simulation->loop), most_ms / 10, most_ms));
}

static void name(struct candidate *candidate)
{
    (void)snprintf(candidate->name, sizeof candidate->name, "candidate-%u.%u", candidate->number,
                   candidate->life++);
}

/* Somebody else who stands for the same; NULL: nobody does. */
static const struct candidate *heir_of(const struct candidate *candidate)
{
    const struct simulation *simulation = candidate->simulation;
    uint64_t first = rng_below(loop_rng(simulation->loop), simulation->n_candidates);
    for (uint32_t i = 0; i < simulation->n_candidates; i++) {
        const struct candidate *other = &simulation->candidates[(first + i) % simulation->n_candidates];
        if (other != candidate && other->election == candidate->election &&
            other->state == CANDIDATE_STANDING) {
            return other;
        }
    }
    return NULL;
}

static void give_up(struct candidate *candidate, const struct candidate *heir)
{
    uint64_t token = candidate->token;
    stop_leading(candidate, true);
    ask(candidate, heir != NULL ? OP_HANDOVER : OP_RESIGN,
        str_of(heir != NULL ? heir->name : candidate->name), token);
}

static void suffer(struct candidate *candidate, enum fault fault)
{
    struct simulation *simulation = candidate->simulation;
    const struct candidate *heir = fault == FAULT_HANDOVER ? heir_of(candidate) : NULL;
    simulation->injected[fault == FAULT_HANDOVER && heir == NULL ? FAULT_RESIGN : fault]++;
    switch (fault) {
    case FAULT_CRASH:
        stop_leading(candidate, true);
        candidate->past = 0;
        name(candidate);
        go_away(candidate, simulation->term_ms);
        break;
    case FAULT_PAUSE: /* until its validity is over it may do what leaders do */
        stop_leading(candidate, false);
        go_away(candidate, 3 * (int64_t)simulation->term_ms);
        break;
    case FAULT_CUT:
        extend(candidate);
        agent_call_cancel(&candidate->call);
        candidate->asking = false;
        plan_after(candidate, simulation->interval_ms);
        break;
    default:
        give_up(candidate, heir);
    }
}

/* --- steps --- */

static void step(struct loop *loop, struct loop_timer *timer)
{
    struct candidate *candidate = CONTAINER_OF(timer, struct candidate, timer);
    const struct simulation *simulation = candidate->simulation;
    bool leads = candidate->state == CANDIDATE_LEADING;
    if (leads && !mono_before(now_of(candidate), candidate->until)) {
        stop_leading(candidate, false);
        leads = false;
    }
    if (simulation->closing) {
        return;
    }
    if (!leads) {
        candidate->state = CANDIDATE_STANDING;
        campaign(candidate);
    } else if (rng_below(loop_rng(loop), 100) < simulation->faults) {
        suffer(candidate, (enum fault)rng_below(loop_rng(loop), FAULT_COUNT));
    } else {
        extend(candidate);
    }
}

void candidate_start(struct candidate *candidate)
{
    candidate->timer.fire = step;
    name(candidate);
    plan_after(candidate,
               rng_range(loop_rng(candidate->simulation->loop), 0, candidate->simulation->interval_ms));
}

void candidate_stop(struct candidate *candidate)
{
    loop_timer_stop(candidate->simulation->loop, &candidate->timer);
    if (candidate->asking) {
        agent_call_cancel(&candidate->call);
        candidate->asking = false;
    }
    if (candidate->state == CANDIDATE_LEADING) {
        give_up(candidate, NULL);
    }
}

bool candidate_is_over(const struct candidate *candidate)
{
    return !candidate->asking;
}
