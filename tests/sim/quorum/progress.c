/* Guarantee 7 after the faults of a swarm run: a long lease delays only its own election. */
#include "qsim.h"

#define PROBE       ('Z' - 'A')
#define TAKEOVER_MS 20000 /* the agent that started a recovery may have crashed */
#define SLACK_MS    4000  /* for reconnecting, and for the retry of a resync */
#define STEP_MS     20

static bool has_elected_probe(const struct facts *facts)
{
    return facts->n > 0 && facts->grants[facts->n - 1].name == PROBE;
}

static void elect_by(struct qsim *sim, uint8_t election, int64_t deadline)
{
    const struct question campaign = {.client = QSIM_CLIENTS,
                                      .op = OP_CAMPAIGN,
                                      .election = election,
                                      .candidate = PROBE,
                                      .from = NOBODY,
                                      .term_ms = sim->term_most_ms};
    int64_t next_at = sim->now;
    while (!has_elected_probe(&sim->facts[election]) && !trace_failed(sim->trace)) {
        if (sim->now >= deadline) {
            trace_fail(sim->trace, "check_progress", "e%u has no leader, although all nodes run", election);
        } else if (sim->now >= next_at) {
            agent_question(sim, &campaign);
            next_at = sim->now + sim->operation_timeout_ms * US_PER_MS;
        }
        qsim_until(sim, sim->now + STEP_MS * US_PER_MS);
    }
}

void check_progress(struct qsim *sim)
{
    bool has_long_term = sim->max_term_ms > sim->term_most_ms; /* in election 1 */
    int64_t takeover_ms = has_long_term ? TAKEOVER_MS : sim->term_most_ms;
    int64_t limit_ms = takeover_ms + 3 * sim->operation_timeout_ms + sim->term_most_ms + SLACK_MS;
    int64_t deadline = sim->now + limit_ms * US_PER_MS;
    elect_by(sim, 0, deadline);
    if (!has_long_term) {
        elect_by(sim, 1, deadline);
    }
}
