/*
 * The program of the simulation of sessions. What it is told besides: front.h.
 *
 *     ssim --seeds N
 *     ssim --strict ...              what is known to be open (checks.c) fails, too
 *     ssim --mutations --seeds N
 */
#include <stdio.h>
#include <stdlib.h>

#include "../front.h"
#include "base/mem.h"
#include "ssim.h"

/* A run of fewer may miss something by chance. */
#define COUNTED_SEEDS 100

static const struct front_mutation mutations[MUTATION_COUNT] = {
    {"NONE", "nothing is broken", ""},
#define MUTATION(name, what, checks) {#name, what, checks},
#include "mutations.def"
#undef MUTATION
};

static void play(void *user, uint64_t seed, unsigned mutation, bool tracing)
{
    world_run(user, seed, (enum mutation)mutation, tracing);
}

static bool count(const void *user)
{
    const struct world *world = user;
    bool all = true;
#define COUNTER(name) all = front_count(#name, world->counters->name) && all;
    SSIM_COUNTERS(COUNTER)
#undef COUNTER
    return all;
}

static bool run_mutations(const struct front *front)
{
    bool all = true;
    for (unsigned m = MUTATION_NONE + 1; m < MUTATION_COUNT; m++) {
        all = front_catch(front, m) && all;
    }
    return all;
}

int main(int argc, char **argv)
{
    bool strict = false;
    struct front front = {.again = "ssim",
                          .mutations = mutations,
                          .n_mutations = MUTATION_COUNT,
                          .play = play,
                          .count = count,
                          .counted_seeds = COUNTED_SEEDS};
    const struct front_option own[] = {{"--strict", .flag = &strict}, {NULL}};
    if (!front_read(&front, own, argc, argv)) {
        (void)fprintf(stderr, "usage: ssim [--mutations] [--strict] " FRONT_USAGE "\n");
        return 2;
    }
    struct counters counters = {0};
    struct world *world = mem_zalloc(sizeof *world);
    front.trace = mem_zalloc(sizeof *front.trace);
    front.user = world;
    world->counters = &counters;
    world->trace = front.trace;
    world->strict = strict;
    bool good = front.all_mutations ? run_mutations(&front) : front_play(&front);
    mem_free(world->events);
    mem_free(world);
    mem_free(front.trace);
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
