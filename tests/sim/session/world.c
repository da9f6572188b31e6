/* Time, chance, and the course of a run: see ssim.h. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "faults.h"

#define START_US   INT64_C(10000000)
#define FAST_MOST  (3 * US_PER_MS)
#define LOOK_EVERY (50 * US_PER_MS)
#define LONGEST_MS 1000 /* of a slow message */

/* --- events: a heap, earliest first --- */

static bool earlier(const struct event *a, const struct event *b)
{
    return a->at != b->at ? a->at < b->at : a->order < b->order;
}

void world_at(struct world *world, int64_t at, void (*run)(struct world *world, void *what, uint64_t number),
              void *what, uint64_t number)
{
    struct event event = {at > world->now ? at : world->now, world->orders++, run, what, number};
    if (world->n_events == world->events_capacity) {
        world->events_capacity = world->events_capacity * 2 + 256;
        world->events = mem_realloc(world->events, world->events_capacity * sizeof world->events[0]);
    }
    size_t i = world->n_events++;
    while (i > 0 && earlier(&event, &world->events[(i - 1) / 2])) {
        world->events[i] = world->events[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    world->events[i] = event;
}

static struct event take_next(struct world *world)
{
    struct event first = world->events[0];
    struct event last = world->events[--world->n_events];
    size_t i = 0;
    for (;;) {
        size_t child = 2 * i + 1;
        if (child + 1 < world->n_events && earlier(&world->events[child + 1], &world->events[child])) {
            child++;
        }
        if (child >= world->n_events || !earlier(&world->events[child], &last)) {
            break;
        }
        world->events[i] = world->events[child];
        i = child;
    }
    world->events[i] = last;
    return first;
}

static void run_until(struct world *world, int64_t at)
{
    while (world->n_events > 0 && world->events[0].at <= at && !trace_failed(world->trace)) {
        struct event event = take_next(world);
        assert(event.at >= world->now);
        world->now = event.at;
        event.run(world, event.what, event.number);
        check_invariants(world);
    }
    world->now = at;
}

/* --- chance --- */

bool world_chance(struct world *world, unsigned permille)
{
    return rng_below(&world->rng, 1000) < permille;
}

int64_t world_range_us(struct world *world, int64_t least_ms, int64_t most_ms)
{
    return rng_range(&world->rng, least_ms * US_PER_MS, most_ms * US_PER_MS);
}

int64_t world_arrival(struct world *world, int64_t *last)
{
    bool slow = !world->calm && world_chance(world, 10 * world->weather.slow_percent);
    int64_t most_us = slow ? world->weather.slow_us : FAST_MOST;
    int64_t at = world->now + rng_range(&world->rng, 50, most_us);
    at = at > *last ? at : *last + 2;
    *last = at & ~INT64_C(1);
    return *last;
}

void world_trouble(struct world *world, int64_t for_us)
{
    int64_t until = world->now + for_us;
    world->troubled = until > world->troubled ? until : world->troubled;
}

struct ticker world_clock(struct world *world)
{
    return (struct ticker){.offset_us = rng_range(&world->rng, 0, 100 * START_US),
                           .rate_ppm = rng_range(&world->rng, -4900, 4900)};
}

struct facts *facts_of(struct world *world, struct str election)
{
    assert(election.n == 2 && election.p[0] == 'e');
    return &world->facts[election.p[1] - '0'];
}

/* --- a run --- */

static void pick_weather(struct world *world)
{
    struct rng *rng = &world->rng;
    bool rough = world_chance(world, 700);
    world->n_agents = (unsigned)rng_range(rng, 1, SSIM_AGENTS);
    world->n_elections = (unsigned)rng_range(rng, 1, SSIM_ELECTIONS);
    world->n_clients = (unsigned)rng_range(rng, 3, SSIM_CLIENTS);
    world->weather = (struct weather){
        .trouble_permille = rough ? (unsigned)rng_range(rng, 2, 40) : 0,
        .slow_percent = rough ? (unsigned)rng_range(rng, 0, 10) : 0,
        .slow_us = world_range_us(world, 10, LONGEST_MS),
        .loss_permille = rough && world_chance(world, 500) ? (unsigned)rng_range(rng, 1, 30) : 0,
        .fault_every_us = rough && world_chance(world, 600) ? world_range_us(world, 2000, 10000) : 0,
        .handover_every_us = world_chance(world, 500) ? world_range_us(world, 2000, 10000) : 0,
        .overrides = world_chance(world, 300),
        .twins = world_chance(world, 200),
        .is_rough = rough,
    };
    world->weather.step_downs = world_chance(world, rough ? 200 : 500);
    world->weather.is_private = world->weather.step_downs && world_chance(world, 400);
    world->weather.repeats_calls = world_chance(world, 250);
    if (world->weather.step_downs) {
        world->weather.handover_every_us = world_range_us(world, 4000, 10000);
    }
    bool has_options = world_chance(world, 500);
    for (unsigned i = 0; i < world->n_elections; i++) {
        struct election_options options = {
            .fail_back_delay_ms = (int32_t)rng_range(rng, 0, 3000),
            .min_tenure_ms = (int32_t)rng_range(rng, 0, 5000),
            .lock_delay_ms = (int32_t)rng_range(rng, 0, 1500),
        };
        world->facts[i].options = has_options ? options : (struct election_options){0};
        world->facts[i].served = world->now;
    }
}

static void look(struct world *world, void *what, uint64_t number)
{
    check_time(world);
    world_at(world, world->now + LOOK_EVERY, look, NULL, 0);
}

static void fault(struct world *world, void *what, uint64_t number)
{
    if (!world->calm) {
        agent_fault(world);
        world_at(world, world->now + rng_range(&world->rng, 1, 2 * world->weather.fault_every_us), fault,
                 NULL, 0);
    }
}

static void start(struct world *world)
{
    store_begin(world);
    for (unsigned i = 0; i < world->n_agents; i++) {
        world->agents[i] = (struct agent){.world = world, .index = i, .boot = 0};
        agent_boot(&world->agents[i]);
    }
    for (unsigned i = 0; i < world->n_clients; i++) {
        client_init(world, i);
    }
    world->clients[SSIM_CLIENTS] =
        (struct client){.index = SSIM_CLIENTS, .name = "admin", .election = NO_ELECTION};
    world_at(world, world->now, look, NULL, 0);
    if (world->weather.fault_every_us > 0) {
        world_at(world, world->now + world->weather.fault_every_us, fault, NULL, 0);
    }
    if (world->weather.handover_every_us > 0) {
        world_at(world, world->now + world->weather.handover_every_us, operator_think, NULL, 0);
    }
}

void world_run(struct world *world, uint64_t seed, enum mutation mutation, bool tracing)
{
    struct world fresh = {
        .trace = world->trace,
        .tracing = tracing,
        .counters = world->counters,
        .mutation = mutation,
        .strict = world->strict,
        .now = START_US,
        .events = world->events,
        .events_capacity = world->events_capacity,
    };
    *world = fresh;
    faults_now = mutation;
    arena_init(&world->arena, NULL, 0);
    rng_seed(&world->rng, seed);
    pick_weather(world);
    NOTE(world, "seed %" PRIu64 ": %u agents, %u clients, %u elections", seed, world->n_agents,
         world->n_clients, world->n_elections);
    start(world);
    run_until(world, world->now + world_range_us(world, 15000, 30000));
    world->calm = true;
    run_until(world, world->now + world_range_us(world, 15000, 25000));
    world->ends = true;
    run_until(world, world->now + world_range_us(world, 3000, 5000));
    for (unsigned i = 0; i < world->n_agents; i++) {
        agent_crash(&world->agents[i]);
    }
    store_end(world);
    arena_reset(&world->arena);
}
