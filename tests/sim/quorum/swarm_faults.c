/* The faults of swarm.c. Most are aimed at a command in flight, and the others strike at random times. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "qsim.h"

static const char *const strike_names[STRIKE_COUNT] = {
#define STRIKE(name) #name,
    SWARM_STRIKES(STRIKE)
#undef STRIKE
};

/* At most a minority has lost data and not recovered. In most runs, a restart with all data counts too. */
static bool may_fail(struct qsim *sim, unsigned node, bool loses_data)
{
    unsigned away = 1;
    unsigned lost = loses_data || sim->swarm.lacks_data[node] ? 1 : 0;
    for (unsigned i = 0; i < sim->n_nodes; i++) {
        bool admitted = swarm_admitted(sim, i);
        sim->swarm.lacks_data[i] = sim->swarm.lacks_data[i] && !admitted;
        away += i != node && !admitted ? 1 : 0;
        lost += i != node && sim->swarm.lacks_data[i] ? 1 : 0;
    }
    bool is_deployed = sim->facts[0].believed != 0 || away == 1;
    return is_deployed && (sim->swarm.overlaps ? lost : away) <= sim->n_nodes - sim->majority;
}

static bool strike_memory(struct qsim *sim, enum strike strike, unsigned node)
{
    bool loses_data = strike != STRIKE_restart;
    if (!sim->nodes[node].up || (loses_data && sim->weather.foreign) || !may_fail(sim, node, loses_data)) {
        return false;
    }
    if (loses_data) {
        sim->swarm.lacks_data[node] = true;
        sim->swarm.lost_at[node] = sim->now;
        swarm_note_exception(sim);
    }
    if (strike == STRIKE_flush) {
        node_flush(sim, node);
    } else if (strike == STRIKE_evict) {
        node_evict(sim, node, 0, (unsigned)rng_range(&sim->rng, 1, 7));
    } else {
        enum memory_fate fate = !loses_data              ? MEMORY_KEPT
                                : strike == STRIKE_empty ? MEMORY_EMPTY
                                                         : MEMORY_OLD;
        node_die(sim, node);
        qsim_after(sim, rng_range(&sim->rng, 1, 50) * US_PER_MS,
                   (struct event){.kind = EV_NODE_BOOT, .who = node, .number = fate});
    }
    return true;
}

static void restart_others(struct qsim *sim, unsigned spared)
{
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        if (node != spared && qsim_chance(sim, 75) && strike_memory(sim, STRIKE_restart, node)) {
            NOTE(sim, "FAULT restart: node %u", node);
            sim->swarm.struck[STRIKE_restart]++;
        }
    }
}

static void partition(struct qsim *sim, unsigned agent, unsigned node, int64_t us)
{
    sim->swarm.parted_until[agent][node] = sim->now + us;
    if (sim->agents[agent].quorum != NULL) {
        network_cut(sim, agent, node, qsim_chance(sim, 70) ? 0 : sim->operation_timeout_ms * US_PER_MS);
    }
}

static bool strike_agent(struct qsim *sim, enum strike strike, unsigned agent, int64_t us)
{
    struct agent_model *self = &sim->agents[agent];
    if (self->quorum == NULL || agent_paused(sim, agent)) {
        return false;
    }
    if (strike == STRIKE_crash) {
        agent_crash(sim, agent);
        qsim_after(sim, us / 4, (struct event){.kind = EV_BOOT, .who = agent});
    } else if (strike == STRIKE_pause) {
        agent_pause(sim, agent, us);
    } else {
        self->wall.offset_us += rng_range(&sim->rng, -5000, 5000) * US_PER_MS;
    }
    return true;
}

static bool strike_link(struct qsim *sim, enum strike strike, unsigned agent, unsigned node, int64_t us)
{
    struct conn *conn = sim->agents[agent].conns[node];
    if (conn == NULL || conn->broken) {
        return false;
    }
    if (strike == STRIKE_late_reply) {
        conn->last_to_agent = conn->last_to_agent > sim->now + us ? conn->last_to_agent : sim->now + us;
    } else if (strike != STRIKE_cut && conn->delayed_until <= sim->now) {
        conn->delayed_until = sim->now + us;
    }
    if (strike == STRIKE_cut ||
        strike == STRIKE_straggler) { /* a straggler runs after its connection has ended */
        network_cut(sim, agent, node, rng_range(&sim->rng, 0, 30 * US_PER_MS));
    }
    return true;
}

