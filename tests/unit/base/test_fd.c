#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/fd.h"

/* In a process of its own, since the test needs its streams. 0: as expected. */
static void check_in_child(int (*body)(void))
{
    int status = 0;
    pid_t child = fork();
    if (child == 0) {
        _exit(body());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

static int hold_two(void)
{
    close(0);
    close(2);
    unsigned held = fd_hold_standard();
    if (held != 5 || fcntl(0, F_GETFD) < 0 || fcntl(2, F_GETFD) < 0) {
        return 1;
    }
    fd_release_standard(held);
    return fcntl(0, F_GETFD) < 0 && fcntl(1, F_GETFD) >= 0 && fcntl(2, F_GETFD) < 0 ? 0 : 2;
}

static int move_one(void)
{
    close(1);
    int fd = fd_above_standard(dup(0));
    return fd > 2 && fcntl(1, F_GETFD) < 0 && (fcntl(fd, F_GETFD) & FD_CLOEXEC) != 0 &&
                   fd_above_standard(fd) == fd && fd_above_standard(-1) == -1
               ? 0
               : 1;
}

static void free_standard_streams_are_held_and_released(void **state)
{
    check_in_child(hold_two);
    assert_int_equal(fd_hold_standard(), 0);
}

static void a_library_leaves_the_standard_numbers_free(void **state)
{
    check_in_child(move_one);
}

static void check_full(int reader, int writer)
{
    static char line[PIPE_BUF];
    size_t taken = 0;
    while (fd_write_timeout(writer, line, sizeof line, 0)) {
        taken++;
        assert_true(taken < 10000);
    }
    assert_true(taken > 0);
    assert_int_equal(fcntl(writer, F_GETFL) & O_NONBLOCK, 0); /* others share it */
    for (size_t left = sizeof line * taken; left > 0;) {
        ssize_t n = read(reader, line, sizeof line < left ? sizeof line : left);
        assert_true(n > 0);
        left -= (size_t)n;
    }
    assert_true(fd_write_timeout(writer, line, sizeof line, 0));
    close(reader);
    close(writer);
}

static void whoever_does_not_read_is_not_waited_for(void **state)
{
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    check_full(fds[0], fds[1]);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    check_full(fds[0], fds[1]);
}

/* Writes lines to a terminal until it is full, and then reads the first. SIGALRM ends a write that blocks. */
static int fill_terminal(size_t line_bytes, bool can_reopen)
{
    static char line[PIPE_BUF];
    char first[2];
    struct rlimit files;
    int master = posix_openpt(O_RDWR | O_NOCTTY);
    int terminal = unlockpt(master) == 0 ? open(ptsname(master), O_WRONLY | O_NOCTTY) : -1;
    if (terminal < 0 || getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return 1;
    }
    memset(line, 'x', line_bytes);
    line[line_bytes - 1] = '\n';
    (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){can_reopen ? files.rlim_cur : 1, files.rlim_max});
    (void)alarm(20);
    size_t lines = 0;
    while (fd_write_timeout(terminal, line, line_bytes, 1)) {
        lines++;
    }
    (void)setrlimit(RLIMIT_NOFILE, &files);
    bool is_expected = lines > 0 && read(master, first, 2) == 2 && memcmp(first, "xx", 2) == 0 &&
                       (fcntl(terminal, F_GETFL) & O_NONBLOCK) == 0;
    return close(terminal) != 0 || close(master) != 0 || !is_expected;
}

static int fill_terminals(void)
{
    int failures = 0;
    for (size_t line_bytes = 3; line_bytes <= PIPE_BUF; line_bytes += line_bytes / 4 + 1) {
        failures += fill_terminal(line_bytes, true) + fill_terminal(line_bytes, false);
    }
    return failures;
}

static void a_terminal_that_is_not_read_blocks_no_write(void **state)
{
    check_in_child(fill_terminals);
}

static void a_bad_descriptor_takes_nothing(void **state)
{
    assert_false(fd_write_timeout(-1, "x", 1, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(free_standard_streams_are_held_and_released),
        cmocka_unit_test(a_library_leaves_the_standard_numbers_free),
        cmocka_unit_test(whoever_does_not_read_is_not_waited_for),
        cmocka_unit_test(a_terminal_that_is_not_read_blocks_no_write),
        cmocka_unit_test(a_bad_descriptor_takes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
