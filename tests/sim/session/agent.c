/* An agent's process: the product's API on loops whose clock is the world's. It dies, is stopped and goes on, and shuts down. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "ssim.h"

#define WALL_START_US INT64_C(1767225600000000)
#define MIN_TERM_MS   100
#define MAX_TERM_MS   60000
#define TIMEOUT_MS    1000
/* A process that shuts down ends by then. */
#define SHUTDOWN_MS 3000
/* What it takes until whoever was at a dead agent has found another. */
#define AFTERMATH_US (2000 * US_PER_MS)

static struct mono read_mono(void *arg)
{
    const struct agent *agent = arg;
    return (struct mono){ticker_read(&agent->mono, agent->world->now) + agent->ahead_us};
}

static struct wall read_wall(void *arg)
{
    const struct agent *agent = arg;
    return (struct wall){WALL_START_US + ticker_read(&agent->wall, agent->world->now)};
}

struct mono agent_now(const struct agent *agent)
{
    return clock_mono(&agent->clock);
}

/* --- turns --- */

static void step(struct agent *agent)
{
    bool any;
    do {
        any = false;
        for (unsigned i = 0; i < agent->n_workers; i++) {
            any = loop_step(agent->loops[i]) || any;
        }
    } while (any);
}

static void turn(struct world *world, void *what, uint64_t number);

static void plan(struct agent *agent, int64_t at)
{
    if (at < agent->turn_at) {
        agent->turn_at = at;
        world_at(agent->world, at, turn, agent, agent->boot);
    }
}

static void turn(struct world *world, void *what, uint64_t number)
{
    struct agent *agent = what;
    if (!agent->up || agent->boot != number || world->now < agent->turn_at) {
        return;
    }
    agent->turn_at = NEVER;
    if (world->now <= agent->paused_until) { /* what waited for it is read first */
        plan(agent, agent->paused_until + 1);
        return;
    }
    step(agent);
    struct mono next = MONO_NEVER;
    for (unsigned i = 0; i < agent->n_workers; i++) {
        next = mono_min(next, loop_next(agent->loops[i]));
    }
    if (next.us != MONO_NEVER.us) {
        int64_t at = ticker_when(&agent->mono, next.us);
        plan(agent, at > world->now ? at : world->now + US_PER_MS);
    }
}

void agent_wake(struct agent *agent)
{
    plan(agent, agent->world->now);
}

bool agent_listens(struct agent *agent, void (*run)(struct world *world, void *what, uint64_t number),
                   void *what, uint64_t number)
{
    if (agent->world->now >= agent->paused_until) {
        return true;
    }
    world_at(agent->world, agent->paused_until, run, what, number);
    return false;
}

/* --- life --- */

static void open_loops(struct agent *agent)
{
    struct world *world = agent->world;
    static const double buckets[] = {0.001, 0.1};
    agent->n_workers = (unsigned)rng_range(&world->rng, 1, SSIM_WORKERS);
    for (unsigned i = 0; i < agent->n_workers; i++) {
        struct loop_options options = {.index = i, .clock = &agent->clock, .seed = rng_next(&world->rng) | 1};
        if (loop_new(&agent->loops[i], &options, NULL) != EA_OK) {
            (void)fputs("ssim: the kernel gives no event loop\n", stderr);
            abort();
        }
    }
    agent->metrics = metrics_new(&(struct metrics_options){.workers = agent->n_workers,
                                                           .agent = STR("sim"),
                                                           .buckets = buckets,
                                                           .n_buckets = 2,
                                                           .version = "1",
                                                           .commit = "c"});
}

