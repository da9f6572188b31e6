#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/thread.h"
#include "helpers.h"

#define STATUS         7
#define HANDLER_STATUS 8

static void *block(void *arg)
{
    (void)pause();
    return arg;
}

static void exit_handler(void)
{
    _exit(HANDLER_STATUS);
}

static void program(void *abandons)
{
    pthread_t thread;
    if (*(bool *)abandons && pthread_create(&thread, NULL, block, NULL) == 0) {
        thread_abandon(thread);
    }
    (void)atexit(exit_handler);
    (void)dup2(STDERR_FILENO, STDOUT_FILENO);
    (void)printf("buffered");
    exit(thread_safe_exit(STATUS));
}

static int exit_status(bool abandons, struct buf *output)
{
    (void)fflush(stdout);
    int status = run_in_child(program, &abandons, output);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void exit_handlers_run_by_default(void **state)
{
    struct buf output = BUF_EMPTY;
    assert_int_equal(exit_status(false, &output), HANDLER_STATUS);
    buf_fini(&output);
}

static void an_abandoned_thread_skips_exit_handlers_but_keeps_status_and_output(void **state)
{
    struct buf output = BUF_EMPTY;
    assert_int_equal(exit_status(true, &output), STATUS);
    assert_string_equal(output.p, "buffered");
    buf_fini(&output);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exit_handlers_run_by_default),
        cmocka_unit_test(an_abandoned_thread_skips_exit_handlers_but_keeps_status_and_output),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
