/* Somebody who hands elections over, whoever leads them. */
#include <stdio.h>

#include "core/peer_message.h"
#include "ssim.h"

#define PAUSE_MS     2500
#define RETENTION_MS 15000 /* Agents remember a step-down that has failed for this long. */

/* Completes a step-down, as electctl does. */
void operator_hear(const struct talk *stream, const struct news *news)
{
    if (stream->placeholder_of != NULL && news->what == TOLD_ANSWER) {
        PB(ResignRequest) request = GRPC__ELECTION_AGENT__V1__RESIGN_REQUEST__INIT;
        request.election = (char *)stream->placeholder_of;
        request.leader = (char *)STEP_DOWN_NAME;
        (void)talk_open(stream->client, stream->agent->index, ASK_RESIGN, &request.base);
    }
}

void operator_note_event(struct world *world, const struct election_event *event)
{
    struct facts *facts = facts_of(world, event->election);
    struct step_down *step_down = &facts->step_down;
    bool is_placeholder = str_eq(event->leader, STR(STEP_DOWN_NAME));
    if (!is_placeholder && (event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER)) {
        step_down->moved_at = 0;
    }
    step_down->resigned_at = is_placeholder && event->action == ACTION_RESIGNED ? world->now : 0;
}

/* The checks need the leader, so they skip a step-down that begins while no client works. */
static void begin_step_down(struct world *world, unsigned election, bool is_alone)
{
    struct facts *facts = &world->facts[election];
    facts->paused_until = facts->moved_at + RETENTION_MS * US_PER_MS;
    facts->step_down = (struct step_down){.moved_at = 0};
    for (unsigned i = 0; i < world->n_clients && is_alone; i++) {
        const struct client *client = &world->clients[i];
        if (client->election == election && client_believes(client) && client->token == facts->token) {
            facts->step_down.moved_at = facts->moved_at;
            (void)snprintf(facts->step_down.leader, sizeof facts->step_down.leader, "%s", client->name);
        }
    }
}

void operator_think(struct world *world, void *what, uint64_t number)
{
    if (world->calm) {
        return;
    }
    const struct client *heir = &world->clients[rng_below(&world->rng, world->n_clients)];
    const struct client *leader = &world->clients[rng_below(&world->rng, world->n_clients)];
    struct client *self = &world->clients[SSIM_CLIENTS];
    struct facts *facts = &world->facts[heir->election];
    bool overrides = world->weather.overrides && world_chance(world, 400);
    PB(HandoverRequest) request = GRPC__ELECTION_AGENT__V1__HANDOVER_REQUEST__INIT;
    char election[] = {'e', (char)('0' + heir->election), '\0'};
    request.election = election;
    request.leader = (char *)(world_chance(world, 100) ? "x" : heir->name);
    request.term = heir->term_ms;
    request.from = (char *)(world_chance(world, 300) ? leader->name : "");
    request.drain = overrides ? 0 : (int32_t)rng_range(&world->rng, 1, 3000);
    bool is_step_down = world->weather.step_downs && !overrides && world_chance(world, 800);
    bool is_alone = world->now > facts->moved_at;
    if (is_step_down) {
        request.leader = (char *)STEP_DOWN_NAME;
        request.from = (char *)"";
    }
    facts->drain_ms = is_alone || request.drain < facts->drain_ms ? request.drain : facts->drain_ms;
    NOTE(world, "a handover of %s to %s from \"%s\" with drain %d", election, request.leader, request.from,
         request.drain);
    struct talk *stream =
        talk_open(self, (unsigned)rng_below(&world->rng, world->n_agents), ASK_HANDOVER, &request.base);
    /* The leader's validity, its time, and the agent's patience with it. */
    stream->wait_ms = 2 * world->term_most_ms + request.drain + 2500;
    int64_t over_at = world->now + stream->wait_ms * US_PER_MS;
    facts->moved_at = over_at > facts->moved_at ? over_at : facts->moved_at;
    world_trouble(world, (stream->wait_ms + world->term_most_ms) * US_PER_MS);
    if (is_step_down) {
        stream->placeholder_of = arena_format(&world->arena, "%s", election).p;
        begin_step_down(world, heir->election, is_alone);
        world_trouble(world, (stream->wait_ms + world->term_most_ms + PAUSE_MS) * US_PER_MS);
    } else {
        facts->step_down.moved_at = 0;
    }
    if (overrides) {
        world->counters->overrides++;
        facts->overridden_until = facts->moved_at + world->term_most_ms * US_PER_MS;
    } else {
        world->counters->handovers++;
    }
    world_at(world, world->now + rng_range(&world->rng, 1, 2 * world->weather.handover_every_us),
             operator_think, NULL, 0);
}
