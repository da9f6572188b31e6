/*
 * An ordinary week: default settings, leaders that extend in time, and one fault after the other, each befalling a single
 * server (or agent) and over before the next begins. Hours of virtual time pass in a run. Two things must hold:
 *
 *   - A leader that extends in time keeps its leadership over any sequence of single-server faults (killed, restarted
 *     with or without data, hung, flushed, cut off, backed up, given a replica), as long as each server counts again before
 *     the next fault. It counts again when every agent says so and what runs has been put back there.
 *   - Nothing lost, nothing waited for. A server that comes back with its memory counts again within seconds; one without
 *     it, or after a blackout on whose leases the servers disagree, when the terms that ran then are over. What it lacks it has after the next extension at the latest.
 *
 * All other checks are on as well. And where all servers come back empty, what the agents know of goes on: its leaders lead, and
 * nobody else is elected.
 */
#include <assert.h>
#include <inttypes.h>

#include "base/mem.h"
#include "core/lease.h"
#include "qsim.h"

#define MILLION        INT64_C(1000000)
#define MINUTE_US      (60 * MILLION)
#define LOOK_US        (50 * US_PER_MS)
#define SECONDS_US     (10 * MILLION) /* "within seconds" */
#define TIMEOUT_MS     3000
#define HOUR_MS        3600000
#define PROBE          20 /* the first of the names that only stand to see whether somebody can be elected */
#define PROBES         10
#define PROBE_MS       1000
#define TOKEN_AHEAD_US (6 * MILLION)

/* FAULT(name, memory is lost, nothing at all may come of it) */
#define FAULTS(FAULT)               \
    FAULT(RESTART, false, false)    \
    FAULT(HANG, false, false)       \
    FAULT(CUT, false, false)        \
    FAULT(BACKUP, false, true)      \
    FAULT(AGENT, false, false)      \
    FAULT(BLACKOUT, false, false)   \
    FAULT(EMPTY, true, false)       \
    FAULT(LAST_SECOND, true, false) \
    FAULT(FLUSH, true, false)       \
    FAULT(OBLIVION, true, false)

enum fault {
#define FAULT(name, loses, harmless) name,
    FAULTS(FAULT)
#undef FAULT
        FAULT_COUNT
};

static const struct {
    const char *name;
    bool loses;
    bool harmless;
} faults[FAULT_COUNT] = {
#define FAULT(name, loses, harmless) {#name, loses, harmless},
    FAULTS(FAULT)
#undef FAULT
};

static int64_t us_of(int64_t ms)
{
    return ms * US_PER_MS;
}

/* --- Leaders --- */

static bool leads(const struct qsim *sim, const struct client *self)
{
    return sim->now < self->until;
}

static unsigned any_agent(struct qsim *sim)
{
    unsigned agent = (unsigned)rng_below(&sim->rng, sim->n_agents);
    return sim->agents[agent].quorum != NULL ? agent : (agent + 1) % sim->n_agents;
}

static void ask(struct qsim *sim, unsigned client, enum election_op op)
{
    struct client *self = &sim->clients[client];
    struct message *message = message_new(sim);
    message->question = (struct question){
        .id = ++sim->ids,
        .client = client,
        .op = op,
        .election = self->election,
        .candidate = self->name,
        .from = NOBODY,
        .agent = qsim_chance(sim, 90) && sim->agents[self->home].quorum != NULL ? self->home : any_agent(sim),
        .token = op == OP_CAMPAIGN ? 0 : self->token,
        .past = op == OP_CAMPAIGN ? self->past : 0,
        .term_ms = self->term_ms,
        .sent = sim->now,
    };
    self->home = message->question.agent;
    self->waiting = message->question.id;
    int64_t patience_ms = self->term_ms / 6 < TIMEOUT_MS ? self->term_ms / 6 : TIMEOUT_MS + 50;
    NOTE(sim, "%c asks #%" PRIu64 " a%u %s e%u t=%" PRIu64 " term=%d", name_letter(self->name), self->waiting,
         self->home, election_op_name(op), self->election, self->token, self->term_ms);
    qsim_after(sim, patience_ms * US_PER_MS,
               (struct event){.kind = EV_TIMEOUT, .who = client, .number = self->waiting});
    qsim_after(sim, qsim_delay(sim), (struct event){.kind = EV_QUESTION, .what = message});
}

