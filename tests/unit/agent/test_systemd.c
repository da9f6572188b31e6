#include "fixture.h"

#include <stdlib.h>

#include "agent/internal.h"

static bool is_store_ready;
static bool is_store_connecting;
static bool is_failure_permanent;

/* The linker substitutes these functions. Their calls appear in the fixture's log. */
bool fake_notify(const char *state, int timeout_ms) __asm__("__wrap_notify_send");
bool fake_notify(const char *state, int timeout_ms)
{
    buf_format(&fixture.log, "%s\n", state);
    return true;
}

void fake_accept(struct agent_worker *worker) __asm__("__wrap_worker_start_accepting");
void fake_accept(struct agent_worker *worker)
{
    buf_format(&fixture.log, "accept\n");
}

bool fake_ready(struct api *api) __asm__("__wrap_api_store_ready");
bool fake_ready(struct api *api)
{
    return is_store_ready;
}

void fake_status(struct store *store, struct store_status *out) __asm__("__wrap_store_status");
void fake_status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.permanent = is_failure_permanent, .connecting = is_store_connecting};
}

static void passed_sockets_wait_for_the_store_for_10_seconds(void **state)
{
    static const struct {
        size_t n_passed;
        int64_t after_ms;
        bool is_store_ready;
        bool is_ready;
        bool is_failure_permanent;
    } rows[] = {{0, 0, false, true, false},
                {1, 10, true, true, false},
                {1, 9999, false, false, false},
                {1, 10000, false, true, false},
                {1, 10, false, true, true}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        fixture_init();
        struct agent_worker workers[2] = {{.loop = fixture.loop}};
        struct agent agent = {.workers = workers, .n_workers = 2, .n_passed = rows[i].n_passed};
        is_store_ready = is_failure_permanent = false;
        agent_accept_when_ready(&agent);
        is_store_ready = rows[i].is_store_ready;
        is_failure_permanent = rows[i].is_failure_permanent;
        advance_ms(rows[i].after_ms);
        assert_row(i, count_logged("READY=1") == rows[i].is_ready);
        assert_row(i, count_logged("accept") == 2 * rows[i].n_passed * rows[i].is_ready);
        loop_timer_stop(fixture.loop, &agent.ready_timer);
        fixture_fini();
    }
}

static void only_a_private_agent_waits_for_the_slower_nodes(void **state)
{
    for (size_t is_private = 0; is_private <= 1; is_private++) {
        fixture_init();
        struct private_port port = {.fd = -1};
        struct agent_worker worker = {.loop = fixture.loop};
        struct agent agent = {
            .workers = &worker, .n_workers = 1, .n_passed = 1, .private_port = is_private ? &port : NULL};
        is_store_ready = is_store_connecting = true;
        is_failure_permanent = false;
        agent_accept_when_ready(&agent);
        assert_row(is_private, count_logged("accept") == 1 - is_private);
        is_store_connecting = false;
        advance_ms(10);
        assert_row(is_private, count_logged("accept") == 1);
        fixture_fini();
    }
}

static void a_passed_socket_must_match_a_listener(void **state)
{
    static const struct {
        const char *bind;
        int port;
        int passed_port; /* 0 for a Unix socket */
        bool matches;
    } rows[] = {{"::", 80, 80, true},
                {"::", 80, 81, false},
                {"::", 0, 0, false},
                {"unix:/a", 80, 0, true},
                {"unix:/a", 80, 80, false}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct config config = {.bind = (char *)rows[i].bind};
        struct agent agent = {
            .config = &config, .passed = {{.fd = 3, .port = rows[i].passed_port}}, .n_passed = 1};
        struct error error = ERROR_NONE;
        size_t cursor = 0;
        assert_row(i, agent_passed_socket(&agent, rows[i].port, &cursor) == (rows[i].matches ? 3 : 0));
        assert_row(i, agent_check_sockets(&agent, &error) == (rows[i].matches ? EA_OK : EA_CONFIG));
    }
}

static void a_hung_worker_stops_the_keepalives(void **state)
{
    static const struct {
        bool runs;
        unsigned keepalives;
    } rows[] = {{true, 2}, {false, 2}, {false, 2}, {true, 3}};
    fixture_init();
    struct agent agent = {.n_workers = 2};
    struct agent_worker workers[] = {{.agent = &agent, .loop = fixture.loop}, {.agent = &agent}};
    agent.workers = workers;
    assert_int_equal(loop_new(&workers[1].loop, &(struct loop_options){.index = 1}, NULL), EA_OK);
    assert_true(setenv("WATCHDOG_USEC", "4000000", 1) == 0 && unsetenv("WATCHDOG_PID") == 0);
    agent_start_watchdog(&agent);
    advance_ms(0);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        if (rows[i].runs) {
            (void)loop_step(workers[1].loop);
        }
        advance_ms(1000);
        assert_row(i, count_logged("WATCHDOG=1") == rows[i].keepalives);
    }
    loop_timer_stop(fixture.loop, &agent.watchdog_timer);
    loop_free(workers[1].loop);
    fixture_fini();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(passed_sockets_wait_for_the_store_for_10_seconds),
        cmocka_unit_test(only_a_private_agent_waits_for_the_slower_nodes),
        cmocka_unit_test(a_passed_socket_must_match_a_listener),
        cmocka_unit_test(a_hung_worker_stops_the_keepalives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
