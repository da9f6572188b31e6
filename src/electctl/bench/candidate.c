/*
 * A simulated candidate. It campaigns by polling or long polling, and renews every third of its term. Faults
 * are injected while it leads. After a simulated crash or pause, it stays down for a random time and then
 * campaigns again.
 */
#include <stdio.h>

#include "base/mem.h"
#include "core/names.h"
#include "electctl/bench/simulate.h"

#define WAIT_MS                INT64_C(10000)
#define REQUEST_TIMEOUT_MS     INT64_C(5000)
#define VIOLATIONS_SHOWN_BYTES 4000

static struct mono now_of(const struct simulated_candidate *candidate)
{
    return clock_mono(loop_clock(candidate->simulation->loop));
}

static void schedule(struct simulated_candidate *candidate, struct mono at)
{
    loop_timer_start(candidate->simulation->loop, &candidate->timer, at);
}

static void schedule_after(struct simulated_candidate *candidate, int64_t ms)
{
    schedule(candidate, mono_add_ms(now_of(candidate), ms));
}

/* --- reporting leases to the safety checker --- */

static void record_violations(struct simulation *simulation, const struct simulated_election *election,
                              struct buf *report)
{
    struct str rest = buf_str(report);
    for (struct str line; rest.n > 0 && str_split(&rest, '\n', &line);) {
        simulation->violations++;
        if (simulation->report.n < VIOLATIONS_SHOWN_BYTES) {
            buf_format(&simulation->report, "%s: %.*s\n", election->name, STR_ARG(line));
        }
    }
    buf_fini(report);
}

static void lead(struct simulated_candidate *candidate, const struct election_lease *lease)
{
    struct simulation *simulation = candidate->simulation;
    struct simulated_election *election = candidate->election;
    struct buf report = BUF_EMPTY;
    int64_t gap_us;
    safety_check_grant(&election->checker, candidate->name, lease->token, candidate->highest_at_send,
                       lease->expires, now_of(candidate), &gap_us, &report);
    if (gap_us >= 0) {
        histogram_add(&simulation->gaps, gap_us);
    }
    record_violations(simulation, election, &report);
    candidate->state = CANDIDATE_LEADING;
    candidate->token = lease->token;
    candidate->until = lease->expires;
    election->leader = candidate;
}

static void stop_leading(struct simulated_candidate *candidate, bool releases)
{
    struct simulated_election *election = candidate->election;
    if (releases) {
        safety_check_release(&election->checker, candidate->token, now_of(candidate));
        if (candidate->token > candidate->past) {
            candidate->past = candidate->token;
        }
    }
    if (election->leader == candidate) {
        election->leader = NULL;
    }
    candidate->state = CANDIDATE_CAMPAIGNING;
    candidate->token = 0;
}

/* --- requests --- */

static void on_response(struct agent_call *call);

static void send_request(struct simulated_candidate *candidate, enum election_op op,
                         struct str candidate_name, uint64_t token)
{
    struct simulation *simulation = candidate->simulation;
    bool waits = op == OP_CAMPAIGN && candidate->uses_long_poll;
    candidate->request = (struct election_request){
        .op = op,
        .kind = str_of(simulation->kind),
        .election = str_of(candidate->election->name),
        .candidate = candidate_name,
        .from = op == OP_HANDOVER ? str_of(candidate->name) : STR(""),
        .token = token,
        .past = candidate->past,
        .term_ms = simulation->term_ms,
        .priority = PRIORITY_DEFAULT,
        .deadline = mono_add_ms(now_of(candidate), REQUEST_TIMEOUT_MS + (waits ? WAIT_MS : 0)),
    };
    candidate->call = (struct agent_call){.request = &candidate->request,
                                          .fields.wait_ms = waits ? WAIT_MS : 0,
                                          .done = on_response,
                                          .user = candidate};
    candidate->highest_at_send = safety_check_highest_token(&candidate->election->checker);
    candidate->has_request = true;
    simulation->n_requests++;
    agent_client_send(candidate->client, &candidate->call);
}

static void campaign(struct simulated_candidate *candidate)
{
    send_request(candidate, OP_CAMPAIGN, str_of(candidate->name), 0);
}

static void renew(struct simulated_candidate *candidate)
{
    send_request(candidate, OP_RENEW, str_of(candidate->name), candidate->token);
}

static void on_campaign_response(struct simulated_candidate *candidate,
                                 const struct election_request *request)
{
    if (request->err != EA_OK || !request->elected) {
        schedule_after(candidate, candidate->simulation->interval_ms);
    } else if (candidate->uses_long_poll) {
        /*
         * The lease deadline counts from when the campaign was sent. After a long poll, that deadline may
         * already have passed. Renew immediately to get a new deadline.
         */
        candidate->token = request->lease.token;
        candidate->state = CANDIDATE_LEADING;
        candidate->until = (struct mono){0};
        renew(candidate);
    } else {
        lead(candidate, &request->lease);
        schedule_after(candidate, candidate->simulation->term_ms / 3);
    }
}