void agent_boot(struct agent *agent)
{
    struct world *world = agent->world;
    agent->boot++;
    agent->up = true;
    agent->dead = false;
    agent->leaves = false;
    agent->paused_until = 0;
    agent->turn_at = NEVER;
    agent->ahead_us = 0;
    agent->clock = (struct clock){.mono = read_mono, .wall = read_wall, .arg = agent};
    agent->mono = world_clock(world);
    agent->wall = (struct ticker){.offset_us = rng_range(&world->rng, 0, 5000 * US_PER_MS)};
    open_loops(agent);
    store_connect(agent);
    agent->api = api_new(&(struct api_options){
        .store = &agent->store,
        .metrics = agent->metrics,
        .loops = agent->loops,
        .n_workers = agent->n_workers,
        .min_term_ms = MIN_TERM_MS,
        .max_term_ms = MAX_TERM_MS,
        .operation_timeout_ms = TIMEOUT_MS,
        .is_private = world->weather.is_private,
    });
    for (unsigned i = 0; i < agent->n_workers; i++) {
        agent->servers[i] = http_server_new(&(struct http_server_options){
            .loop = agent->loops[i],
            .limits = http_limits_default,
            .handler = &api_handler,
            .user = api_worker(agent->api, i),
        });
    }
    NOTE(world, "agent %u starts with %u lanes", agent->index, agent->n_workers);
    agent_wake(agent);
}

static void boot(struct world *world, void *what, uint64_t number)
{
    struct agent *agent = what;
    if (!agent->up && agent->boot == number) {
        agent_boot(agent);
    }
}

/* Nothing that the process does from here on is seen by anybody; its memory is given back in order. */
void agent_crash(struct agent *agent)
{
    if (!agent->up) {
        return;
    }
    agent->dead = true;
    store_disconnect(agent);
    for (struct talk *stream = agent->streams; stream != NULL; stream = stream->next) {
        talk_reset(stream);
    }
    api_set_draining(agent->api);
    for (unsigned i = 0; i < 100; i++) {
        step(agent);
        agent->ahead_us += 100 * US_PER_MS;
    }
    while (agent->streams != NULL) {
        struct talk *stream = agent->streams;
        agent->streams = stream->next;
        talk_free(stream);
    }
    for (unsigned i = 0; i < agent->n_workers; i++) {
        http_server_free(agent->servers[i]);
    }
    api_free(agent->api);
    metrics_free(agent->metrics);
    for (unsigned i = 0; i < agent->n_workers; i++) {
        loop_free(agent->loops[i]);
    }
    agent->up = false;
}

static void end(struct agent *agent)
{
    struct world *world = agent->world;
    int64_t away_us = world_range_us(world, 100, 3000);
    world_trouble(world, away_us + AFTERMATH_US);
    agent_crash(agent);
    world_at(world, world->now + away_us, boot, agent, agent->boot);
}

static void exit_now(struct world *world, void *what, uint64_t number)
{
    struct agent *agent = what;
    if (agent->up && agent->boot == number) {
        NOTE(world, "agent %u has shut down", agent->index);
        end(agent);
    }
}

void agent_fault(struct world *world)
{
    struct agent *agent = &world->agents[rng_below(&world->rng, world->n_agents)];
    unsigned dice = (unsigned)rng_below(&world->rng, 3);
    if (!agent->up || agent->leaves || world->now < agent->paused_until) {
        return;
    }
    if (dice == 0) {
        NOTE(world, "agent %u crashes", agent->index);
        world->counters->agent_crashes++;
        end(agent);
    } else if (dice == 1) {
        int64_t pause_us = world_range_us(world, 50, 5000);
        NOTE(world, "agent %u is stopped for %" PRId64 " ms", agent->index, pause_us / US_PER_MS);
        world->counters->agent_pauses++;
        agent->paused_until = (world->now + pause_us) | 1;
        world_trouble(world, pause_us + AFTERMATH_US);
    } else {
        NOTE(world, "agent %u shuts down", agent->index);
        world->counters->agent_shutdowns++;
        agent->leaves = true;
        api_set_draining(agent->api);
        agent_wake(agent);
        world_trouble(world, SHUTDOWN_MS * US_PER_MS + AFTERMATH_US);
        world_at(world, world->now + SHUTDOWN_MS * US_PER_MS, exit_now, agent, agent->boot);
    }
}
