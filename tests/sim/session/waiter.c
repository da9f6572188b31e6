/* Candidates that wait on the server, and then extend by themselves. */
#include <inttypes.h>

#include "core/placeholders.h"
#include "ssim.h"

#define REPEATED_WAIT_MS 600

int32_t waiter_renewal_priority(const struct client *client)
{
    return client->priority + (client->retired_token == client->token ? SSIM_RETIRED_BY : 0);
}

/* Fills in a call of a series, in which each call follows the previous one immediately. */
static void repeat_call(struct client *client, PB(CampaignRequest) * request)
{
    struct world *world = client_world(client);
    if (client->waiting_since == 0) {
        client->waiting_since = world->now;
        world->facts[client->election].disturbed_at = world->now;
    }
    request->wait = REPEATED_WAIT_MS;
    request->waited = (world->now - client->waiting_since) / US_PER_MS;
}

static void campaign(struct client *client)
{
    struct world *world = client_world(client);
    PB(CampaignRequest) request = GRPC__ELECTION_AGENT__V1__CAMPAIGN_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    request.election = election;
    CLIENT_STANDS(client, request, GRPC__ELECTION_AGENT__V1__CAMPAIGN_REQUEST__PRIORITY_GIVEN_PRIORITY);
    request.past = client->past;
    request.wait = world_chance(world, 200) ? 0 : (int32_t)rng_range(&world->rng, 200, 15000);
    if (world->weather.repeats_calls) {
        repeat_call(client, &request);
    }
    if (client->withdraws) {
        request.campaign_id = ++client->campaign_id;
        request.exclusive = world->mutation != MUTATION_WITHDRAWS_WITHOUT_EXCLUSIVE;
        request.wait = request.wait > 0 ? request.wait : REPEATED_WAIT_MS;
    }
    client->asked_at = world->now;
    client->stopped = false;
    client->stream = talk_open(client, client_pick_agent(client), ASK_CAMPAIGN, &request.base);
    client->stream->wait_ms = request.wait;
    NOTE(world, "%s waits for %s at agent %u for %d ms, priority %d term %d", client->name, election,
         client->home, request.wait, request.priority, request.term);
}

/* It has stopped before it asks, and names itself: nobody else is robbed by that. */
static void hand_over(struct client *client)
{
    struct world *world = client_world(client);
    const struct client *heir = &world->clients[rng_below(&world->rng, world->n_clients)];
    if (heir->election != client->election || heir == client) {
        client_resign(client);
        return;
    }
    PB(HandoverRequest) request = GRPC__ELECTION_AGENT__V1__HANDOVER_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    NOTE(world, "%s hands over to %s t=%" PRIu64, client->name, heir->name, client->token);
    client_stop(client);
    client->quiet_until = client->until;
    request.election = election;
    request.leader = (char *)heir->name;
    request.term = heir->term_ms;
    request.from = client->name;
    request.token = client->token;
    client->asked_at = world->now;
    client->question = talk_open(client, client_pick_agent(client), ASK_HANDOVER, &request.base);
    struct facts *facts = &world->facts[client->election];
    int64_t over_at = world->now + (2 * world->term_most_ms + 2500) *
                                       US_PER_MS; /* its validity, and the agent's patience */
    facts->drain_ms = 0;
    facts->step_down.moved_at = 0;
    facts->moved_at = facts->moved_at > over_at ? facts->moved_at : over_at;
    world_trouble(world, (world->term_most_ms + 2000) * US_PER_MS);
    world->counters->handovers++;
}

static void send_withdrawal(struct world *world, void *what, uint64_t campaign_id)
{
    struct client *client = what;
    PB(ResignRequest) request = GRPC__ELECTION_AGENT__V1__RESIGN_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    request.election = election;
    request.leader = client->name;
    request.withdraw = campaign_id;
    request.token = world->mutation == MUTATION_WITHDRAWS_BY_NAME ? 0 : TOKEN_NO_LEASE;
    NOTE(world, "%s withdraws campaign %" PRIu64, client->name, campaign_id);
    (void)talk_open(client, (unsigned)rng_below(&world->rng, world->n_agents), ASK_RESIGN, &request.base);
    world->counters->withdrawals++;
}