static void on_renew_response(struct simulated_candidate *candidate, const struct election_request *request)
{
    if (request->err == EA_OK) {
        lead(candidate, &request->lease);
        schedule_after(candidate, candidate->simulation->term_ms / 3);
    } else if (request->err == EA_HELD || request->err == EA_NOT_FOUND) {
        stop_leading(candidate, true); /* the lease is lost */
        schedule_after(candidate, 0);
    } else { /* The outcome is unknown. Retry while the lease deadline has not passed. */
        schedule_after(candidate, candidate->simulation->interval_ms);
    }
}

static void on_response(struct agent_call *call)
{
    struct simulated_candidate *candidate = call->user;
    const struct election_request *request = call->request;
    bool decided = request->err == EA_OK || request->err == EA_HELD || request->err == EA_NOT_FOUND;
    candidate->has_request = false;
    candidate->simulation->n_failed += !decided;
    if (candidate->simulation->closing) {
        return;
    }
    if (request->op == OP_CAMPAIGN) {
        on_campaign_response(candidate, request);
    } else if (request->op == OP_RENEW) {
        on_renew_response(candidate, request);
    } else {
        /*
         * This is the response to a resignation or handover. If its outcome is known, campaign again now.
         * Otherwise wait until the deadline of the old lease.
         */
        schedule(candidate, decided ? now_of(candidate) : mono_max(candidate->until, now_of(candidate)));
    }
}

/* --- fault injection --- */

static void go_down(struct simulated_candidate *candidate, int64_t max_ms)
{
    candidate->state = CANDIDATE_DOWN;
    schedule_after(candidate, rng_range(loop_rng(candidate->simulation->loop), max_ms / 10, max_ms));
}

static void assign_name(struct simulated_candidate *candidate)
{
    (void)snprintf(candidate->name, sizeof candidate->name, "candidate-%u.%u", candidate->number,
                   candidate->incarnation++);
}

/* Returns a random other candidate that is campaigning in the same election, or NULL. */
static const struct simulated_candidate *pick_successor(const struct simulated_candidate *candidate)
{
    const struct simulation *simulation = candidate->simulation;
    uint64_t first = rng_below(loop_rng(simulation->loop), simulation->n_candidates);
    for (uint32_t i = 0; i < simulation->n_candidates; i++) {
        const struct simulated_candidate *other =
            &simulation->candidates[(first + i) % simulation->n_candidates];
        if (other != candidate && other->election == candidate->election &&
            other->state == CANDIDATE_CAMPAIGNING) {
            return other;
        }
    }
    return NULL;
}

static void release_lease(struct simulated_candidate *candidate, const struct simulated_candidate *successor)
{
    uint64_t token = candidate->token;
    stop_leading(candidate, true);
    send_request(candidate, successor != NULL ? OP_HANDOVER : OP_RESIGN,
                 str_of(successor != NULL ? successor->name : candidate->name), token);
}

static void inject_fault(struct simulated_candidate *candidate, enum fault fault)
{
    struct simulation *simulation = candidate->simulation;
    const struct simulated_candidate *successor = fault == FAULT_HANDOVER ? pick_successor(candidate) : NULL;
    simulation->injected[fault == FAULT_HANDOVER && successor == NULL ? FAULT_RESIGN : fault]++;
    switch (fault) {
    case FAULT_CRASH:
        stop_leading(candidate, true);
        candidate->past = 0;
        assign_name(candidate);
        go_down(candidate, simulation->term_ms);
        break;
    case FAULT_PAUSE: /* a paused leader may still act until its lease deadline */
        stop_leading(candidate, false);
        go_down(candidate, 3 * (int64_t)simulation->term_ms);
        break;
    case FAULT_CUT:
        renew(candidate);
        agent_call_cancel(&candidate->call);
        candidate->has_request = false;
        schedule_after(candidate, simulation->interval_ms);
        break;
    default:
        release_lease(candidate, successor);
    }
}

/* --- the candidate's timer --- */

static void step(struct loop *loop, struct loop_timer *timer)
{
    struct simulated_candidate *candidate = CONTAINER_OF(timer, struct simulated_candidate, timer);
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
        candidate->state = CANDIDATE_CAMPAIGNING;
        campaign(candidate);
    } else if (rng_below(loop_rng(loop), 100) < simulation->faults) {
        inject_fault(candidate, (enum fault)rng_below(loop_rng(loop), FAULT_COUNT));
    } else {
        renew(candidate);
    }
}

void candidate_start(struct simulated_candidate *candidate)
{
    candidate->timer.fire = step;
    assign_name(candidate);
    schedule_after(candidate,
                   rng_range(loop_rng(candidate->simulation->loop), 0, candidate->simulation->interval_ms));
}

void candidate_stop(struct simulated_candidate *candidate)
{
    loop_timer_stop(candidate->simulation->loop, &candidate->timer);
    if (candidate->has_request) {
        agent_call_cancel(&candidate->call);
        candidate->has_request = false;
    }
    if (candidate->state == CANDIDATE_LEADING) {
        release_lease(candidate, NULL);
    }
}

bool candidate_is_idle(const struct simulated_candidate *candidate)
{
    return !candidate->has_request;
}
