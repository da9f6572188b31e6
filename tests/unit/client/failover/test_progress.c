/*
 * Simulates several nodes on one store or agent, and checks that useful work gets done beside a node that
 * fails, stops slowly or crashes. Work is useful once it has run for WARM_UP_MS. No two nodes may ever work at
 * the same time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "client/failover/failover.h"

#define NODES      4
#define SEEDS      10
#define STEP_MS    10
#define TERM_MS    3000
#define WARM_UP_MS 2000

struct behavior {
    int64_t fails_after_ms; /* 0 for work that never fails */
    int64_t stop_ms;
    int64_t fail_back_delay_ms;
    bool cannot_win; /* its heartbeats arrive, but its other requests fail */
};

struct node {
    struct failover f;
    struct behavior behavior;
    struct failover_request request;
    bool is_running;
    struct mono heartbeat_at; /* as recorded in the store, or 0 */
    int32_t heartbeat_priority;
    unsigned starts;
    int64_t useful_ms;
};

static const char *const names[NODES] = {"0", "1", "2", "3"}; /* in order of preference */
static struct node nodes[NODES];
static struct mono now;
static bool uses_agent;
static struct rng rng;
static struct {
    const char *leader;
    uint64_t token;
    struct mono expires;
    bool is_offered; /* handed over, and not yet claimed */
    struct election_options options;
} store;

static void ignore_deadline(void *arg, struct mono until, uint64_t token) {}

static void ignore_token(void *arg, uint64_t token) {}

static void ignore_change(void *arg, const char *leader, const char *previous, uint64_t token) {}

static void count_start(void *arg, enum election_act act, const char *name, uint64_t token,
                        const char *reason)
{
    struct node *node = arg;
    node->starts += act == ELECTION_ACT_ELECTED && strcmp(name, node->f.settings.node_id) == 0;
}

/* --- the store --- */

static void grant(const char *name, bool is_offered)
{
    store.leader = name;
    store.token++;
    store.expires = mono_add_ms(now, TERM_MS);
    store.is_offered = is_offered;
}

static const struct node *best_waiter(void)
{
    const struct node *best = NULL;
    for (const struct node *node = nodes; node < nodes + NODES; node++) {
        if (node->is_running && node->f.pending_op == FAILOVER_CAMPAIGN &&
            (best == NULL || node->request.priority < best->request.priority)) {
            best = node;
        }
    }
    return best;
}

static const char *challenger(int32_t priority)
{
    const struct node *best = best_waiter();
    bool preempts = best != NULL && best->request.priority < priority &&
                    best->request.waited_ms >= store.options.fail_back_delay_ms;
    return preempts ? best->f.settings.node_id : NULL;
}

static void hand_over(size_t to)
{
    grant(names[to], true);
    if (!uses_agent) {
        struct peer_message offer = {
            .type = PEER_TAKE_OVER, .token = store.token, .candidate = str_of(names[to])};
        failover_on_message(&nodes[to].f, &offer, now);
    }
}

/* Returns true if the request succeeds. */
static bool execute(const struct node *node)
{
    const struct failover_request *request = &node->request;
    const char *name = node->f.settings.node_id;
    if (request->op == FAILOVER_READ) {
        return store.leader != NULL;
    }
    if (request->op == FAILOVER_CAMPAIGN) {
        bool replaces =
            store.leader == name && (uses_agent ? store.is_offered : store.token <= request->past);
        bool wins = replaces || (store.leader == NULL && best_waiter() == node);
        if (wins) {
            grant(name, false);
        }
        return wins;
    }
    if (store.leader != name || store.token != request->token) {
        return false;
    }
    if (request->op == FAILOVER_CLAIM) {
        grant(name, false);
    } else if (request->op == FAILOVER_HAND_OVER) {
        hand_over((size_t)(request->successor[0] - '0'));
    } else if (request->op == FAILOVER_RESIGN) {
        store.leader = NULL;
    } else {
        store.expires = mono_add_ms(now, TERM_MS);
    }
    return true;
}

static void serve(struct node *node)
{
    struct failover_response response = {.outcome = FAILOVER_UNKNOWN, .leader = ""};
    if (!node->behavior.cannot_win && !failover_should_cancel(&node->f)) {
        bool succeeds = execute(node);
        if (!succeeds && mono_before(now, mono_add_ms(node->request.start, node->request.wait_ms))) {
            return;
        }
        response = (struct failover_response){.outcome = succeeds ? FAILOVER_OK : FAILOVER_LOST,
                                              .leader = store.leader != NULL ? store.leader : "",
                                              .token = store.leader != NULL ? store.token : 0,
                                              .successor = challenger(node->request.priority),
                                              .options = store.options};
    }
    failover_on_response(&node->f, &response, now, (struct wall){0});
}