static void think_at(struct qsim *sim, unsigned client, int64_t at)
{
    sim->clients[client].next_at = at;
    qsim_after(sim, at - sim->now, (struct event){.kind = EV_THINK, .who = client});
}

/* A majority was away for a good part of the time since its last extension: no single fault. Of a single server that is cut
 * off one agent may be back before the other, and elect somebody who then extends at the other in vain. */
static bool was_outage(const struct qsim *sim, const struct client *self)
{
    int64_t from = sim->week.outage_at > self->since ? sim->week.outage_at : self->since;
    int64_t over = sim->week.healed < sim->now ? sim->week.healed : sim->now;
    return sim->week.outage_at != 0 && over - from > us_of(self->term_ms) / 4;
}

static void check_leader_keeps(struct qsim *sim, struct client *self)
{
    if (self->token == 0 || leads(sim, self)) {
        return;
    }
    if (!was_outage(sim, self)) {
        trace_fail(sim->trace, "check_leader_keeps",
                   "%c extended in time, and leads e%u no more: %s of %u, fault %u", name_letter(self->name),
                   self->election, faults[sim->week.fault].name, sim->week.node, sim->week.faults);
    }
    self->token = 0;
}

void weeks_think(struct qsim *sim, unsigned client)
{
    static const int32_t terms_ms[] = {1000, 3000, 3000, 10000, 10000, 30000, 60000, 600000, HOUR_MS};
    struct client *self = &sim->clients[client];
    check_leader_keeps(sim, self);
    if (self->waiting != 0 || sim->now < self->next_at) {
        return;
    }
    if (!leads(sim, self)) {
        self->term_ms = terms_ms[rng_below(&sim->rng, ARRAY_LENGTH(terms_ms))];
        ask(sim, client, OP_CAMPAIGN);
    } else if (qsim_chance(sim, 10)) {
        self->past = self->token;
        self->until = sim->now;
        ask(sim, client, OP_RESIGN);
        self->token = 0;
    } else {
        ask(sim, client, OP_RENEW);
    }
}

/* Tokens follow the clock over any number of restarts: they are never far ahead of the latest one. */
static void check_token_follows_clock(struct qsim *sim, const struct client *self)
{
    int64_t latest_us = 0;
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        int64_t us = agent_now(sim, agent).wall.us;
        latest_us = us > latest_us ? us : latest_us;
    }
    int64_t ahead_us = (int64_t)self->token - latest_us;
    if (ahead_us > TOKEN_AHEAD_US) {
        trace_fail(sim->trace, "check_token_follows_clock", "the token of %c is %" PRId64 " ms ahead",
                   name_letter(self->name), ahead_us / US_PER_MS);
    }
}

void weeks_hear(struct qsim *sim, const struct question *question, const struct answer *answer)
{
    struct client *self = &sim->clients[question->client];
    if (self->waiting != question->id) {
        return;
    }
    self->waiting = 0;
    bool good = answer->err == EA_OK && (question->op == OP_RENEW || answer->elected);
    if (!good) { /* a leader tries again soon, a candidate now and then */
        int64_t ms =
            question->op == OP_RENEW ? rng_range(&sim->rng, 20, 200) : rng_range(&sim->rng, 100, 20000);
        think_at(sim, question->client, sim->now + ms * US_PER_MS);
        return;
    }
    int64_t worth_us = us_of(question->term_ms) - lease_drift_us(question->term_ms);
    int64_t until = question->sent + worth_us * MILLION / (MILLION + self->rate_ppm);
    if (until > self->until) {
        self->until = until;
        self->since = question->sent;
        self->extended_at = question->agent;
        self->boot = sim->agents[question->agent].boot;
    }
    self->token = answer->token;
    check_token_follows_clock(sim, self);
    check_belief(sim, self->election, self->name, self->token);
    qsim_after(sim, self->until - sim->now, (struct event){.kind = EV_THINK, .who = question->client});
    think_at(sim, question->client, question->sent + us_of(question->term_ms) / 3);
}

/* --- A candidate that stands to see whether somebody can be elected --- */

static void free_probe(struct qsim *sim)
{
    sim->week.probe->next = sim->free_asks;
    sim->free_asks = sim->week.probe;
    sim->week.probe = NULL;
}

