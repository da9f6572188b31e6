#include "front.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/str.h"

/* --- the command line --- */

static const struct front_option *find_option(const struct front_option *options, const char *name)
{
    while (options->name != NULL && strcmp(options->name, name) != 0) {
        options++;
    }
    return options;
}

static bool find_mutation(struct front *front, const char *name)
{
    for (unsigned i = 0; i < front->n_mutations && name != NULL; i++) {
        if (strcmp(front->mutations[i].name, name) == 0) {
            front->mutation = i;
            return true;
        }
    }
    return name == NULL;
}

bool front_read(struct front *front, const struct front_option *own, int argc, char **argv)
{
    const char *mutation = NULL;
    const struct front_option common[] = {
        {"--seeds", .number = &front->seeds},
        {"--from", .number = &front->from},
        {"--mutation", .word = &mutation},
        {"--mutations", .flag = &front->all_mutations},
        {"--keep-going", .flag = &front->keep_going},
        {"--trace", .flag = &front->loud},
        {NULL},
    };
    front->seeds = 100;
    front->from = 1;
    for (int i = 1; i < argc; i++) {
        const struct front_option *option = find_option(common, argv[i]);
        option = option->name != NULL ? option : find_option(own, argv[i]);
        const char *value = argv[i + 1]; /* NULL behind the last */
        if (option->flag != NULL) {
            *option->flag = true;
        } else if (option->name == NULL || value == NULL) {
            return false;
        } else if (option->word != NULL) {
            *option->word = value;
            i++;
        } else if (str_to_u64(str_of(value), option->number)) {
            i++;
        } else {
            return false;
        }
    }
    return find_mutation(front, mutation);
}

/* --- seeds --- */

static void play(const struct front *front, uint64_t seed, unsigned mutation, bool tracing)
{
    trace_reset(front->trace, front->loud);
    front->play(front->user, seed, mutation, tracing);
}

/* The seed that has just failed. */
static void show(const struct front *front, uint64_t seed)
{
    if (!front->loud) { /* the same again, with everything written down */
        play(front, seed, front->mutation, true);
        trace_print(front->trace);
    }
    (void)printf("FAILED %s\nto see it again: %s --from %" PRIu64 " --seeds 1 --mutation %s --trace\n",
                 front->trace->failed, front->again, seed, front->mutations[front->mutation].name);
}

bool front_count(const char *name, uint64_t n)
{
    (void)printf("  %-24s %" PRIu64 "\n", name, n);
    return n > 0;
}

bool front_play(const struct front *front)
{
    uint64_t failures = 0;
    for (uint64_t seed = front->from; seed < front->from + front->seeds; seed++) {
        play(front, seed, front->mutation, front->loud);
        if (!trace_failed(front->trace)) {
            continue;
        }
        failures++;
        if (!front->keep_going) {
            show(front, seed);
            return false;
        }
        (void)printf("%" PRIu64 ": %s\n", seed, front->trace->failed);
        (void)fflush(stdout);
    }
    bool counted = front->count == NULL || front->count(front->user) || front->seeds < front->counted_seeds;
    (void)printf("%s: %" PRIu64 " seeds, %" PRIu64 " fail\n", front->again, front->seeds, failures);
    if (!counted) {
        (void)printf("FAILED: some of this never happened, so nothing was checked by it\n");
    }
    return counted && failures == 0;
}

/* --- broken on purpose --- */

/* Is the failed check among those that may find the mutation? */
static bool is_expected(const char *checks, const char *failed)
{
    size_t n = strcspn(failed, ":");
    bool found = *checks == '\0' || strcmp(checks, OPEN) == 0;
    for (const char *at = checks; *at != '\0' && !found; at += strcspn(at, " "), at += strspn(at, " ")) {
        found = strcspn(at, " ") == n && strncmp(at, failed, n) == 0;
    }
    return found;
}

bool front_catch(const struct front *front, unsigned mutation)
{
    const struct front_mutation *row = &front->mutations[mutation];
    bool open = strcmp(row->checks, OPEN) == 0;
    uint64_t seed = front->from - 1;
    do {
        play(front, ++seed, mutation, front->loud);
    } while (!trace_failed(front->trace) && seed < front->from + front->seeds - 1);
    if (!trace_failed(front->trace)) {
        (void)printf("%s: %s: no seed up to %" PRIu64 " notices %s: %s\n", open ? "open" : "FAILED",
                     front->again, seed, row->name, row->what);
        return open;
    }
    bool expected = is_expected(row->checks, front->trace->failed);
    (void)printf("%s %s in seed %" PRIu64 " of %s: %s\n",
                 expected ? "caught" : "FAILED, caught by chance:", row->name, seed, front->again,
                 front->trace->failed);
    return expected;
}