static void exchange_heartbeats(struct node *node)
{
    node->heartbeat_at = failover_is_advertised(&node->f, now) ? now : (struct mono){0};
    node->heartbeat_priority = failover_priority(&node->f, now);
    for (size_t i = 0; i < NODES; i++) {
        failover_on_heartbeat(&node->f, names[i], nodes[i].heartbeat_priority,
                              mono_sub(now, nodes[i].heartbeat_at), now, (struct wall){0});
    }
}

/* --- the nodes --- */

static void run_callbacks(struct node *node)
{
    struct failover *f = &node->f;
    int64_t ran_ms = mono_sub(now, f->elected_at) / 1000;
    if (f->is_in_on_stop) {
        failover_on_stop_returned(f, now);
    } else if (failover_state(f) != ELECTION_LEADING) {
        if (f->is_in_on_start && !mono_before(now, mono_add_ms(f->stopped_at, node->behavior.stop_ms))) {
            failover_on_start_returned(f, 0, now);
        }
    } else if (node->behavior.fails_after_ms == 0) {
        node->useful_ms += ran_ms > WARM_UP_MS ? STEP_MS : 0;
    } else if (ran_ms >= node->behavior.fails_after_ms) {
        failover_on_start_returned(f, 1, now);
    }
}

static void step(struct node *node)
{
    run_callbacks(node);
    failover_tick(&node->f, now);
    if (node->f.pending_op != FAILOVER_NONE) {
        serve(node);
    }
    struct failover_request request = failover_next_request(&node->f, now);
    if (request.op != FAILOVER_NONE) {
        node->request = request;
        serve(node);
    }
    if (failover_take_heartbeat(&node->f)) {
        exchange_heartbeats(node);
    }
}

static void run_for(int64_t ms)
{
    for (; ms > 0; ms -= STEP_MS) {
        unsigned working = 0;
        now = mono_add_ms(now, STEP_MS);
        store.leader = mono_before(now, store.expires) ? store.leader : NULL;
        for (struct node *node = nodes; node < nodes + NODES; node++) {
            if (node->is_running) {
                step(node);
                working += node->f.is_in_on_start;
            }
        }
        assert_true(working <= 1);
    }
}

/* Starts a new process for the node, and lets it run for 100 ms. Any earlier one has crashed. */
static void launch(int32_t i, struct behavior behavior)
{
    struct failover_settings settings = {
        .node_id = names[i],
        .priority = i + 1,
        .strategy = ELECTION_PRIORITY,
        .ttl_ms = TERM_MS,
        .max_drift_ms = 1500,
        .tick_ms = 500,
        .fail_back_delay_ms = behavior.fail_back_delay_ms,
        .close_timeout_ms = 30000,
        .long_poll = uses_agent,
        .seed = rng_next(&rng),
        .hooks = {ignore_deadline, ignore_token, ignore_token, ignore_token, ignore_change, count_start,
                  &nodes[i]},
    };
    failover_init(&nodes[i].f, &settings, now);
    nodes[i].behavior = behavior;
    nodes[i].is_running = true;
    run_for(100);
}

/* Begins run number `run` with empty state. Each variant runs SEEDS times directly, and then at an agent. */
static bool begin(unsigned run, unsigned variants)
{
    memset(nodes, 0, sizeof nodes);
    memset(&store, 0, sizeof store);
    rng_seed(&rng, run);
    now = (struct mono){100000000};
    uses_agent = run >= SEEDS * variants;
    return run < 2 * SEEDS * variants;
}

/* --- scenarios --- */

static const struct behavior healthy = {0};

static void standby_works_beside_a_failing_primary_until_that_recovers(void **state)
{
    for (unsigned run = 0; begin(run, 2); run++) {
        launch(0, (struct behavior){.fails_after_ms = run % 2 == 0 ? STEP_MS : 5000});
        launch(1, healthy);
        run_for(120000);
        assert_in_range(nodes[1].useful_ms, 85000, 120000);
        nodes[0].behavior = healthy;
        run_for(120000);
        assert_true(nodes[0].useful_ms > 0);
        assert_ptr_equal(store.leader, names[0]);
    }
}

static void yielding_node_fills_a_vacancy(void **state)
{
    for (unsigned run = 0; begin(run, 1); run++) {
        launch(0, (struct behavior){.fails_after_ms = STEP_MS});
        launch(1, healthy);
        run_for(10000);
        nodes[0].behavior = healthy;
        nodes[1].is_running = false;
        run_for(TERM_MS + 700);
        assert_ptr_equal(store.leader, names[0]);
    }
}

