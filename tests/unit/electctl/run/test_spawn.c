/* What becomes of a program that is to be started: it runs in a group of its own and in its time, or not at all. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "electctl/run/spawn.h"

static sigset_t no_signals;
static _Atomic int32_t *group; /* shared with what is started */
static _Atomic int64_t kill_at_us;

static pid_t start(const char *name, const char *script)
{
    char program[64];
    char option[] = "-c";
    char argument[64];
    (void)snprintf(program, sizeof program, "%s", name);
    (void)snprintf(argument, sizeof argument, "%s", script);
    char *argv[] = {program, option, argument, NULL};
    struct spawn spawn = {.argv = argv,
                          .env = environ,
                          .mask = &no_signals,
                          .quiet = true,
                          .group = group,
                          .kill_at_us = &kill_at_us};
    return spawn_start(&spawn);
}

static void it_runs_in_a_group_of_its_own(void **state)
{
    int status = 0;
    kill_at_us = clock_mono(&clock_system).us + INT64_C(3600000000);
    pid_t pid = start("sh", "exit 7");
    assert_true(pid > 0);
    assert_int_equal(*group, pid);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(WEXITSTATUS(status), 7);
}

static void nothing_begins_when_its_time_has_ended(void **state)
{
    int wrote[2];
    char text[64];
    char byte;
    assert_int_equal(pipe(wrote), 0);
    (void)snprintf(text, sizeof text, "echo late >&%d", wrote[1]);
    kill_at_us = clock_mono(&clock_system).us;
    assert_int_equal(start("sh", text), -ETIME);
    assert_int_equal(*group, 0);
    assert_int_equal(waitpid(-1, NULL, 0), -1); /* nor is anything left */
    (void)close(wrote[1]);
    assert_int_equal(read(wrote[0], &byte, 1), 0);
    (void)close(wrote[0]);
}

static void what_is_no_program_leaves_no_group(void **state)
{
    kill_at_us = INT64_MAX;
    assert_int_equal(start("/nowhere/program", ""), -ENOENT);
    assert_int_equal(*group, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_runs_in_a_group_of_its_own),
                                       cmocka_unit_test(nothing_begins_when_its_time_has_ended),
                                       cmocka_unit_test(what_is_no_program_leaves_no_group)};
    group = mmap(NULL, sizeof *group, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return group == MAP_FAILED ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
