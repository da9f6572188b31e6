/* What all candidates have in common: what they believe, and what they ask besides. See docs/clients/protocol.md. */
#include <inttypes.h>
#include <stdio.h>

#include "http/grpc/grpc.h"
#include "ssim.h"

#define THINK_LEAST_MS 10
#define THINK_MOST_MS  60
#define PATIENCE_US    (1500 * US_PER_MS) /* with an answer */

struct world *client_world(const struct client *client)
{
    return CONTAINER_OF(client - client->index, struct world, clients[0]);
}

/* --- belief --- */

bool client_believes(const struct client *client)
{
    return client->works && client_world(client)->now < client->until;
}

void client_believe(struct client *client, uint64_t token, int64_t sent, int64_t expires_in)
{
    struct world *world = client_world(client);
    int64_t from = world->mutation == MUTATION_CLIENT_COUNTS_FROM_ANSWER ? world->now : sent;
    if (token <= client->resigned) { /* an answer to an older question */
        return;
    }
    client->token = token;
    client->renewing_since = 0;
    client->until =
        ticker_when(&client->clock, ticker_read(&client->clock, from) + expires_in * US_PER_MS) - 1;
    client->works = world->now < client->until;
    if (client->works) {
        check_belief(client);
    }
}

void client_stop(struct client *client)
{
    client->works = false;
    client->renewing_since = 0;
    client->past = client->token > client->past ? client->token : client->past;
    client->gave_up = client->past > client->gave_up ? client->past : client->gave_up;
}

void client_lose_stream(struct client *client)
{
    struct world *world = client_world(client);
    client->stream = NULL;
    client->finish_at = NEVER;
    if (client->fast && world->mutation != MUTATION_FAST_CLIENT_GOES_ON) {
        client_stop(client);
    }
}

void client_die(struct client *client)
{
    struct world *world = client_world(client);
    NOTE(world, "%s dies", client->name);
    world->counters->deaths++;
    client_stop(client);
    client->waiting_since = 0;
    client->token = 0; /* who starts anew knows nothing */
    client->past = 0;
    client->resigned = 0;
    bool unheard = world_chance(world, 250); /* its machine is gone, too */
    int64_t after_us = unheard ? NEVER : world_range_us(world, 1, 20);
    if (unheard) {
        world_trouble(world, 2 * client->term_ms * US_PER_MS);
    }
    if (client->stream != NULL) {
        talk_break(client->stream, after_us);
        client->stream = NULL;
    }
    client->quiet_until = world->now + world_range_us(world, 50, 3000);
    if (client->question != NULL) {
        bool resigned = client->question->ask ==
                        ASK_RESIGN; /* nobody stands under that name before its validity is over */
        client->quiet_until =
            resigned && client->quiet_until < client->until ? client->until : client->quiet_until;
        talk_break(client->question, after_us);
        client->question = NULL;
    }
    client->finish_at = NEVER;
    client->told = false;
}

/* --- questions --- */

unsigned client_pick_agent(struct client *client)
{
    struct world *world = client_world(client);
    const struct agent *home = &world->agents[client->home];
    bool may_roam = !world->weather.repeats_calls && !world->weather.is_private;
    if (!home->up || home->leaves || (may_roam && world_chance(world, 200))) {
        client->home = (unsigned)rng_below(&world->rng, world->n_agents);
    }
    return client->home;
}

void client_extend(struct client *client)
{
    struct world *world = client_world(client);
    PB(ExtendElectedTermRequest) request = GRPC__ELECTION_AGENT__V1__EXTEND_ELECTED_TERM_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    request.election = election;
    request.leader = client->name;
    request.term = client->term_ms;
    if (client->way == WAY_WAITS) {
        request.priority_given_case =
            GRPC__ELECTION_AGENT__V1__EXTEND_ELECTED_TERM_REQUEST__PRIORITY_GIVEN_PRIORITY;
        request.priority = waiter_renewal_priority(client);
    }
    request.token = client->token;
    client->asked_at = world->now;
    client->renewing_since = client->renewing_since != 0 ? client->renewing_since : world->now;
    client->question = talk_open(client, client_pick_agent(client), ASK_EXTEND, &request.base);
}

void client_resign(struct client *client)
{
    struct world *world = client_world(client);
    PB(ResignRequest) request = GRPC__ELECTION_AGENT__V1__RESIGN_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    NOTE(world, "%s resigns t=%" PRIu64, client->name, client->token);
    client_stop(client);
    client->resigned = client->token;
    client->quiet_until = client->until; /* unless it is answered before */
    request.election = election;
    request.leader = client->name;
    request.token = client->token;
    client->asked_at = world->now;
    client->question = talk_open(client, client_pick_agent(client), ASK_RESIGN, &request.base);
    world->counters->resignations++;
}

