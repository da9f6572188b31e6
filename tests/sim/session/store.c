/*
 * The store that all agents share: the memory store, at the end of a network. What each agent has of it delays questions
 * and answers, loses some, and tells what changed, as the stores do that agents share in earnest.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "model_store.h"
#include "ssim.h"

#define SWEEP_EVERY  (10 * US_PER_MS)
#define MAX_TERM_MS  60000
#define WALL_START   INT64_C(1767225600000000)
#define AFTERMATH_MS 2500 /* of a loss: the deadline, and until it is tried again */

/* A question of an agent, on its way. */
struct flight {
    struct flight *next;
    struct flight **link;
    struct agent *agent;
    struct election_request *asked; /* the agent's; NULL: it is answered */
    struct election_request copy;
    int64_t left_us; /* of the tenure, when it was decided */
    int64_t arrival;
};

/* Told to one agent: a change, or another agent's words. */
struct notice {
    struct agent *agent;
    uint64_t boot;
    struct election_event event;
    struct str said;
};

/* --- clocks --- */

static struct mono read_mono(void *arg)
{
    const struct world *world = arg;
    return (struct mono){world->now};
}

static struct wall read_wall(void *arg)
{
    const struct world *world = arg;
    return (struct wall){WALL_START + world->now};
}

/* --- answers --- */

static void forget(struct flight *flight)
{
    flight->asked = NULL;
    *flight->link = flight->next;
    if (flight->next != NULL) {
        flight->next->link = flight->link;
    }
}

static void refuse(struct flight *flight)
{
    struct election_request *request = flight->asked;
    forget(flight);
    election_request_clear(request, EA_UNAVAILABLE, STR("no answer"));
    request->done(request);
}

static void arrive_back(struct world *world, void *what, uint64_t number)
{
    struct flight *flight = what;
    struct agent *agent = flight->agent;
    if (flight->asked == NULL || !agent_listens(agent, arrive_back, what, number)) {
        return;
    }
    struct election_request *request = flight->asked;
    const struct election_request *copy = &flight->copy;
    forget(flight);
    request->err = copy->err;
    request->reason = copy->reason;
    request->elected = copy->elected;
    request->renewed = copy->renewed;
    request->lease = copy->lease;
    if (copy->lease.expires.us != 0) {
        request->lease.expires = mono_add_us(agent_now(agent), flight->left_us);
    }
    if (world->mutation == MUTATION_TOKENS_REPEAT && request->elected && !request->renewed) {
        request->lease.token = 1;
    }
    request->done(request);
    agent_wake(agent);
}

static void late(struct world *world, void *what, uint64_t number)
{
    struct flight *flight = what;
    if (flight->asked != NULL && world->mutation != MUTATION_STORE_KEEPS_SILENT &&
        agent_listens(flight->agent, late, what, number)) {
        struct agent *agent = flight->agent;
        refuse(flight);
        agent_wake(agent);
    }
}

/* --- questions --- */

static bool is_lost(struct world *world)
{
    if (world->calm || !world_chance(world, world->weather.loss_permille)) {
        return false;
    }
    world->counters->store_losses++;
    world_trouble(world, (AFTERMATH_MS + world->term_most_ms) * US_PER_MS);
    return true;
}

/* Nothing was heard of a handover: its agent goes on with it, for as long as it has patience. */
static void note_silence(struct world *world, const struct election_request *copy)
{
    if (copy->op == OP_HANDOVER) {
        struct facts *facts = facts_of(world, copy->election);
        int64_t over_at = world->now + (2 * world->term_most_ms + AFTERMATH_MS) * US_PER_MS;
        facts->moved_at = over_at > facts->moved_at ? over_at : facts->moved_at;
    }
}

