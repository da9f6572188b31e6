/* Single steps of the supervisor. The source is included, because a real run passes these states too briefly. */
#include "electctl/run/supervisor.c" /* NOLINT(bugprone-suspicious-include) */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static int64_t lease_left_ms;

/* The linker substitutes the next two definitions. */
typeof(election_context_left_ms) get_left_ms __asm__("__wrap_election_context_left_ms");
int64_t get_left_ms(const struct election_context *context)
{
    return lease_left_ms;
}

typeof(election_hand_over) accept_handover __asm__("__wrap_election_hand_over");
enum election_error accept_handover(struct election *election, const char *name)
{
    assert_string_equal(name, "a/done");
    return ELECTION_OK;
}

static void once_marks_only_a_success_before_the_stop_deadline(void **state)
{
    static const struct {
        int64_t left_ms;
        int code;
        int exit_signal;
        bool once;
        bool marks;
    } rows[] = {
        {60000, 0, 0, true, true},        {500, 0, 0, true, false},    {60000, 1, 0, true, false},
        {60000, 0, SIGTERM, true, false}, {60000, 0, 0, false, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct shared_state shared = {0};
        const struct run_options options = {.once = rows[i].once};
        struct run_state run = {.options = &options,
                                .election = "e",
                                .is_job = !rows[i].once,
                                .candidate = "a",
                                .deadlines.kill_after_ms = 1000,
                                .shared = &shared};
        struct supervisor s = {
            .run = &run,
            .code = rows[i].code,
            .exit_signal = rows[i].exit_signal,
            .leadership = {.lock = PTHREAD_MUTEX_INITIALIZER, .context = (void *)&lease_left_ms}};
        lease_left_ms = rows[i].left_ms;
        assert_true(step_finished(&s, (struct mono){1000000}, &(int){0}));
        if (s.is_marking_done != rows[i].marks) {
            fail_msg("row %zu", i);
        }
    }
}

static void only_termination_signals_end_the_wait(void **state)
{
    static const struct {
        int signal;
        bool ends;
    } rows[] = {{SIGTERM, true}, {SIGINT, true},   {SIGQUIT, true},
                {SIGHUP, true},  {SIGUSR1, false}, {SIGCONT, false}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct shared_state shared = {0};
        struct supervisor s = {.run = &(struct run_state){.shared = &shared}};
        on_signal(&s, rows[i].signal);
        assert_int_equal(s.exit_signal, rows[i].ends ? rows[i].signal : 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(once_marks_only_a_success_before_the_stop_deadline),
        cmocka_unit_test(only_termination_signals_end_the_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