static void probe(struct qsim *sim, int64_t patience_us)
{
    struct week *week = &sim->week;
    if (week->probing_since == 0) {
        return;
    }
    struct ask *ask = week->probe;
    if (ask != NULL && (ask->done || sim->agents[ask->agent].quorum == NULL ||
                        ask->incarnation != sim->agents[ask->agent].boot)) {
        week->probing_since = ask->done && ask->result.elected ? 0 : week->probing_since;
        free_probe(sim);
        return;
    }
    if (sim->now - week->probing_since > patience_us) {
        trace_fail(sim->trace, "check_somebody_elected", "nobody can be elected for %" PRId64 " ms: %s of %u",
                   (sim->now - week->probing_since) / US_PER_MS, faults[week->fault].name, week->node);
    }
    if (ask == NULL) {
        struct question question = {
            .client = QSIM_CLIENTS,
            .op = OP_CAMPAIGN,
            .election = (uint8_t)(sim->n_elections - 1),
            .candidate = (uint8_t)(PROBE + week->faults % PROBES),
            .from = NOBODY,
            .agent = any_agent(sim),
            .term_ms = PROBE_MS,
            .sent = sim->now,
        };
        week->probe = agent_submit(sim, &question, true);
        week->probe->incarnation = sim->agents[question.agent].boot;
    }
}

/* --- Faults --- */

/* The longest that is left of what somebody believes in. */
static int64_t longest_running(const struct qsim *sim)
{
    int64_t longest_us = 0;
    for (unsigned i = 0; i < sim->n_clients; i++) {
        int64_t left_us = sim->clients[i].until - sim->now;
        longest_us = left_us > longest_us ? left_us : longest_us;
    }
    return longest_us;
}

static void cut_off(struct qsim *sim, unsigned node)
{
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        if (sim->agents[agent].quorum != NULL) {
            network_cut(sim, agent, node, rng_range(&sim->rng, 0, TIMEOUT_MS) * US_PER_MS);
        }
    }
}

static void restart(struct qsim *sim, unsigned node, int64_t us, enum memory_fate fate)
{
    node_die(sim, node);
    qsim_after(sim, us, (struct event){.kind = EV_NODE_BOOT, .who = node, .number = fate});
}

/* Every leader has extended at an agent that has not been restarted since. */
static bool all_known(const struct qsim *sim)
{
    for (unsigned i = 0; i < sim->n_clients; i++) {
        const struct client *client = &sim->clients[i];
        if (leads(sim, client) && sim->agents[client->extended_at].boot != client->boot) {
            return false;
        }
    }
    return true;
}

static void begin_fault(struct qsim *sim)
{
    struct week *week = &sim->week;
    unsigned node = (unsigned)rng_below(&sim->rng, sim->n_nodes);
    struct node_model *self = &sim->nodes[node];
    unsigned kinds = sim->n_nodes == 1 ? EMPTY : FAULT_COUNT;
    enum fault fault = (enum fault)rng_below(&sim->rng, kinds);
    fault = sim->n_nodes == 1 && qsim_chance(sim, 10) ? OBLIVION : fault;
    int64_t most_ms = sim->n_nodes == 1 || fault == BLACKOUT || fault == OBLIVION ? 2000
                      : qsim_chance(sim, 50)                                      ? 500
                                                                                  : 20000;
    int64_t us = rng_range(&sim->rng, 1, most_ms) * US_PER_MS;
    fault = fault == AGENT && sim->n_agents == 1 ? HANG : fault;
    fault = fault == OBLIVION && !all_known(sim) ? HANG : fault;
    week->fault = fault;
    week->node = node;
    week->faults++;
    week->began = sim->now;
    week->ready_at = INT64_MAX;
    week->next_at = 0;
    sim->counters->single_faults++;
    NOTE(sim, "fault %u: %s of %u for %" PRId64 " ms", week->faults, faults[fault].name, node,
         us / US_PER_MS);
    switch (fault) {
    case RESTART:
    case EMPTY:
        restart(sim, node, us, fault == EMPTY ? MEMORY_EMPTY : MEMORY_KEPT);
        break;
    case LAST_SECOND:
        restart(sim, node, us, MEMORY_OLD);
        break;
    case HANG:
        self->stopped_until = sim->now + us;
        break;
    case CUT:
        cut_off(sim, node);
        us = TIMEOUT_MS * US_PER_MS;
        break;
    case FLUSH:
        node_flush(sim, node);
        us = 0;
        break;
    case BACKUP:
        node_back_up(sim, node);
        us = 0;
        break;
    case AGENT:
        week->node %= sim->n_agents;
        agent_crash(sim, week->node);
        qsim_after(sim, us, (struct event){.kind = EV_BOOT, .who = week->node});
        break;
    default:
        week->forgot = week->forgot || fault == OBLIVION;
        for (unsigned i = 0; i < sim->n_nodes; i++) {
            restart(sim, i, us, fault == OBLIVION ? MEMORY_EMPTY : MEMORY_KEPT);
        }
        break;
    }
    if (fault == BLACKOUT || fault == OBLIVION || (sim->n_nodes == 1 && fault != BACKUP && fault != AGENT)) {
        week->outage_at = sim->now;
    }
    week->healed = sim->now + us;
    week->probing_since = 0;
}