static void slow_node_does_not_take_back_the_lease(void **state)
{
    for (unsigned run = 0; begin(run, 3); run++) {
        int32_t next = run % 3 == 0 ? 0 : 2;
        launch(1, (struct behavior){.stop_ms = 3600});
        launch(next, healthy);
        if (run % 3 == 1) {
            failover_step_down(&nodes[1].f, now);
        } else if (run % 3 == 2) {
            failover_hand_over(&nodes[1].f, names[next], now);
        }
        run_for(6500);
        assert_int_equal(nodes[1].starts, 1);
        assert_true(nodes[next].useful_ms > 0);
    }
}

static void crash_loop_does_not_pass_the_fail_back_delay(void **state)
{
    for (unsigned run = 0; begin(run, 2); run++) {
        struct behavior behavior = {.fail_back_delay_ms = run % 2 == 0 ? 8000 : 0};
        int64_t lifetime_ms = rng_range(&rng, 200, 7000);
        store.options.fail_back_delay_ms = run % 2 == 0 ? 0 : 8000;
        launch(1, behavior);
        for (int64_t ms = 0; ms < 40000; ms += lifetime_ms) {
            launch(0, behavior);
            run_for(lifetime_ms);
        }
        assert_int_equal(nodes[1].starts, 1);
        assert_true(nodes[1].useful_ms >= 40000 - WARM_UP_MS);
        run_for(12500 - lifetime_ms);
        assert_ptr_equal(store.leader, names[0]);
    }
}

static void vacancy_goes_to_the_best_follower(void **state)
{
    for (unsigned run = 0; begin(run, 4); run++) {
        bool crashes = run % 2 == 0;
        for (int32_t i = 0; i < NODES; i++) {
            launch(i, (struct behavior){.fail_back_delay_ms = run % 4 < 2 ? 0 : 60000});
        }
        run_for(5000);
        nodes[0].is_running = !crashes;
        failover_close(&nodes[0].f, now);
        run_for(crashes ? TERM_MS + 700 : 700);
        assert_int_equal(nodes[1].starts, 1);
        assert_int_equal(nodes[2].starts + nodes[3].starts, 0);
    }
}

static void follower_that_cannot_win_does_not_block_a_vacancy(void **state)
{
    for (unsigned run = 0; begin(run, 1); run++) {
        launch(0, healthy);
        launch(1, (struct behavior){.cannot_win = true});
        launch(2, healthy);
        run_for(5000);
        failover_close(&nodes[0].f, now);
        run_for(2000);
        assert_int_equal(nodes[2].starts, 1);
    }
}

static void follower_that_has_just_crashed_is_not_handed_the_lease(void **state)
{
    for (unsigned run = 0; begin(run, 1); run++) {
        for (int32_t i = 0; i < 3; i++) {
            launch(i, healthy);
        }
        run_for(5000);
        nodes[1].is_running = false;
        failover_close(&nodes[0].f, now);
        run_for(2100 + WARM_UP_MS);
        assert_int_equal(nodes[2].starts, 1);
        assert_true(nodes[2].useful_ms > 0);
        launch(1, healthy);
        run_for(TERM_MS);
        assert_ptr_equal(store.leader, names[1]);
    }
}

static void closing_node_keeps_the_lease_until_its_work_has_stopped(void **state)
{
    for (unsigned run = 0; begin(run, 2); run++) {
        launch(0, (struct behavior){.stop_ms = 20000});
        launch(1, healthy);
        if (run % 2 == 0) {
            failover_step_down(&nodes[0].f, now);
            run_for(TERM_MS + 500);
        }
        failover_close(&nodes[0].f, now);
        run_for(20700);
        assert_int_equal(nodes[1].starts, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(standby_works_beside_a_failing_primary_until_that_recovers),
        cmocka_unit_test(yielding_node_fills_a_vacancy),
        cmocka_unit_test(slow_node_does_not_take_back_the_lease),
        cmocka_unit_test(crash_loop_does_not_pass_the_fail_back_delay),
        cmocka_unit_test(vacancy_goes_to_the_best_follower),
        cmocka_unit_test(follower_that_cannot_win_does_not_block_a_vacancy),
        cmocka_unit_test(follower_that_has_just_crashed_is_not_handed_the_lease),
        cmocka_unit_test(closing_node_keeps_the_lease_until_its_work_has_stopped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