static void decided(struct election_request *copy)
{
    struct flight *flight = copy->user;
    struct world *world = flight->agent->world;
    copy->lease.leader = arena_str(&world->arena, copy->lease.leader);
    flight->left_us = copy->lease.expires.us - world->now;
    if (!is_lost(world)) {
        world_at(world, world_arrival(world, &flight->arrival), arrive_back, flight, 0);
    } else {
        note_silence(world, copy);
    }
}

static void arrive(struct world *world, void *what, uint64_t number)
{
    struct flight *flight = what;
    if (world->store != NULL) {
        check_replica_pauses(flight->agent, &flight->copy);
        store_submit(world->store, 0, &flight->copy);
    }
}

/* The checks have to know who asked last when. */
static void note_question(struct agent *agent, const struct election_request *request)
{
    for (struct talk *stream = agent->streams; stream != NULL; stream = stream->next) {
        if (!stream->over && str_eq(str_of(stream->client->name), request->candidate) &&
            stream->client->election == (unsigned)(request->election.p[1] - '0')) {
            stream->asks = agent->world->now;
            stream->offered = request->op == OP_HANDOVER;
        }
    }
}

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    struct agent *agent = CONTAINER_OF(store, struct agent, store);
    struct world *world = agent->world;
    assert(request->op != OP_INFO && request->op != OP_LIST);
    if (agent->dead) {
        election_request_clear(request, EA_UNAVAILABLE, STR("the agent is dead"));
        request->done(request);
        return;
    }
    struct flight *flight = arena_zalloc(&world->arena, sizeof *flight);
    struct election_request *copy = &flight->copy;
    *copy = *request;
    copy->kind = arena_str(&world->arena, request->kind);
    copy->election = arena_str(&world->arena, request->election);
    copy->candidate = arena_str(&world->arena, request->candidate);
    copy->from = arena_str(&world->arena, request->from);
    int64_t deadline = ticker_when(&agent->mono, request->deadline.us);
    if (world->mutation == MUTATION_GIVEN_BACK_ANYHOW) {
        copy->version = (struct lease_version){0};
    }
    copy->deadline = (struct mono){deadline};
    copy->start = (struct mono){world->now};
    copy->arena = &world->arena;
    copy->done = decided;
    copy->user = flight;
    flight->agent = agent;
    flight->asked = request;
    flight->next = agent->flights;
    flight->link = &agent->flights;
    if (flight->next != NULL) {
        flight->next->link = &flight->next;
    }
    agent->flights = flight;
    NOTE(world, "agent %u asks: %s %.*s by %.*s t=%" PRIu64, agent->index, election_op_name(request->op),
         STR_ARG(copy->election), STR_ARG(copy->candidate), request->token);
    if (request->op == OP_CAMPAIGN || request->op == OP_HANDOVER) {
        note_question(agent, copy);
    }
    if (!is_lost(world)) {
        world_at(world, world_arrival(world, &flight->arrival), arrive, flight, 0);
    } else {
        note_silence(world, copy);
    }
    world_at(world, deadline, late, flight, 0);
}

/* --- news --- */

static void hear(struct world *world, void *what, uint64_t number)
{
    struct notice *notice = what;
    struct agent *agent = notice->agent;
    if (!agent->up || agent->boot != notice->boot || !agent_listens(agent, hear, what, number)) {
        return;
    }
    if (notice->said.n > 0) {
        api_peer_message(agent->api, notice->said);
    } else {
        api_event(agent->api, &notice->event);
    }
    agent_wake(agent);
}

static void tell_all(struct world *world, const struct notice *notice)
{
    for (unsigned i = 0; i < world->n_agents; i++) {
        struct agent *agent = &world->agents[i];
        if (agent->up && !agent->dead && agent->watches && !is_lost(world)) {
            struct notice *own = arena_zalloc(&world->arena, sizeof *own);
            *own = *notice;
            own->agent = agent;
            own->boot = agent->boot;
            world_at(world, world_arrival(world, &agent->last_news), hear, own, 0);
        }
    }
}

