/* store/embedded/last_token.c: a record counts only where nothing newer can have been given out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/embedded/last_token.h"

static const char boot[BOOT_ID_BYTES + 1] = "11111111-1111-1111-1111-111111111111";
static const char other[BOOT_ID_BYTES + 1] = "22222222-2222-2222-2222-222222222222";

/* What a process that starts now takes for the last token. */
static uint64_t read_anew(int fd, const char *boot_id, uint64_t ceiling)
{
    struct last_token last;
    last_token_open(&last, fd, boot_id);
    return last_token_read(&last, ceiling);
}

static int new_file(void)
{
    int fd = memfd_create("lock", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    assert_true(fd >= 0);
    return fd;
}

static void the_last_token_is_known_beside_its_ceiling_and_within_its_boot(void **state)
{
    struct last_token last;
    int fd = new_file();
    last_token_open(&last, fd, boot);
    assert_true(last_token_read(&last, 1000) == 1000); /* a lock file without records */
    assert_int_equal(last_token_write(&last, 10, 1000, NULL), EA_OK);
    assert_int_equal(last_token_write(&last, 20, 1000, NULL), EA_OK);
    assert_true(read_anew(fd, boot, 1000) == 20);
    assert_true(read_anew(fd, boot, 1001) == 1001); /* an agent without records was here */
    assert_true(read_anew(fd, other, 1000) == 1000);
    assert_true(read_anew(fd, (char[BOOT_ID_BYTES]){0}, 1000) == 1000);
    close(fd);
}

static void both_ceilings_are_known_while_they_change(void **state)
{
    struct last_token last;
    int fd = new_file();
    last_token_open(&last, fd, boot);
    assert_int_equal(last_token_write(&last, 10, 1000, NULL), EA_OK);
    assert_int_equal(last_token_write(&last, 11, 2000, NULL),
                     EA_OK); /* killed before the database is written, or after */
    assert_true(read_anew(fd, boot, 1000) == 11);
    assert_true(read_anew(fd, boot, 2000) == 11);
    assert_int_equal(last_token_write(&last, 12, 1000, NULL), EA_OK); /* the write failed */
    assert_true(read_anew(fd, boot, 1000) == 12);
    close(fd);
}

static void a_damaged_record_does_not_count(void **state)
{
    struct last_token last;
    char byte;
    int fd = new_file();
    last_token_open(&last, fd, boot);
    assert_int_equal(last_token_write(&last, 10, 1000, NULL), EA_OK);
    for (off_t at = 0; at < 128; at++) {
        if (pread(fd, &byte, 1, at) != 1) {
            continue;
        }
        char wrong = (char)(byte ^ 4);
        assert_int_equal(pwrite(fd, &wrong, 1, at), 1);
        uint64_t token = read_anew(fd, boot, 1000);
        assert_true(token == 1000 || token == 10);
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    assert_true(read_anew(fd, boot, 1000) == 10);
    close(fd);
}

static void what_cannot_be_written_is_not_left_outdated(void **state)
{
    struct last_token last;
    int fd = new_file();
    last_token_open(&last, fd, boot);
    assert_int_equal(last_token_write(&last, 10, 1000, NULL), EA_OK);
    assert_int_equal(fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE), 0); /* writes fail, cutting goes */
    assert_int_equal(last_token_write(&last, 20, 1000, NULL), EA_OK);
    assert_true(read_anew(fd, boot, 1000) == 1000);
    assert_int_equal(last_token_write(&last, 30, 1000, NULL), EA_OK);
    close(fd);
    fd = new_file();
    last_token_open(&last, fd, boot);
    assert_int_equal(last_token_write(&last, 10, 1000, NULL), EA_OK);
    assert_int_equal(fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_SHRINK), 0);
    assert_int_equal(last_token_write(&last, 20, 1000, NULL), EA_IO);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_token_is_known_beside_its_ceiling_and_within_its_boot),
        cmocka_unit_test(both_ceilings_are_known_while_they_change),
        cmocka_unit_test(a_damaged_record_does_not_count),
        cmocka_unit_test(what_cannot_be_written_is_not_left_outdated),
    };
    return cmocka_run_group_tests_name("embedded last", tests, NULL, NULL);
}
