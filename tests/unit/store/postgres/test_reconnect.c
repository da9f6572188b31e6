/* Which PostgreSQL servers a process tries and accepts after a failure, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/log.h"
#include "store/postgres/internal.h"
#include "store/postgres/login_limit.h"

static struct clock_fake fake_clock;

static struct postgres *new_store(size_t n_hosts)
{
    struct postgres *pg = mem_zalloc(sizeof *pg);
    log_set_level(LOG_FATAL);
    clock_fake_init(&fake_clock);
    assert_int_equal(loop_new(&pg->cas.loop, &(struct loop_options){.clock = &fake_clock.clock}, NULL),
                     EA_OK);
    pg->target.hosts[0].label = "one:5432";
    pg->target.hosts[1].label = "two:5432";
    pg->target.n_hosts = n_hosts;
    pg->connection.host = &pg->target.hosts[0];
    pg_state_init(&pg->state);
    pg_search_init(pg);
    return pg;
}

static void free_store(struct postgres *pg)
{
    pg_search_fini(pg);
    loop_free(pg->cas.loop);
    mem_free(pg);
}

static bool admits_lower_timeline(struct postgres *pg, size_t host, int64_t uptime_ms)
{
    const struct pg_connection connection = {.host = &pg->target.hosts[host]};
    const struct pg_server server = {.timeline = 1, .uptime_ms = uptime_ms};
    struct pg_failure failure;
    return pg_timeline_admits(pg, &connection, &server, &failure);
}

static void a_lower_timeline_is_a_backup_only_if_it_started_in_place_of_the_primary(void **state)
{
    struct postgres *pg = new_store(2);
    pg->server.timeline = 2;
    pg->sent_at = mono_add_ms(loop_now(pg->cas.loop), -5000);
    pg_timeline_record(pg);
    pg_state_record(&pg->state, PG_CONNECTION_VERIFIED);
    assert_false(admits_lower_timeline(pg, 0, 4000)); /* The primary is still in use. */
    pg_state_record(&pg->state, PG_CONNECTION_LOST);
    assert_false(admits_lower_timeline(pg, 1, 4000)); /* The server is on another host. */
    assert_false(admits_lower_timeline(pg, 0, 6000)); /* It ran at the same time as the primary. */
    assert_true(admits_lower_timeline(pg, 0, 4000));
    free_store(pg);
}

static void an_idle_primary_is_in_use_until_its_connection_closes(void **state)
{
    struct postgres *pg = new_store(1);
    pg->server.timeline = 2;
    pg->sent_at = mono_add_ms(loop_now(pg->cas.loop), -9000);
    pg->connection.lost_while_idle = true;
    pg_timeline_record(pg);
    assert_false(admits_lower_timeline(pg, 0, 4000));
    free_store(pg);
}

static void the_state_follows_the_connection(void **state)
{
    static const struct {
        enum pg_state_event event;
        enum pg_state next;
    } steps[] = {
        {PG_CONNECTION_LOST, PG_STARTING},     {PG_FAILURE_REPORTED, PG_START_FAILED},
        {PG_CONNECTION_LOST, PG_START_FAILED}, {PG_FAILURE_REPORTED, PG_START_FAILED},
        {PG_CONNECTION_VERIFIED, PG_UP},       {PG_CONNECTION_LOST, PG_RECONNECTING},
        {PG_CONNECTION_LOST, PG_RECONNECTING}, {PG_CONNECTION_VERIFIED, PG_UP},
        {PG_CONNECTION_LOST, PG_RECONNECTING}, {PG_FAILURE_REPORTED, PG_DOWN},
        {PG_CONNECTION_LOST, PG_DOWN},         {PG_FAILURE_REPORTED, PG_DOWN},
        {PG_CONNECTION_VERIFIED, PG_UP},
    };
    struct sm sm;
    pg_state_init(&sm);
    for (size_t i = 0; i < ARRAY_LENGTH(steps); i++) {
        pg_state_record(&sm, steps[i].event);
        assert_int_equal(sm_now(&sm), steps[i].next);
    }
}

static void a_single_host_is_searched_only_if_its_address_can_change(void **state)
{
    for (unsigned is_name = 0; is_name < 2; is_name++) {
        struct postgres *pg = new_store(1);
        pg->target.hosts[0].needs_lookup = is_name;
        pg_search_schedule(pg);
        assert_int_equal(wheel_started(&pg->search.timer.entry), is_name);
        free_store(pg);
    }
}

/* Ends a login with `result`, and returns whether the next one must wait. */
static bool pauses_after(enum pg_login_result result, int64_t at_s)
{
    struct pg_login login = {.password = 1, .server = 1};
    struct pg_failure failure = {.text = "password authentication failed"};
    const struct mono now = {at_s * 1000000};
    assert_int_equal(pg_login_begin(&login, now, &failure), PG_LOGIN_ADMITTED);
    pg_login_end(&login, now, result, &failure);
    return pg_login_is_refused(&login, now, &failure);
}

static void an_abandoned_login_counts_as_rejected_only_after_a_rejection(void **state)
{
    assert_false(pauses_after(PG_LOGIN_ABANDONED, 0));
    assert_true(pauses_after(PG_LOGIN_REJECTED, 0));
    assert_true(pauses_after(PG_LOGIN_ABANDONED, 2));
    assert_false(pauses_after(PG_LOGIN_SUCCEEDED, 10));
    assert_false(pauses_after(PG_LOGIN_ABANDONED, 10));
}

static void retry_once(struct postgres *pg, struct pg_op *op)
{
    (void)pg_op_queue(pg, PG_NO_WRITE, false);
}

static void ignore_timer(struct loop *loop, struct loop_timer *timer) {}

/* Closing the store waits until no work is in progress. */
static void a_retry_that_waits_for_due_timers_leaves_no_work_in_progress(void **state)
{
    static struct loop_timer timers[10000];
    struct postgres *pg = new_store(1);
    struct loop *loop = pg->cas.loop;
    pg_session_open(pg);
    loop_timer_stop(loop, &pg->timer);
    pg_failure_set(&pg->failure, PG_NO_SLOT, "no slot");
    pg_state_record(&pg->state, PG_FAILURE_REPORTED);
    for (size_t i = 0; i < ARRAY_LENGTH(timers); i++) {
        timers[i].fire = ignore_timer;
        loop_timer_start(loop, &timers[i], loop_now(loop));
    }
    clock_fake_advance_us(&fake_clock, 1000);
    while (!loop_has_due_timers(loop) && loop_step(loop)) {
    }
    pg_op_queue(pg, PG_NO_WRITE, false)->done = retry_once;
    while (loop_step(loop)) {
    }
    assert_int_equal(pg->n_queued, 0);
    assert_int_equal(pg->cas.n_in_progress, 0);
    free_store(pg);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lower_timeline_is_a_backup_only_if_it_started_in_place_of_the_primary),
        cmocka_unit_test(an_idle_primary_is_in_use_until_its_connection_closes),
        cmocka_unit_test(the_state_follows_the_connection),
        cmocka_unit_test(a_single_host_is_searched_only_if_its_address_can_change),
        cmocka_unit_test(an_abandoned_login_counts_as_rejected_only_after_a_rejection),
        cmocka_unit_test(a_retry_that_waits_for_due_timers_leaves_no_work_in_progress),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
