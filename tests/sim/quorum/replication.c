/*
 * One primary with an asynchronous replica. A promotion loses every write since the last sync, and the former
 * primary keeps serving its connections for a while. Random faults stay within the conditions of I27.
 */
#include <inttypes.h>

#include "qsim.h"

void replication_sync(struct qsim *sim)
{
    sim->nodes[0].last_moments = sim->nodes[0].memory;
}

void replication_promote(struct qsim *sim, int64_t linger_us)
{
    struct node_model *primary = &sim->nodes[0];
    NOTE(sim, "the replica is promoted; the former primary lingers for %" PRId64 " us", linger_us);
    sim->counters->promotions++;
    sim->nodes[FORMER_PRIMARY] = *primary;
    sim->stale_until = sim->now + linger_us;
    primary->memory = primary->last_moments;
    primary->run = ++sim->runs;
    primary->replication = primary->run;
    primary->promoted = true;
    primary->loss_ms = 0;
    primary->evictions = 0;
    sim->counters->blank_promotions += primary->memory.marker.exists ? 0 : 1;
    for (struct conn *conn = sim->conns; conn != NULL; conn = conn->all) {
        if (conn->stale) {
            conn->killed = true;
        } else if (conn->hello.master) {
            conn->stale = true;
            qsim_after(sim, linger_us, (struct event){.kind = EV_NOTICE, .what = conn});
        }
    }
}

/* The former primary must stop before a lease expires there whose leader has moved to the new one. */
static int64_t longest_linger_us(struct qsim *sim)
{
    int64_t ms = sim->term_least_ms;
    for (uint8_t election = 0; election < sim->n_elections; election++) {
        if (node_lease(sim, 0, election) != NOBODY) {
            int64_t left_ms = sim->nodes[0].memory.keys[election].lease_expires_ms - node_ms(sim, 0);
            ms = left_ms < ms ? left_ms : ms;
        }
    }
    for (unsigned i = 0; i < sim->n_clients; i++) { /* an earlier fault may have lost its lease */
        int64_t left_us = sim->clients[i].until - sim->now;
        ms = left_us > 0 && left_us / US_PER_MS < ms ? left_us / US_PER_MS : ms;
    }
    return ms * US_PER_MS * 99 / 100;
}

static void fail_over(struct qsim *sim)
{
    replication_promote(sim, qsim_chance(sim, 30) ? 0 : longest_linger_us(sim));
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        if (qsim_chance(sim, 50)) {
            network_cut(sim, agent, 0, 0);
        }
    }
}

bool replication_strike(struct qsim *sim, enum strike strike)
{
    bool looks_new = sim->nodes[0].last_moments.ceiling == 0 && !sim->cluster;
    if (strike == STRIKE_save || strike == STRIKE_restart) {
        replication_sync(sim);
    } else if (strike == STRIKE_wall || looks_new || sim->now < sim->stale_until) {
        return false;
    } else if (strike == STRIKE_evict) {
        node_evict(sim, 0, 0, (unsigned)rng_range(&sim->rng, 1, 7));
    } else {
        fail_over(sim);
    }
    return true;
}

void replication_fault(struct qsim *sim)
{
    uint64_t dice = rng_below(&sim->rng, 100);
    bool is_blank = sim->nodes[0].last_moments.ceiling == 0;
    if (is_blank && sim->cluster && sim->now >= sim->stale_until) {
        dice = dice < 80 ? 75 : 0; /* prefer to lose the slot's first use */
    } else if (is_blank) {
        dice = 0; /* outside a cluster, an empty replica looks like a new deployment */
    }
    if (dice < 75 || sim->now < sim->stale_until) {
        replication_sync(sim);
    } else if (dice < 92) {
        fail_over(sim);
    } else {
        node_evict(sim, 0, 0, (unsigned)rng_range(&sim->rng, 1, 7));
    }
}
