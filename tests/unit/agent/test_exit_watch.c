#include "fixture.h"

#include <string.h>
#include <unistd.h>

#include "../config/support.h"
#include "agent/exit_watch.h"

#define STAT(name, state, threads) \
    "7 (" name ") " state " 1 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 " threads " 0 9\n"

static void without_a_pidfd_the_exit_is_read_from_proc(void **state)
{
    static const struct {
        const char *stat;
        bool has_exited;
    } rows[] = {
        {STAT("app", "S", "1"), false},
        {STAT("app", "Z", "1"), true},
        {STAT("app", "X", "0"), true},
        {STAT("app", "Z", "2"), false},
        {STAT("a) S", "Z", "1"), true},
        {"7 (app) Z 1", false},
        {"", true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char path[MEMORY_PATH_BYTES];
        const struct exit_watch watch = {.fd = memory_file(rows[i].stat, strlen(rows[i].stat), path)};
        assert_row(i, exit_watch_wait(&watch, 0) == rows[i].has_exited);
        close(watch.fd);
    }
}

static void a_read_error_is_not_an_exit(void **state)
{
    assert_false(exit_watch_wait(&(struct exit_watch){.fd = -1}, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_a_pidfd_the_exit_is_read_from_proc),
        cmocka_unit_test(a_read_error_is_not_an_exit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