static void on_event(void *user, unsigned worker, const struct election_event *event)
{
    struct world *world = user;
    struct facts *facts = facts_of(world, event->election);
    NOTE(world, "store: %.*s %s %.*s t=%" PRIu64, STR_ARG(event->election),
         election_action_name(event->action), STR_ARG(event->leader), event->token);
    operator_note_event(world, event);
    if (event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER) {
        facts->token = event->token;
        facts->renewed_at = 0;
        facts->granted_at = world->now;
        facts->kept = str_eq(event->leader, event->previous) && event->action == ACTION_HANDED_OVER;
    } else {
        facts->token = 0;
        facts->ended_at = world->now;
        if (event->action == ACTION_RESIGNED) {
            facts->resigned = event->token;
            check_resignation(world, event);
        }
        (void)snprintf(facts->ended, sizeof facts->ended, "%.*s", STR_ARG(event->leader));
    }
    struct notice notice = {.event = *event};
    notice.event.kind = arena_str(&world->arena, event->kind);
    notice.event.election = arena_str(&world->arena, event->election);
    notice.event.leader = arena_str(&world->arena, event->leader);
    notice.event.previous = arena_str(&world->arena, event->previous);
    tell_all(world, &notice);
}

static void say(struct store *store, unsigned worker, struct str kind, struct str election, struct str text)
{
    struct agent *agent = CONTAINER_OF(store, struct agent, store);
    struct world *world = agent->world;
    if (!agent->dead) {
        world->counters->pleas++;
        check_waiter_is_quiet(agent, text);
        NOTE(world, "agent %u says: %.*s", agent->index, STR_ARG(text));
        struct notice notice = {.said = arena_str(&world->arena, text)};
        tell_all(world, &notice);
    }
}

static void subscribe(struct store *store, unsigned mask)
{
    CONTAINER_OF(store, struct agent, store)->watches |= (mask & STORE_EVENTS) != 0;
}

static void status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.state = STORE_UP};
}

static void count(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
}

/* --- life --- */

static const struct store_ops ops = {
    .name = "sim",
    .submit = submit,
    .status = status,
    .count = count,
    .sharing = STORE_SHARED,
    .peers = {.publish = say, .subscribe = subscribe},
};

/* Of an agent that has its store to itself, which tells nobody anything. */
static const struct store_ops own_ops = {
    .name = "sim",
    .submit = submit,
    .status = status,
    .count = count,
    .sharing = STORE_EXCLUSIVE,
    .peers = {.subscribe = subscribe},
};

void store_connect(struct agent *agent)
{
    bool shares = agent->world->n_agents > 1;
    agent->store = (struct store){.ops = shares ? &ops : &own_ops, .clock = &agent->clock};
    /* A real agent subscribes when it starts. */
    agent->watches = agent->world->weather.step_downs || agent->world->weather.repeats_calls;
    agent->flights = NULL;
    agent->last_news = 0;
}

void store_disconnect(struct agent *agent)
{
    while (agent->flights != NULL) {
        refuse(agent->flights);
    }
}

static void sweep(struct world *world, void *what, uint64_t number)
{
    model_store_sweep(world->store);
    world_at(world, world->now + SWEEP_EVERY, sweep, NULL, 0);
}

void store_begin(struct world *world)
{
    struct error error = ERROR_NONE;
    world->clock = (struct clock){.mono = read_mono, .wall = read_wall, .arg = world};
    struct store_options options = {.n_workers = 1,
                                    .clock = &world->clock,
                                    .max_term_ms = MAX_TERM_MS,
                                    .on_event = on_event,
                                    .user = world};
    if (store_open_driver(&world->store, &model_store_ops, &options, &error) != EA_OK) {
        (void)fprintf(stderr, "ssim: %s\n", error.text);
        abort();
    }
    world_at(world, world->now, sweep, NULL, 0);
}

void store_end(struct world *world)
{
    store_close(world->store);
    world->store = NULL;
}
