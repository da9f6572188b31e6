/*
 * Runs the property test of scripts.h. tests/sim/front.h describes the options.
 *
 *     redis-scripts --seeds N
 *     redis-scripts --mutations    checks that each mutation of the model is detected
 */
#include <stdio.h>
#include <stdlib.h>

#include "../../sim/front.h"
#include "base/mem.h"
#include "scripts.h"

#define STEPS         100 /* per seed */
#define PIPELINE_MAX  3   /* calls per step */
#define COUNTED_SEEDS 100 /* a shorter run may miss an outcome */

static const struct front_mutation mutations[MUTATION_COUNT] = {
    {"NONE", "nothing is broken", ""},
#define MUTATION(name, what, checks) {#name, what, ""},
#include "../../sim/quorum/mutations.def"
#undef MUTATION
};

/* The mutations of node.c come first in mutations.def. */
#define MODEL_MUTATIONS (MUTATION_EVICTION_POLLED + 1)

/* --- Coverage --- */

#define R(result) (1U << QUORUM_##result)
/* The results that command.h specifies. */
static const unsigned specified[QUORUM_VERB_COUNT] = {
    [QUORUM_SET] = R(NEW) | R(NAME),
    [QUORUM_PEEK] = R(NONE) | R(NAME),
    [QUORUM_CLAIM] = R(OK) | R(NO) | R(CHANGED) | R(LOW) | R(RECOVERING),
    [QUORUM_RENEW] = R(OK) | R(UNCOMMITTED) | R(OTHER) | R(MISSING) | R(RECOVERING),
    [QUORUM_REPAIR] = R(OK) | R(LOW) | R(OTHER) | R(RECOVERING),
    [QUORUM_UNDO] = R(OK),
    [QUORUM_RESIGN] = R(OK) | R(NONE) | R(NO),
    [QUORUM_HANDOVER] = R(OK) | R(NO) | R(LOW) | R(RECOVERING),
    [QUORUM_UNDO_HANDOVER] = R(OK),
    [QUORUM_UNDO_RENEW] = R(OK),
    [QUORUM_READ] = R(NONE) | R(NAME) | R(RECOVERING),
    [QUORUM_TERM] = R(OK),
    [QUORUM_NODE_READ] = R(OK),
    [QUORUM_NODE_MARK] = R(OK) | R(CHANGED),
    [QUORUM_NODE_RAISE] = R(OK) | R(RECOVERING),
};
#undef R

/* Cases that a result does not show. Those of batches count pairs of successful commands. */
#define CASES(CASE)           \
    CASE(undo_deletes)        \
    CASE(undo_lowers_fence)   \
    CASE(handover_reverted)   \
    CASE(handover_deleted)    \
    CASE(renewal_reverted)    \
    CASE(renewal_deleted)     \
    CASE(fence_without_lease) \
    CASE(eviction_reported)   \
    CASE(claims_mix_terms)    \
    CASE(claims_repeat_name)  \
    CASE(renewals_mix_terms)  \
    CASE(renewals_mix_owners) \
    CASE(renewals_repeat_name)

static struct {
    uint64_t results[QUORUM_VERB_COUNT][QUORUM_RESULT_COUNT];
#define CASE(name) uint64_t name;
    CASES(CASE)
#undef CASE
} counts;

static void count_command(const struct flight *flight, const struct keys *before, const struct keys *after)
{
    enum quorum_verb verb = flight->copy.verb;
    bool deleted = before->lease != NOBODY && after->lease == NOBODY;
    counts.results[verb][flight->reply.result]++;
    counts.undo_deletes += verb == QUORUM_UNDO && deleted;
    counts.undo_lowers_fence += verb == QUORUM_UNDO && after->fence < before->fence;
    counts.handover_reverted += verb == QUORUM_UNDO_HANDOVER && !deleted && after->lease != before->lease;
    counts.handover_deleted += verb == QUORUM_UNDO_HANDOVER && deleted;
    counts.renewal_reverted +=
        verb == QUORUM_UNDO_RENEW && !deleted && after->lease_expires_ms < before->lease_expires_ms;
    counts.renewal_deleted += verb == QUORUM_UNDO_RENEW && deleted;
    counts.fence_without_lease +=
        verb == QUORUM_RESIGN && before->lease == NOBODY && after->fence > before->fence;
    counts.eviction_reported += flight->reply.evicted;
}

static void count_batch(const struct script_call *call)
{
    for (size_t i = 0; i < call->n; i++) {
        for (size_t k = 0; k < i; k++) {
            const struct flight *a = &call->commands[i].flight;
            const struct flight *b = &call->commands[k].flight;
            bool succeeded = a->reply.result == QUORUM_OK && b->reply.result == QUORUM_OK;
            bool claims = succeeded && a->copy.verb == QUORUM_CLAIM;
            bool renewals = succeeded && a->copy.verb == QUORUM_RENEW;
            bool same = a->election == b->election;
            counts.claims_mix_terms += claims && !same && a->copy.term_ms != b->copy.term_ms;
            counts.claims_repeat_name += claims && same;
            counts.renewals_mix_terms += renewals && !same && a->copy.term_ms != b->copy.term_ms;
            counts.renewals_mix_owners += renewals && !quorum_owner_equal(a->copy.owner, b->copy.owner);
            counts.renewals_repeat_name += renewals && same;
        }
    }
}