/* A proxy keeps the campaign open, and delays its withdrawal until the next campaign may have won. */
static void withdraw(struct client *client)
{
    struct world *world = client_world(client);
    int64_t delay_us = world_range_us(world, 0, 3000);
    world_at(world, world->now + delay_us, send_withdrawal, client, client->campaign_id);
    world_trouble(world, delay_us + (client->stream->wait_ms + client->term_ms) * US_PER_MS);
}

/* It waits no more; or another agent is asked at once, while that one may just have won. */
static void give_up_waiting(struct client *client)
{
    struct world *world = client_world(client);
    if (client->withdraws && client->question == NULL && !client_believes(client)) {
        withdraw(client);
    } else {
        talk_close(client->stream);
    }
    client->stream = NULL;
    client->quiet_until = world->now + world_range_us(world, 0, 1000);
    world->counters->closes++;
    if (client->question == NULL && world_chance(world, 500)) {
        client->home = (client->home + 1) % world->n_agents;
        campaign(client);
    }
}

static void meet_trouble(struct client *client)
{
    struct world *world = client_world(client);
    unsigned dice = (unsigned)rng_below(&world->rng, 4);
    if (dice == 0) {
        client->hung_until = (world->now + world_range_us(world, 10, 3 * client->term_ms)) | 1;
        world_trouble(world, 2 * client->term_ms * US_PER_MS);
        world->counters->hangs++;
    } else if (dice == 1) {
        client_die(client);
    } else if (client->stream != NULL) {
        give_up_waiting(client);
    } else if (client_believes(client) && client->question == NULL) {
        if (dice == 2) {
            hand_over(client);
        } else {
            client_resign(client);
        }
    }
}

void waiter_think(struct client *client)
{
    struct world *world = client_world(client);
    if (world->ends) {
        client->waiting_since = 0;
        if (client->stream != NULL) {
            talk_close(client->stream);
            client->stream = NULL;
        } else if (client_believes(client) && client->question == NULL) {
            client_resign(client);
        }
        return;
    }
    if (client->stopping_until != 0) {
        if (world->now >= client->stopping_until) {
            client->stopping_until = 0;
            client_resign(client);
        }
        return;
    }
    if (client_believes(client)) {
        bool is_due = world->now - client->asked_at > client->term_ms * US_PER_MS / 3;
        if (client->question == NULL && is_due) {
            if (world->weather.repeats_calls && world_chance(world, 50)) {
                client->retired_token = client->token;
                world->facts[client->election].disturbed_at = world->now;
            }
            client_extend(client);
        }
        /* It also resigns unprompted, now and then. */
        if (client->question == NULL && world_chance(world, world->weather.repeats_calls ? 1 : 5)) {
            client_resign(client);
        }
    } else if (client->stream == NULL && client->question == NULL && world->now >= client->quiet_until) {
        campaign(client);
    }
    if (!world->calm && world_chance(world, world->weather.trouble_permille)) {
        meet_trouble(client);
    }
}

void waiter_hear(struct client *client, const struct talk *stream, const struct news *news)
{
    struct world *world = client_world(client);
    if (news->what == TOLD_END) {
        client->stream = NULL;
        if (client->waiting_since != 0 && news->status == 0) {
            campaign(client);
        } else {
            client->quiet_until = world->now + world_range_us(world, 50, 500);
        }
        return;
    }
    if (news->elected) {
        client->waiting_since = 0;
    }
    world->counters->quiet_calls += waiter_should_be_quiet(client);
    world->counters->waits_won += news->elected ? 1 : 0;
    world->counters->waits_over += news->elected ? 0 : 1;
    if (news->elected && stream->wait_ms == 0) {
        client_believe(client, news->token, client->asked_at, news->expires_in);
    } else if (news->elected) { /* the answer may be old: it extends before it begins */
        client->token = news->token;
        client_extend(client);
    }
}
