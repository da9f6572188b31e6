/* Candidates that hold a stream, as docs/clients/protocol.md tells them to. */
#include <inttypes.h>
#include <string.h>

#include "ssim.h"

/* --- a stream --- */

static void open_stream(struct client *client)
{
    struct world *world = client_world(client);
    PB(HoldRequest) first = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    char election[] = {'e', (char)('0' + client->election), '\0'};
    bool goes_on = client_believes(client);
    first.election = election;
    CLIENT_STANDS(client, first, GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY);
    first.fast_release = client->fast;
    first.token = goes_on ? client->token : client->fast ? client->past : 0;
    first.heartbeat = ++client->heartbeats;
    client->sent[client->heartbeats % SSIM_HEARTBEATS] = world->now;
    client->heartbeat_at = world->now + client->term_ms * US_PER_MS / 3;
    client->told = goes_on && !client->fast;
    client->told_token = client->token;
    client->resumes = goes_on && client->way == WAY_HTTP;
    client->stopped = false;
    client->finish_at = NEVER;
    client->moves = false;
    world->counters->moves += client->told ? 1 : 0;
    client->stream = talk_open(client, client_pick_agent(client),
                               client->way == WAY_HOLD ? ASK_HOLD : ASK_HOLD_HTTP, &first.base);
    NOTE(world, "%s holds %s at agent %u t=%" PRIu64 " priority %d term %d%s", client->name, election,
         client->home, first.token, first.priority, first.term, client->fast ? " fast" : "");
}

static void say(struct client *client, bool drained, bool leaving)
{
    struct world *world = client_world(client);
    PB(HoldRequest) request = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    request.heartbeat = ++client->heartbeats;
    request.drained = drained;
    request.drained_token = drained ? client->token : 0;
    request.leaving = leaving;
    client->sent[client->heartbeats % SSIM_HEARTBEATS] = world->now;
    client->heartbeat_at = world->now + client->term_ms * US_PER_MS / 3;
    talk_say(client->stream, &request.base);
}

/* It has stopped, and says so; over HTTP that is the end of the stream. */
static void finish(struct client *client, bool leaves)
{
    struct world *world = client_world(client);
    NOTE(world, "%s has stopped%s", client->name, leaves ? ", and leaves" : "");
    if (world->mutation != MUTATION_CLIENT_STOPS_LATE) {
        client_stop(client);
    }
    client->stopped = true;
    client->finish_at = NEVER;
    if (client->question != NULL) {
        talk_close(client->question);
        client->question = NULL;
    }
    if (client->way == WAY_HOLD) {
        say(client, !leaves, leaves);
    } else if (client->told) { /* it has renewed, so closing the stream is not enough */
        client_resign(client);
    }
    if (client->way == WAY_HTTP || leaves) {
        talk_close(client->stream);
        client->stream = NULL;
        client->told = false;
        client->quiet_until = world->now + world_range_us(world, 0, 2000);
        world->counters->closes++;
    }
}

/* The network loses it; both sides learn that at their time, or it is the kernel that tells both. */
static void lose_connection(struct client *client)
{
    struct world *world = client_world(client);
    bool unheard = world_chance(world, 200);
    NOTE(world, "%s loses its connection", client->name);
    world->counters->breaks++;
    world->counters->fast_releases += client->fast ? 1 : 0;
    if (unheard) {
        world_trouble(world, 2 * client->term_ms * US_PER_MS);
    }
    talk_break(client->stream, unheard ? NEVER : world_range_us(world, 1, 1000));
    client->notices_at = client->fast ? world->now : world->now + world_range_us(world, 0, 500);
    if (client->fast) {
        client_lose_stream(client);
    }
}

static void meet_trouble(struct client *client)
{
    struct world *world = client_world(client);
    switch (rng_below(&world->rng, 6)) {
    case 0:
        client->hung_until = (world->now + world_range_us(world, 10, 3 * client->term_ms)) | 1;
        NOTE(world, "%s hangs until %" PRId64 " ms", client->name, client->hung_until / US_PER_MS);
        world_trouble(world, 2 * client->term_ms * US_PER_MS); /* it may be elected meanwhile */
        world->counters->hangs++;
        break;
    case 1:
        client_die(client);
        break;
    case 2:
        finish(client, true);
        break;
    case 3:
        lose_connection(client);
        break;
    case 4:
        if (client->way == WAY_HTTP) { /* the agent sees an orderly close, and the client keeps working */
            NOTE(world, "the proxy of %s dies", client->name);
            world->counters->proxy_deaths++;
            talk_close(client->stream);
            client_lose_stream(client);
        }
        break;
    default:
        if (client->told && client->way == WAY_HOLD) {
            finish(client, false);
        }
        break;
    }
}

void holder_think(struct client *client)
{
    struct world *world = client_world(client);
    if (client->stream == NULL) {
        if (!world->ends && (world->now >= client->quiet_until || client_believes(client))) {
            open_stream(client);
        }
        return;
    }
    if (world->ends) {
        finish(client, true);
        return;
    }
    if (world->now >= client->finish_at && client->moves) { /* it goes on elsewhere */
        talk_close(client->stream);
        client_lose_stream(client);
        client->home = (client->home + 1) % world->n_agents;
        return;
    }
    if (world->now >= client->finish_at) {
        finish(client, false);
        return;
    }
    if (client->way == WAY_HOLD && world->now >= client->heartbeat_at) {
        say(client, false, false);
    }
    if (!world->calm && world_chance(world, world->weather.trouble_permille)) {
        meet_trouble(client);
    }
}

/* --- what it is told --- */

static void lead(struct client *client, const struct news *news)
{
    client->token = news->token;
    if (client->way == WAY_HOLD) {
        client_believe(client, news->token, client->sent[news->heartbeat % SSIM_HEARTBEATS],
                       news->expires_in);
    } else if (client->question == NULL) { /* the event may be old */
        client_extend(client);
    }
}

static void drain(struct client *client, const struct news *news)
{
    struct world *world = client_world(client);
    bool leaves = strcmp(news->code, "SHUTDOWN") == 0;
    world->counters->told_drain++;
    if (world_chance(world, 800)) { /* else it does not listen */
        client->finish_at = world->now + world_range_us(world, 0, news->expires_in + 200);
        client->moves = leaves && world_chance(world, 500);
    }
}

void holder_hear(struct client *client, const struct talk *stream, const struct news *news)
{
    struct world *world = client_world(client);
    check_told(client, news);
    switch (news->what) {
    case TOLD_ELECTED:
        world->counters->told_elected++;
        client->stopped = false;
        lead(client, news);
        break;
    case TOLD_RENEWED:
        if (!client->stopped) {
            lead(client, news);
        }
        break;
    case TOLD_DRAIN:
        if (!client->stopped) {
            drain(client, news);
        }
        break;
    case TOLD_LOST:
        world->counters->told_lost++;
        client_stop(client);
        client->finish_at = NEVER;
        break;
    case TOLD_END:
        client_lose_stream(client);
        client->home = (client->home + 1) % world->n_agents;
        client->quiet_until = world->now + world_range_us(world, 0, 200);
        break;
    case TOLD_STANDING:
    case TOLD_ANSWER:
        break;
    }
}