static bool report_counts(const void *user)
{
    bool all = true;
    for (unsigned verb = 0; verb < QUORUM_VERB_COUNT; verb++) {
        for (unsigned result = 0; result < QUORUM_RESULT_COUNT; result++) {
            if ((specified[verb] >> result & 1) != 0) {
                char name[64];
                (void)snprintf(name, sizeof name, "%s %s", quorum_verb_name((enum quorum_verb)verb),
                               quorum_result_name((enum quorum_result)result));
                all = front_count(name, counts.results[verb][result]) && all;
            }
        }
    }
#define CASE(name) all = front_count(#name, counts.name) && all;
    CASES(CASE)
#undef CASE
    return all;
}

/* --- Steps --- */

static void run_on_model(struct script_test *test, struct script_command *command, size_t index)
{
    struct flight *flight = &command->flight;
    struct keys before = *model_keys(test, flight->election);
    node_execute(test->sim, flight);
    count_command(flight, &before, model_keys(test, flight->election));
    if (test->tracing) {
        compare_note_command(test, command, index);
    }
}

/* The model runs each command before the next is generated, so that a batch can build on its own writes. */
static void write_call(struct script_test *test, struct script_call *call)
{
    const struct quorum_command *batch[BATCH_MAX];
    generate_command(test, generate_verb(test), &call->commands[0]);
    const struct quorum_command *first = &call->commands[0].flight.copy;
    call->n = wire_batch_max(first) > 0 ? 1 + rng_below(&test->sim->rng, BATCH_MAX) : 1;
    for (size_t i = 0; i < call->n; i++) {
        batch[i] = &call->commands[i].flight.copy;
        if (i > 0) {
            generate_command(test, first->verb, &call->commands[i]);
            call->commands[i].flight.copy.exact &=
                first->verb != QUORUM_READ; /* an exact read is sent alone */
        }
        run_on_model(test, &call->commands[i], i);
    }
    count_batch(call);
    call->n_replies = call->n == 1 ? wire_write(&test->wire, &test->node, first, &test->out)
                                   : wire_write_batch(&test->wire, &test->node, batch, call->n, &test->out);
}

static void run_pipeline(struct script_test *test)
{
    struct script_call calls[PIPELINE_MAX];
    size_t n = 1 + rng_below(&test->sim->rng, PIPELINE_MAX);
    for (size_t i = 0; i < n; i++) {
        write_call(test, &calls[i]);
    }
    for (size_t i = 0; i < n; i++) {
        compare_replies(test, &calls[i]);
    }
}

static void play(void *user, uint64_t seed, unsigned mutation, bool tracing)
{
    struct script_test *test = user;
    struct qsim *sim = test->sim;
    qsim_begin(sim, seed, (enum mutation)mutation, false);
    test->tracing = tracing;
    sim->n_nodes = qsim_chance(sim, 50) ? 1 : 3;
    sim->n_elections = (unsigned)rng_range(&sim->rng, 1, QSIM_ELECTIONS);
    test->keys =
        (struct redis_keys){.prefix = STR("p"), .layout = qsim_chance(sim, 50) ? REDIS_FLAT : REDIS_SHARED};
    test->wire =
        (struct wire){.keys = &test->keys, .channel = STR("p/events"), .single_node = sim->n_nodes == 1};
    test->node.edition = qsim_chance(sim, 70) && test->has_edition_7 ? REDIS_EDITION_7 : REDIS_EDITION_6;
    test->conn.hello.evicts_volatile = qsim_chance(sim, 50);
    events_reset(test);
    STEP_NOTE(test, "nodes=%u edition=%d volatile=%d", sim->n_nodes,
              test->node.edition == REDIS_EDITION_7 ? 7 : 6, test->conn.hello.evicts_volatile);
    for (unsigned step = 0; step < STEPS && !trace_failed(test->trace); step++) {
        if (qsim_chance(sim, 30)) {
            events_run_one(test);
        } else {
            run_pipeline(test);
        }
        compare_state(test);
    }
}

int main(int argc, char **argv)
{
    static struct trace trace;
    static struct trace ignored; /* the simulation's checks apply only to the commands of real agents */
    static struct qsim_counters counters;
    static struct script_test test = {.trace = &trace};
    struct front front = {
        .again = "redis-scripts",
        .mutations = mutations,
        .n_mutations = MODEL_MUTATIONS,
        .play = play,
        .count = report_counts,
        .counted_seeds = COUNTED_SEEDS,
        .user = &test,
        .trace = &trace,
    };
    if (!front_read(&front, (const struct front_option[]){{NULL}}, argc, argv)) {
        (void)fprintf(stderr, "usage: redis-scripts [--mutations] " FRONT_USAGE "\n");
        return 2;
    }
    test.sim = qsim_new(&counters, &ignored);
    connection_open(&test);
    bool passed = front.all_mutations || front_play(&front);
    for (unsigned mutation = 1; front.all_mutations && mutation < MODEL_MUTATIONS; mutation++) {
        passed = front_catch(&front, mutation) && passed;
    }
    connection_close(&test);
    qsim_free(test.sim);
    return passed ? EXIT_SUCCESS : EXIT_FAILURE;
}
