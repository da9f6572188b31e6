/*
 * Checks the nodes' state during the runs of swarm.c. A state that would allow a second leader fails immediately,
 * even if no candidate campaigns at that moment.
 */
#include <inttypes.h>

#include "qsim.h"

/* A faster node_admitted(). */
bool swarm_admitted(struct qsim *sim, unsigned node)
{
    const struct node_model *self = &sim->nodes[node];
    if (sim->swarm.runs[node] != self->run) {
        sim->swarm.runs[node] = self->run;
        node_hello(sim, node, &sim->swarm.hellos[node]);
    }
    return self->up && !(self->memory.has_evictions && self->memory.evictions != self->evictions) &&
           quorum_marker_matches(&self->memory.marker, sim->swarm.hellos[node].run_id, 0);
}

/* The documented exception: every node of a majority has lost data since the lease was last confirmed. */
void swarm_note_exception(struct qsim *sim)
{
    for (unsigned i = 0; i < sim->n_clients && sim->swarm.on; i++) {
        unsigned lost = 0;
        for (unsigned node = 0; node < sim->n_nodes; node++) {
            lost += sim->swarm.lost_at[node] >= sim->clients[i].confirmed_at ? 1 : 0;
        }
        if (sim->now < sim->clients[i].until && lost >= sim->majority) {
            NOTE(sim, "a majority has lost data since the last renewal");
            sim->facts[sim->clients[i].election].uncovered_until = INT64_MAX;
        }
    }
}

/* Guarantee 1: while a lease is valid, no majority would accept another candidate. */
static void check_lease_guarded(struct qsim *sim, const struct client *client)
{
    unsigned open = 0;
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        uint8_t holder = sim->nodes[node].up ? node_lease(sim, node, client->election) : client->name;
        bool lacks = holder != client->name && holder != DISPUTED;
        open += lacks && (sim->weather.foreign || swarm_admitted(sim, node)) ? 1 : 0;
    }
    if (open >= sim->majority) {
        trace_fail(sim->trace, "check_lease_guarded", "%c leads, and %u nodes would accept another candidate",
                   name_letter(client->name), open);
    }
}

/* Guarantee 2: no majority would accept a token that has been used. */
static void check_token_guarded(struct qsim *sim, unsigned election)
{
    unsigned open = 0;
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        const struct memory *memory = &sim->nodes[node].memory;
        bool is_low = memory->keys[election].fence < sim->facts[election].believed &&
                      memory->floor < sim->facts[election].believed;
        open += is_low && swarm_admitted(sim, node) ? 1 : 0;
    }
    if (open >= sim->majority) {
        trace_fail(sim->trace, "check_token_guarded", "%u nodes would accept %" PRIu64 " again", open,
                   sim->facts[election].believed);
    }
}

const struct client *check_state(struct qsim *sim)
{
    const struct client *leader = NULL;
    for (unsigned i = 0; i < sim->n_clients; i++) {
        const struct client *client = &sim->clients[i];
        if (sim->now >= client->until || sim->now < client->uncovered_until ||
            checks_uncovered(sim, client->election)) {
            continue;
        }
        leader = client->election == 0 ? client : leader;
        if (!sim->replicated) {
            check_lease_guarded(sim, client);
        }
    }
    if (sim->replicated) {
        return leader; /* agents enforce a hold-off, so the node's state does not show it */
    }
    for (unsigned election = 0; election < sim->n_elections; election++) {
        check_token_guarded(sim, election);
    }
    check_registers_kept(sim);
    return leader;
}
