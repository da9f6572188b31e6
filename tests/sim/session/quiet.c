/* The checks of quiet waiters (src/scheduler/DESIGN.md). They apply if no message is lost or slow. */
#include "checks.h"
#include "core/peer_message.h"

/* By then, a series of calls has been announced and has become routine. */
#define SETTLED_MS       2500
#define BETWEEN_CALLS_MS 20

static bool is_steady(const struct world *world, const struct facts *facts)
{
    return world->weather.repeats_calls && !world->weather.is_rough && !world->ends &&
           facts->renewed_at != 0 && world->now - facts->renewed_at > slower(SETTLED_MS) &&
           world->now > facts->moved_at;
}

/* Returns whether no candidate of the client's election can preempt its leader, and none is new. */
bool waiter_should_be_quiet(const struct client *client)
{
    const struct world *world = client_world(client);
    const struct facts *facts = &world->facts[client->election];
    int64_t since = facts->disturbed_at > facts->renewed_at ? facts->disturbed_at : facts->renewed_at;
    const struct client *leader = NULL;
    int32_t best = INT32_MAX;
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *at = &world->clients[i];
        if (at->election == client->election && client_believes(at)) {
            leader = at;
        } else if (at->election == client->election && at->priority < best) {
            best = at->priority;
        }
    }
    return is_steady(world, facts) && leader != NULL && best >= waiter_renewal_priority(leader) &&
           world->now - since > slower(SETTLED_MS + world->term_most_ms);
}

/* Q1: an election in a steady state causes no peer messages. */
void check_waiter_is_quiet(const struct agent *agent, struct str text)
{
    struct world *world = agent->world;
    struct peer_message message;
    if (!peer_message_parse(text, &message)) {
        FAIL(world, "invalid message: %.*s", STR_ARG(text));
        return;
    }
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *client = &world->clients[i];
        if (&world->facts[client->election] == facts_of(world, message.election) &&
            waiter_should_be_quiet(client)) {
            FAIL(world, "agent %u is not quiet: %.*s", agent->index, STR_ARG(text));
            return;
        }
    }
}

/* A waiter that is not quiet is briefly unknown between two calls. */
static bool is_between_calls(const struct world *world, unsigned election)
{
    bool found = false;
    for (unsigned i = 0; i < world->n_clients && !found; i++) {
        const struct client *at = &world->clients[i];
        int64_t age_ms = (world->now - at->asked_at) / US_PER_MS;
        found = at->election == election && at->waiting_since != 0 &&
                (at->stream == NULL || age_ms < BETWEEN_CALLS_MS ||
                 age_ms > at->stream->wait_ms - BETWEEN_CALLS_MS);
    }
    return found;
}

/* Q2: call for a renewal without a successor. No waiter may be due to preempt, even if it was quiet. */
void check_quiet_waiter_preempts(const struct client *leader)
{
    struct world *world = client_world(leader);
    const struct facts *facts = &world->facts[leader->election];
    if (!is_steady(world, facts) || is_between_calls(world, leader->election) ||
        world->now - facts->granted_at < slower(facts->options.min_tenure_ms + 6000)) {
        return;
    }
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *at = &world->clients[i];
        if (at->election == leader->election && at->waiting_since != 0 && at->priority >= leader->priority &&
            at->priority < waiter_renewal_priority(leader) &&
            world->now - at->waiting_since > slower(SETTLED_MS + facts->options.fail_back_delay_ms)) {
            FAIL(world, "%s has retired, and is not preempted by %s", leader->name, at->name);
        }
    }
}
