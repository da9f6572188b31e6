/*
 * A model of checkpoints and options, which are versioned values that a majority stores. It checks when the real
 * recovery copies them, and from which nodes. It stands in for metadata/register.c and worker/copy.c, which do I/O.
 */
#include <inttypes.h>

#include "qsim.h"

static const char *const register_names[REGISTER_COUNT] = {"checkpoint", "options"};

static bool is_connected(const struct qsim *sim, unsigned agent, unsigned node)
{
    const struct conn *conn = sim->agents[agent].conns[node];
    return sim->agents[agent].quorum != NULL && conn != NULL && conn->up && !conn->broken &&
           sim->now >= sim->nodes[node].failing_until;
}

static void keep_newer(uint64_t *stored, uint64_t version)
{
    *stored = version > *stored ? version : *stored;
}

/* --- Writes --- */

void register_write(struct qsim *sim, const struct client *client)
{
    struct register_write *write = &sim->registers.write;
    if (sim->n_nodes == 1 || sim->now < write->deadline) {
        return; /* a single node can lose them */
    }
    *write = (struct register_write){
        .kind = qsim_chance(sim, 50) ? REGISTER_CHECKPOINT : REGISTER_OPTIONS,
        .version = write->version + 1,
        .token = client->token,
        .agent = client->home,
        .deadline = sim->now + sim->operation_timeout_ms * US_PER_MS * 99 / 100,
    };
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        qsim_after(sim, swarm_duration_us(sim) / 2,
                   (struct event){.kind = EV_REGISTER_WRITE, .who = node, .number = write->version});
    }
}

void register_arrive(struct qsim *sim, unsigned node, uint64_t version)
{
    struct register_write *write = &sim->registers.write;
    const struct tenure_key *grant = node_tenure(sim, node, 0);
    bool has_lease = grant != NULL && grant->claim.token == write->token;
    if (version != write->version || !is_connected(sim, write->agent, node) ||
        (write->kind == REGISTER_CHECKPOINT && !has_lease)) {
        return;
    }
    NOTE(sim, "  n%u stores %s %" PRIu64, node, register_names[write->kind], version);
    keep_newer(&sim->nodes[node].memory.registers[write->kind], version);
    if (++write->accepted == sim->majority && sim->now < write->deadline) {
        sim->registers.acknowledged[write->kind] = version;
    }
}

/* --- Copies --- */

/* The sources are read at the start and the target is written at the end, which misses the most writes. */
bool registers_copy(struct qsim *sim, unsigned agent, unsigned node, const struct quorum_copy *request)
{
    struct register_copy *copy = &sim->agents[agent].copies[node];
    if (copy->nonce != request->nonce) {
        int64_t duration_us = sim->directed ? 0 : (int64_t)(request->nonce % 100) * US_PER_MS;
        *copy = (struct register_copy){.ends_at = sim->now + duration_us};
        for (unsigned source = 0; source < sim->n_nodes; source++) {
            if ((request->sources >> source & 1) == 0) {
                continue;
            }
            if (!is_connected(sim, agent, source)) {
                return false;
            }
            for (unsigned kind = 0; kind < REGISTER_COUNT; kind++) {
                keep_newer(&copy->versions[kind], sim->nodes[source].memory.registers[kind]);
            }
        }
        NOTE(sim, "agent %u copies data to node %u from nodes %#x", agent, node, request->sources);
        copy->nonce = request->nonce;
        copy->sources = request->sources;
        copy->has_evicted = request->has_evicted;
    }
    if (sim->copies_stall || sim->now < copy->ends_at || !is_connected(sim, agent, node)) {
        return false;
    }
    /*
     * There are two documented exceptions. A majority that recovers together rejoins without the data of an
     * unreachable node, and a server that has evicted keys gets no options back.
     */
    bool misses_node = (sim->registers.majority_loss >> node & 1) != 0 &&
                       (unsigned)__builtin_popcount(copy->sources) < sim->n_nodes - 1;
    for (unsigned kind = 0; kind < REGISTER_COUNT; kind++) {
        uint64_t *stored = &sim->nodes[node].memory.registers[kind];
        bool is_skipped = kind == REGISTER_OPTIONS && copy->has_evicted;
        keep_newer(stored, is_skipped ? 0 : copy->versions[kind]);
        if ((misses_node || is_skipped) && *stored < sim->registers.acknowledged[kind]) {
            sim->registers.acknowledged[kind] = 0;
        }
    }
    return true;
}

/* --- The check --- */

/* No majority of ready nodes lacks an acknowledged write. */
void check_registers_kept(struct qsim *sim)
{
    uint32_t recovering = 0;
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        recovering |= swarm_admitted(sim, node) ? 0 : UINT32_C(1) << node;
    }
    bool is_majority = (unsigned)__builtin_popcount(recovering) >= sim->majority;
    sim->registers.majority_loss = is_majority ? recovering : sim->registers.majority_loss & recovering;
    for (unsigned kind = 0; kind < REGISTER_COUNT; kind++) {
        uint64_t version = sim->registers.acknowledged[kind];
        unsigned lacking = 0;
        for (unsigned node = 0; node < sim->n_nodes; node++) {
            lacking +=
                sim->nodes[node].memory.registers[kind] < version && (recovering >> node & 1) == 0 ? 1 : 0;
        }
        if (lacking >= sim->majority) {
            trace_fail(sim->trace, "check_registers_kept", "%u nodes lack %s %" PRIu64, lacking,
                       register_names[kind], version);
        }
    }
}