/* --- Whether all count again --- */

static bool all_ready(const struct qsim *sim)
{
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        for (unsigned node = 0; node < sim->n_nodes; node++) {
            if (sim->agents[agent].quorum == NULL || !node_admitted(sim, node) ||
                quorum_node_state(sim->agents[agent].quorum, node) != QUORUM_NODE_READY) {
                return false;
            }
        }
    }
    return true;
}

/* The first server that lacks a tenure in which somebody believes; n_nodes if there is none. */
static unsigned lacking(struct qsim *sim, const struct client **whose)
{
    for (unsigned i = 0; i < sim->n_clients; i++) {
        for (unsigned node = 0; node < sim->n_nodes && leads(sim, &sim->clients[i]); node++) {
            const struct tenure_key *t = node_tenure(sim, node, sim->clients[i].election);
            if (t == NULL || t->claim.token != sim->clients[i].token) {
                *whose = &sim->clients[i];
                return node;
            }
        }
    }
    return sim->n_nodes;
}

/* When every leader has extended once more. */
static int64_t all_extended_at(const struct qsim *sim)
{
    int64_t latest = 0;
    for (unsigned i = 0; i < sim->n_clients; i++) {
        const struct client *client = &sim->clients[i];
        int64_t at = client->since + us_of(client->term_ms) / 3;
        latest = leads(sim, client) && at > latest ? at : latest;
    }
    return latest;
}

/* A single node holds off for the longest recent term, up to a minute. */
static int64_t holdoff_us(const struct qsim *sim)
{
    bool restarted = sim->week.fault == RESTART || sim->week.fault == BLACKOUT || sim->week.fault == OBLIVION;
    return sim->n_nodes == 1 && restarted ? MINUTE_US : 0;
}

static void check_nothing_waited_for(struct qsim *sim)
{
    struct week *week = &sim->week;
    int64_t most_us = SECONDS_US + holdoff_us(sim) + (faults[week->fault].loses ? week->running_us : 0);
    if (sim->now - week->healed > most_us) {
        trace_fail(sim->trace, "check_nothing_waited_for",
                   "%s of %u: it does not count %" PRId64 " ms after it was over", faults[week->fault].name,
                   week->node, (sim->now - week->healed) / US_PER_MS);
    }
}

static void look_whether_all_count(struct qsim *sim)
{
    struct week *week = &sim->week;
    const struct client *whose = NULL;
    if (week->ready_at == INT64_MAX) {
        check_nothing_waited_for(sim);
        if (!all_ready(sim)) {
            return;
        }
        week->ready_at = sim->now;
    }
    unsigned node = lacking(sim, &whose);
    if (node == sim->n_nodes && all_ready(sim)) {
        sim->counters->counted_again++;
        int64_t most_ms = qsim_chance(sim, 50) ? 100 : qsim_chance(sim, 80) ? 20000 : HOUR_MS / 2;
        week->next_at = sim->now + rng_range(&sim->rng, 0, most_ms) * US_PER_MS;
        return;
    }
    int64_t latest = all_extended_at(sim);
    latest = latest > week->ready_at ? latest : week->ready_at;
    if (node < sim->n_nodes && sim->now > latest + SECONDS_US) {
        trace_fail(sim->trace, "check_put_back", "%s of %u: node %u still lacks the tenure of %c",
                   faults[week->fault].name, week->node, node, name_letter(whose->name));
    }
}

