#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

static void reads_up_to_the_capacity_and_never_blocks(void **state)
{
    (void)state;
    char path[] = "/tmp/test_file_XXXXXX";
    char text[8];
    int fd = mkstemp(path);
    assert_int_equal(write(fd, "abcde", 5), 5);
    assert_int_equal(close(fd), 0);
    assert_int_equal(file_read_head(path, text, 3), 3);
    assert_int_equal(file_read_head(path, text, sizeof text), 5);
    assert_memory_equal(text, "abcde", 5);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(file_read_head(path, text, sizeof text), -1);
    assert_int_equal(errno, ENOENT);
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_int_equal(file_read_head(path, text, sizeof text), 0);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(file_read_head("/", text, sizeof text), -1);
    assert_int_equal(errno, EISDIR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_up_to_the_capacity_and_never_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