static bool apply(struct qsim *sim, enum strike strike, unsigned agent, unsigned node, int64_t us)
{
    if (sim->replicated && strike >= STRIKE_wall) {
        return replication_strike(sim, strike);
    }
    switch (strike) {
    case STRIKE_cut:
    case STRIKE_late_command:
    case STRIKE_late_reply:
    case STRIKE_straggler:
        return strike_link(sim, strike, agent, node, us);
    case STRIKE_partition:
        partition(sim, agent, node, us);
        return true;
    case STRIKE_isolate:
        for (unsigned i = 0; i < sim->n_agents; i++) {
            partition(sim, i, node, us);
        }
        return true;
    case STRIKE_refuse:
        sim->nodes[node].failing_until = sim->now + us;
        return true;
    case STRIKE_save:
        sim->nodes[node].snapshot = sim->nodes[node].up ? sim->nodes[node].memory : sim->nodes[node].snapshot;
        return sim->nodes[node].up;
    case STRIKE_crash:
    case STRIKE_pause:
    case STRIKE_wall:
        return strike_agent(sim, strike, agent, us);
    default:
        if (sim->is_wide && qsim_chance(sim, 30)) {
            restart_others(sim, node);
        }
        return strike_memory(sim, strike, node);
    }
}

static void strike_now(struct qsim *sim, enum strike strike, unsigned agent, unsigned node)
{
    int64_t us = swarm_duration_us(sim);
    if (!sim->calm && strike < STRIKE_COUNT && apply(sim, strike, agent, node, us)) {
        NOTE(sim, "FAULT %s: agent %u, node %u, %" PRId64 " ms", strike_names[strike], agent, node,
             us / US_PER_MS);
        sim->swarm.struck[strike]++;
    }
}

void swarm_aim(struct qsim *sim, struct flight *flight)
{
    struct swarm *swarm = &sim->swarm;
    struct conn *conn = flight->conn;
    enum quorum_verb verb = flight->copy.verb;
    bool may_end_lease = verb == QUORUM_RESIGN || verb == QUORUM_HANDOVER || verb == QUORUM_UNDO;
    if (swarm->on && may_end_lease && node_tenure(sim, conn->node, 0) != NULL && qsim_chance(sim, 50)) {
        sim->nodes[conn->node].snapshot = sim->nodes[conn->node].memory; /* the most misleading one */
    }
    if (!swarm->on || sim->calm || flight->aimed_at || conn->broken ||
        rng_below(&sim->rng, 1000) >= swarm->aim_permille[verb]) {
        return;
    }
    flight->aimed_at = true;
    enum strike strike = (enum strike)swarm_pick(sim, swarm->strikes, STRIKE_COUNT);
    if (strike <= STRIKE_isolate) { /* before the command runs; half of the cuts lose only its reply */
        strike_now(sim, strike, conn->agent, conn->node);
        flight->lost = flight->lost || (conn->broken && strike != STRIKE_straggler && qsim_chance(sim, 50));
    } else if (strike < STRIKE_COUNT) {
        int64_t us = strike == STRIKE_save || qsim_chance(sim, 40) ? 0 : swarm_duration_us(sim) / 4;
        qsim_after(sim, us,
                   (struct event){
                       .kind = EV_STRIKE, .who = conn->agent * QSIM_NODES + conn->node, .number = strike});
    }
}

void swarm_event(struct qsim *sim, const struct event *event)
{
    if (event->kind == EV_STRIKE) {
        strike_now(sim, (enum strike)event->number, event->who / QSIM_NODES, event->who % QSIM_NODES);
    } else if (event->kind == EV_RANDOM_STRIKE) {
        enum strike strike = (enum strike)swarm_pick(sim, sim->swarm.strikes, STRIKE_COUNT);
        unsigned agent = (unsigned)rng_below(&sim->rng, sim->n_agents);
        strike_now(sim, strike, agent, (unsigned)rng_below(&sim->rng, sim->n_nodes));
        if (event->number == 0) { /* otherwise it strikes once */
            qsim_after(sim, rng_range(&sim->rng, 1, 2 * sim->swarm.strike_every_us), *event);
        }
    }
    swarm_check(sim);
}

/* Names the run's faults after the failure, so that failures can be grouped and the simplest one chosen. */
void swarm_describe_failure(struct qsim *sim)
{
    char *text = sim->trace->failed;
    unsigned total = 0;
    for (unsigned i = 0; i < STRIKE_COUNT; i++) {
        total += sim->swarm.struck[i];
    }
    size_t n = strlen(text);
    (void)snprintf(text + n, TRACE_LINE_BYTES - n, " | nodes=%u%s%s faults=%u", sim->n_nodes,
                   sim->weather.foreign ? " foreign" : "", sim->swarm.overlaps ? " overlaps" : "", total);
    for (unsigned i = STRIKE_COUNT; i-- > 0;) {
        n = strlen(text);
        if (sim->swarm.struck[i] > 0) {
            (void)snprintf(text + n, TRACE_LINE_BYTES - n, " %s:%u", strike_names[i], sim->swarm.struck[i]);
        }
    }
}