void weeks_node(struct qsim *sim, unsigned agent, unsigned node, enum quorum_node_state state)
{
    const struct week *week = &sim->week;
    if (week->faults > 0 && faults[week->fault].harmless && state != QUORUM_NODE_READY) {
        trace_fail(sim->trace, "check_harmless", "%s of %u, and for agent %u node %u is %s",
                   faults[week->fault].name, week->node, agent, node, quorum_node_state_name(state));
    }
}

void weeks_step(struct qsim *sim)
{
    struct week *week = &sim->week;
    for (unsigned node = 0; node < sim->n_nodes; node++) { /* what a disk has that is written once a second */
        if (sim->nodes[node].up && qsim_chance(sim, 5)) {
            sim->nodes[node].snapshot = sim->nodes[node].memory;
        }
    }
    bool healed = sim->now >= week->healed;
    if (healed && week->running_us < 0) {
        week->running_us = longest_running(sim);
        week->probing_since = sim->now;
    }
    bool single = sim->n_nodes > 1 && week->fault != BLACKOUT && week->fault != OBLIVION;
    probe(sim, holdoff_us(sim) + (single ? 0 : week->running_us) + SECONDS_US / 2 + PROBE_MS * US_PER_MS);
    if (healed && week->next_at == 0) {
        look_whether_all_count(sim);
    } else if (week->next_at != 0 && sim->now >= week->next_at && week->probing_since == 0 &&
               week->probe == NULL) {
        begin_fault(sim);
        week->running_us = -1;
    }
    int64_t us = week->next_at != 0 && week->probing_since == 0 && week->next_at - sim->now > MILLION
                     ? MILLION
                     : LOOK_US;
    qsim_after(sim, us, (struct event){.kind = EV_WEEK});
}

/* --- A run --- */

static void pick(struct qsim *sim)
{
    sim->n_nodes = qsim_chance(sim, 75) ? 3 : qsim_chance(sim, 50) ? 5 : 1;
    sim->majority = sim->n_nodes / 2 + 1;
    sim->n_agents = (unsigned)rng_range(&sim->rng, 1, QSIM_AGENTS);
    sim->n_elections = QSIM_ELECTIONS;
    sim->n_clients = 2 * (QSIM_ELECTIONS - 1);
    sim->operation_timeout_ms = TIMEOUT_MS;
    sim->max_term_ms = HOUR_MS;
    sim->term_least_ms = PROBE_MS;
    sim->term_most_ms = HOUR_MS;
    sim->calm = true; /* packets are quick, and none is lost but by a fault */
    sim->calm_since = INT64_MAX;
    sim->week = (struct week){.on = true, .ready_at = INT64_MAX};
}

void weeks_run(struct qsim *sim, uint64_t seed, enum mutation mutation, bool tracing)
{
    qsim_begin(sim, seed, mutation, tracing);
    pick(sim);
    NOTE(sim, "week %" PRIu64 ": %u nodes, %u agents", seed, sim->n_nodes, sim->n_agents);
    qsim_start(sim);
    sim->week.healed = sim->now;
    for (unsigned client = 0; client < sim->n_clients; client++) {
        sim->clients[client] = (struct client){
            .name = (uint8_t)client,
            .election = (uint8_t)(client / 2),
            .home = any_agent(sim),
            .rate_ppm = rng_range(&sim->rng, -4900, 4900),
        };
        think_at(sim, client, sim->now + rng_range(&sim->rng, 100, 2000) * US_PER_MS);
    }
    qsim_after(sim, LOOK_US, (struct event){.kind = EV_WEEK});
    int64_t end = sim->now + rng_range(&sim->rng, 10, 240) * MINUTE_US;
    while (sim->now < end && sim->week.faults < 40 && !trace_failed(sim->trace)) {
        qsim_until(sim, sim->now + MINUTE_US);
    }
    if (sim->week.probe != NULL) {
        sim->week.probe->kept = false; /* goes with its agent */
    }
    qsim_end(sim);
}