/* A handover has rejected the renewal. Like a library, the client stops within the drain, and then resigns. */
static void stop_slowly(struct client *client, const struct talk *stream)
{
    struct world *world = client_world(client);
    struct facts *facts = &world->facts[client->election];
    if (client->way == WAY_WAITS && client_believes(client) && client->token == facts->token) {
        facts->step_down.agent = stream->agent;
        client->stopping_until =
            client->renewing_since + world_range_us(world, facts->drain_ms / 2, facts->drain_ms);
        world->counters->slow_stops += client->stopping_until > client->until;
    }
}

static void hear_answer(struct client *client, const struct talk *stream, const struct news *news)
{
    struct world *world = client_world(client);
    if (news->what == TOLD_ANSWER) {
        if (stream->ask == ASK_EXTEND && !client->stopped) {
            world->counters->extensions++;
            client_believe(client, news->token, client->asked_at, news->expires_in);
            if (news->successor[0] != '\0') {
                check_successor(client, news);
                client_resign(client);
            } else if (client->way == WAY_WAITS) {
                struct facts *facts = &world->facts[client->election];
                facts->renewed_at = facts->renewed_at != 0 ? facts->renewed_at : world->now;
                check_quiet_waiter_preempts(client);
            }
        } else if (stream->ask == ASK_RESIGN || stream->ask == ASK_HANDOVER) {
            client->quiet_until = world->now + world_range_us(world, 0, 2000);
        }
        return;
    }
    client->question = NULL;
    if (stream->ask == ASK_EXTEND &&
        (news->status == GRPC_NOT_FOUND || news->status == GRPC_ALREADY_EXISTS)) {
        stop_slowly(client, stream);
        client_stop(client);
    }
}

void client_hear(struct talk *stream, const struct news *news)
{
    struct client *client = stream->client;
    if (client->election == NO_ELECTION) {
        operator_hear(stream, news);
    } else if (stream == client->question) {
        hear_answer(client, stream, news);
    } else if (stream != client->stream) {
        return; /* it has given that up */
    } else if (client->way == WAY_WAITS) {
        waiter_hear(client, stream, news);
    } else {
        holder_hear(client, stream, news);
    }
}

/* --- life --- */

static void think(struct world *world, void *what, uint64_t number)
{
    struct client *client = what;
    if (world->now < client->hung_until) {
        world_at(world, client->hung_until + 1, think, what, number); /* it reads first what has come */
        return;
    }
    if (client->question != NULL && world->now - client->asked_at > PATIENCE_US) {
        talk_break(client->question, US_PER_MS);
        client->question = NULL;
    }
    if (client->stream != NULL && client->stream->broken && world->now >= client->notices_at) {
        client_lose_stream(client);
    }
    client->works = client_believes(client); /* by its own clock */
    if (client->way == WAY_WAITS) {
        waiter_think(client);
    } else {
        holder_think(client);
    }
    world_at(world, world->now + world_range_us(world, THINK_LEAST_MS, THINK_MOST_MS), think, client, 0);
}

void client_init(struct world *world, unsigned index)
{
    struct client *client = &world->clients[index];
    *client = (struct client){
        .index = index,
        .way = world_chance(world, 600)   ? WAY_HOLD
               : world_chance(world, 500) ? WAY_HTTP
                                          : WAY_WAITS,
        .election = (unsigned)rng_below(&world->rng, world->n_elections),
        .priority = (int32_t)rng_range(&world->rng, 0, 2),
        .term_ms = (int32_t)rng_range(&world->rng, 500, 3000),
        .fast = world_chance(world, 300),
        .clock = world_clock(world),
        .home = (unsigned)rng_below(&world->rng, world->n_agents),
        .finish_at = NEVER,
        .quiet_until = world->now + world_range_us(world, 0, 3000),
    };
    if (world->weather.repeats_calls || (world->weather.step_downs && world_chance(world, 500))) {
        client->way = WAY_WAITS;
    }
    client->withdraws = world->weather.is_rough && client->term_ms % 2 == 0;
    client->fast = client->fast && client->way == WAY_HOLD;
    (void)snprintf(client->name, sizeof client->name, "c%u", index);
    if (world->weather.step_downs) {
        (void)snprintf(client->name, sizeof client->name, "r%u.%06u", index / 3, index);
    }
    const struct client *other = &world->clients[index > 0 ? index - 1 : 0];
    if (world->weather.twins && client->way == WAY_HOLD && other != client && other->way == WAY_HOLD) {
        (void)snprintf(client->name, sizeof client->name, "%s",
                       arena_format(&world->arena, "%s", other->name).p);
        client->election = other->election;
        world->weather.twins = false; /* one pair */
        world->has_twins = true;
    }
    world->term_most_ms = client->term_ms > world->term_most_ms ? client->term_ms : world->term_most_ms;
    world_at(world, world->now, think, client, 0);
}
