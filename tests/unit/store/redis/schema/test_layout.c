/* store/redis/schema/layout.c */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/random.h"
#include "store/redis/schema/layout.h"

/* One letter a node: a dot: not heard, - nothing, f flat, k kind. */
static struct layout_decision judge(const char *values, bool timed_out, enum layout_value fresh)
{
    enum layout_value heard[15];
    unsigned n = 0;
    for (; values[n] != '\0'; n++) {
        heard[n] = values[n] == 'f'   ? LAYOUT_FLAT
                   : values[n] == 'k' ? LAYOUT_KIND
                   : values[n] == '-' ? LAYOUT_NONE
                                      : LAYOUT_UNKNOWN;
    }
    return layout_decide(heard, n, timed_out, fresh);
}

static void expect(const char *values, bool timed_out, enum layout_step step, enum layout_value layout,
                   unsigned node)
{
    struct layout_decision decision = judge(values, timed_out, LAYOUT_UNKNOWN);
    assert_int_equal(decision.step, step);
    assert_int_equal(decision.layout, layout);
    assert_int_equal(decision.node, node);
}

static void what_a_majority_has_is_the_layout(void **state)
{
    expect("f", false, LAYOUT_DECIDED, LAYOUT_FLAT, 0);
    expect(".ff", false, LAYOUT_DECIDED, LAYOUT_FLAT, 0);
    expect("k-k", false, LAYOUT_DECIDED, LAYOUT_KIND, 0);
    expect("fkk", true, LAYOUT_DECIDED, LAYOUT_KIND, 0);
    expect("fkffk", true, LAYOUT_DECIDED, LAYOUT_FLAT, 0);
}

static void a_server_that_came_back_empty_is_told_what_the_others_have(void **state)
{
    expect("-k.", false, LAYOUT_WAIT, LAYOUT_UNKNOWN, 0);
    expect("-k.", true, LAYOUT_WRITE, LAYOUT_KIND, 0);
    expect("f--", false, LAYOUT_WRITE, LAYOUT_FLAT, 1);
}

static void a_reader_copies_a_layout_but_chooses_none(void **state)
{
    static const struct {
        const char *values;
        enum layout_step step;
    } rows[] = {{"-", LAYOUT_EMPTY},
                {"--.", LAYOUT_EMPTY},
                {"-..", LAYOUT_WAIT},
                {"k--", LAYOUT_WRITE},
                {"kk-", LAYOUT_DECIDED}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(judge(rows[i].values, true, LAYOUT_NONE).step, rows[i].step);
    }
}

static void a_minority_decides_nothing(void **state)
{
    expect("k..", true, LAYOUT_WAIT, LAYOUT_UNKNOWN, 0);
    expect("..-", true, LAYOUT_WAIT, LAYOUT_UNKNOWN, 0);
    expect("fk.", true, LAYOUT_WAIT, LAYOUT_UNKNOWN, 0); /* the third has the say */
}

static void a_fresh_deployment_is_explored_first(void **state)
{
    expect("---", false, LAYOUT_SCAN, LAYOUT_UNKNOWN, 0);
    expect("--.", false, LAYOUT_WAIT, LAYOUT_UNKNOWN, 0);
    expect("--.", true, LAYOUT_SCAN, LAYOUT_UNKNOWN, 0);
    struct layout_decision decision = judge("---", false, LAYOUT_KIND);
    assert_int_equal(decision.step, LAYOUT_WRITE);
    assert_int_equal(decision.layout, LAYOUT_KIND);
    assert_int_equal(decision.node, 0);
}

/* Agents that found different things, each hearing and writing when it likes; while every server answers. */
static void agents_that_start_together_agree(void **state)
{
    enum { AGENTS = 4, NODES = 5 };
    struct rng rng;
    rng_seed(&rng, 7);
    for (unsigned round = 0; round < 2000; round++) {
        enum layout_value servers[NODES];
        enum layout_value views[AGENTS][NODES] = {{LAYOUT_UNKNOWN}};
        enum layout_value settled[AGENTS] = {LAYOUT_UNKNOWN};
        unsigned n = round % 2 == 0 ? 3 : NODES;
        unsigned over = 0;
        for (unsigned i = 0; i < n; i++) {
            servers[i] = LAYOUT_NONE;
        }
        while (over < AGENTS) {
            unsigned agent = (unsigned)rng_below(&rng, AGENTS);
            unsigned node = (unsigned)rng_below(&rng, n);
            enum layout_value fresh = agent % 2 == 0 ? LAYOUT_FLAT : LAYOUT_KIND;
            struct layout_decision decision = layout_decide(views[agent], n, false, fresh);
            if (settled[agent] != LAYOUT_UNKNOWN) {
                continue;
            }
            if (decision.step == LAYOUT_DECIDED) {
                settled[agent] = decision.layout;
                over++;
            } else if (decision.step == LAYOUT_WRITE) {
                node = decision.node;
                servers[node] = servers[node] == LAYOUT_NONE ? decision.layout : servers[node];
            }
            views[agent][node] = servers[node];
        }
        for (unsigned agent = 1; agent < AGENTS; agent++) {
            assert_int_equal(settled[agent], settled[0]);
        }
    }
}

static void other_agents_are_known_by_their_keys(void **state)
{
    assert_true(layout_is_foreign(STR("lease/default/job")));
    assert_true(layout_is_foreign(STR("info/election-agent/state")));
    assert_false(layout_is_foreign(STR("info/node")));
    assert_false(layout_is_foreign(STR("job")));
    assert_false(layout_is_foreign(STR("leases/x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_a_majority_has_is_the_layout),
        cmocka_unit_test(a_server_that_came_back_empty_is_told_what_the_others_have),
        cmocka_unit_test(a_reader_copies_a_layout_but_chooses_none),
        cmocka_unit_test(a_minority_decides_nothing),
        cmocka_unit_test(a_fresh_deployment_is_explored_first),
        cmocka_unit_test(agents_that_start_together_agree),
        cmocka_unit_test(other_agents_are_known_by_their_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
