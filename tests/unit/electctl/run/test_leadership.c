/* The strategy and priority with which electctl run campaigns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <unistd.h>

#include "base/mem.h"
#include "core/names.h"
#include "electctl/run/leadership.h"

static struct election_config started;
static size_t backoff_declarations;

/* The linker substitutes the next three definitions. */
typeof(election_run) record_config __asm__("__wrap_election_run");
enum election_error record_config(struct election **out, const struct election_config *config, char *message,
                                  size_t bytes)
{
    started = *config;
    return ELECTION_OK;
}

void ignore_declaration(struct election *election) __asm__("__wrap_job_declare_finite_work");
void ignore_declaration(struct election *election) {}

void count_declaration(struct election *election) __asm__("__wrap_job_declare_own_backoff");
void count_declaration(struct election *election)
{
    backoff_declarations++;
}

static void preemption_requires_a_priority_a_long_wait_and_continuous_work(void **state)
{
    static const struct {
        uint32_t priority;
        int32_t wait_ms;
        bool once;
        bool is_job;
        enum election_strategy strategy;
        int32_t node_priority;
    } rows[] = {
        {1, 3600000, false, false, ELECTION_PRIORITY, 1},     {0, 3600000, false, false, ELECTION_RACE, 0},
        {2, 9999, false, false, ELECTION_RACE, PRIORITY_MAX}, {2, 3600000, true, false, ELECTION_RACE, 2},
        {2, 3600000, false, true, ELECTION_RACE, 2},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct run_options options = {
            .candidate = (char[]){"a"}, .priority = rows[i].priority, .once = rows[i].once};
        const struct run_state run = {.options = &options,
                                      .is_job = rows[i].is_job,
                                      .wait_end = mono_add_ms(clock_mono(&clock_system), rows[i].wait_ms),
                                      .deadlines.kill_after_ms = 10000};
        struct leadership leadership;
        assert_int_equal(leadership_begin(&leadership, &run), 0);
        (void)close(leadership.wakeup_fd);
        assert_int_equal(backoff_declarations, i + 1);
        if (started.strategy != rows[i].strategy || started.node_priority != rows[i].node_priority) {
            fail_msg("row %zu: strategy %d, priority %d", i, (int)started.strategy, started.node_priority);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(preemption_requires_a_priority_a_long_wait_and_continuous_work),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
