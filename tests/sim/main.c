/*
 * The simulation's program: clients, network, crashes. What it is told besides: front.h.
 *
 *     sim --seeds N [--rules model|table|both]
 *     sim --differ --seeds N        the reference model beside the lease table
 *     sim --mutations --seeds N
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "differ.h"
#include "front.h"
#include "sim.h"

/* A run of fewer may miss something by chance. */
#define COUNTED_SEEDS 100

static const struct front_mutation mutations[MUTATION_COUNT] = {
    {"NONE", "nothing is broken", ""},
#define MUTATION(name, what, checks) {#name, what, checks},
#include "mutations.def"
#undef MUTATION
};

static const char *const rules_names[] = {"model", "table"};

struct game {
    enum decider_rules rules;
    struct sim_counters counters;
    struct trace *trace;
};

static void play(void *user, uint64_t seed, unsigned mutation, bool tracing)
{
    struct game *game = user;
    sim_run(seed, game->rules, (enum mutation)mutation, &game->counters, game->trace);
}

static void play_beside(void *user, uint64_t seed, unsigned mutation, bool tracing)
{
    const struct game *game = user;
    differ_run(seed, game->trace);
}

static bool count(const void *user)
{
    const struct game *game = user;
    bool all = true;
#define COUNTER(name) all = front_count(#name, game->counters.name) && all;
    SIM_COUNTERS(COUNTER)
    if (game->rules == RULES_LEASE_TABLE) {
        SIM_LEASE_TABLE_COUNTERS(COUNTER)
    }
#undef COUNTER
    return all;
}

static bool run_mutations(const struct front *front, enum decider_rules rules)
{
    bool all = true;
    for (unsigned m = MUTATION_NONE + 1; m < MUTATION_COUNT; m++) {
        if (rules == RULES_MODEL && m == MUTATION_FAILURE_FORGETS_LATER) {
            continue; /* the model has no disk that could fail */
        }
        all = front_catch(front, m) && all;
    }
    return all;
}

static bool run_rules(const struct front *told, enum decider_rules rules)
{
    struct game game = {.rules = rules, .trace = told->trace};
    struct front front = *told;
    char again[32];
    (void)snprintf(again, sizeof again, "sim --rules %s", rules_names[rules]);
    front.again = again;
    front.play = play;
    front.count = count;
    front.counted_seeds = COUNTED_SEEDS;
    front.user = &game;
    return front.all_mutations ? run_mutations(&front, rules) : front_play(&front);
}

static bool run_differ(const struct front *told)
{
    struct game game = {.trace = told->trace};
    struct front front = *told;
    front.again = "sim --differ";
    front.play = play_beside;
    front.user = &game;
    return front_play(&front);
}

int main(int argc, char **argv)
{
    const char *rules = "both";
    bool differ = false;
    struct front front = {.mutations = mutations, .n_mutations = MUTATION_COUNT};
    const struct front_option own[] = {
        {"--rules", .word = &rules},
        {"--differ", .flag = &differ},
        {"--loud", .flag = &front.loud},
        {NULL},
    };
    bool good = front_read(&front, own, argc, argv);
    bool both = strcmp(rules, "both") == 0;
    bool one =
        strcmp(rules, rules_names[RULES_MODEL]) == 0 || strcmp(rules, rules_names[RULES_LEASE_TABLE]) == 0;
    if (!good || (!both && !one)) {
        (void)fprintf(stderr,
                      "usage: sim [--differ | --mutations] [--rules model|table|both] " FRONT_USAGE "\n");
        return 2;
    }
    front.trace = mem_zalloc(sizeof *front.trace);
    good = !differ || run_differ(&front);
    for (unsigned i = 0; i < 2 && good && !differ; i++) {
        good = (!both && strcmp(rules, rules_names[i]) != 0) || run_rules(&front, (enum decider_rules)i);
    }
    mem_free(front.trace);
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
