/* Options of elections in their file: what is read back, whatever stands there. */
#include "store/embedded/journal.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"

struct shelf {
    char directory[32];
    char file[64];
    struct journal journal;
    bool sync;
    char seen[512]; /* "default/a 1 0 leader; " */
};

static void see(void *arg, const struct journal_entry *line)
{
    struct shelf *shelf = arg;
    size_t n = strlen(shelf->seen);
    (void)snprintf(shelf->seen + n, sizeof shelf->seen - n, "%.*s/%.*s %d %lld %.*s; ", STR_ARG(line->kind),
                   STR_ARG(line->election), line->options.lock_delay_ms, (long long)line->locked_until.us,
                   STR_ARG(line->leader));
}

static const char *open_again(struct shelf *shelf)
{
    journal_close(&shelf->journal);
    shelf->seen[0] = '\0';
    assert_int_equal(journal_open(&shelf->journal, shelf->directory, shelf->sync, see, shelf, NULL), EA_OK);
    return shelf->seen;
}

static void add(struct shelf *shelf, const char *election, int32_t lock_delay_ms, int64_t locked_us)
{
    struct buf text = BUF_EMPTY;
    journal_entry_format(&(struct journal_entry){.kind = STR("default"),
                                                 .election = str_of(election),
                                                 .options = {.lock_delay_ms = lock_delay_ms},
                                                 .locked_until = {locked_us},
                                                 .leader = STR("the leader")},
                         &text);
    journal_append(&shelf->journal, buf_str(&text), true);
    buf_fini(&text);
}

static off_t size_of(const struct shelf *shelf)
{
    struct stat stat_of;
    return stat(shelf->file, &stat_of) == 0 ? stat_of.st_size : -1;
}

static int set_up(void **state)
{
    struct shelf *shelf = mem_zalloc(sizeof *shelf);
    (void)snprintf(shelf->directory, sizeof shelf->directory, "/tmp/ea-memories-XXXXXX");
    assert_non_null(mkdtemp(shelf->directory));
    (void)snprintf(shelf->file, sizeof shelf->file, "%s/leases.options", shelf->directory);
    shelf->journal.fd = -1;
    *state = shelf;
    return 0;
}

static int tear_down(void **state)
{
    struct shelf *shelf = *state;
    journal_close(&shelf->journal);
    (void)unlink(shelf->file);
    assert_int_equal(rmdir(shelf->directory), 0); /* nothing else is left there */
    mem_free(shelf);
    return 0;
}

static void the_last_word_of_each_election_counts(void **state)
{
    struct shelf *shelf = *state;
    assert_string_equal(open_again(shelf), "");
    assert_int_equal(size_of(shelf), -1); /* who has no options has no file */
    add(shelf, "a/b c", 1, 0);
    add(shelf, "gone", 5, 0);
    add(shelf, "z", 2, 0);
    add(shelf, "a/b c", 3, 77);
    add(shelf, "gone", 0, 0);
    const char *expected = "default/z 2 0 the leader; default/a/b c 3 77 the leader; ";
    assert_string_equal(open_again(shelf), expected);
    assert_string_equal(open_again(shelf), expected);
}

static enum err open_after(struct shelf *shelf, enum journal_ending ending)
{
    journal_close(&shelf->journal);
    shelf->seen[0] = '\0';
    enum err err = journal_check(shelf->directory, ending, NULL);
    if (err == EA_OK) { /* The result does not depend on a compaction, which fails on a full disk. */
        assert_int_equal(journal_check(shelf->directory, JOURNAL_CLOSED, NULL), EA_OK);
        (void)open_again(shelf);
    }
    return err;
}

static void overwrite(const struct shelf *shelf, off_t at, size_t n, char byte)
{
    char bytes[1024];
    int fd = open(shelf->file, O_WRONLY);
    assert_int_equal(pwrite(fd, memset(bytes, byte, n), n, at), n);
    (void)close(fd);
}

static void only_an_interrupted_write_is_skipped(void **state)
{
    enum { NEVER = JOURNAL_UNSYNCED + 1 };
    static const struct {
        off_t at; /* from the end if it is not positive */
        size_t n; /* 0 truncates the file */
        char byte;
        unsigned opens_from;
    } rows[] = {
        {0, 100, ' ', JOURNAL_CLOSED},
        {-1, 0, 0, JOURNAL_CLOSED},
        {-3, 0, 0, JOURNAL_KILLED},
        {-3, 100, ' ', JOURNAL_KILLED},
        {-3, 100, '\0', JOURNAL_HOST_FAILED},
        {512, 512, ' ', JOURNAL_HOST_FAILED},
        {512, 512, '\0', JOURNAL_UNSYNCED},
        {513, 512, ' ', NEVER},
        {3, 1, 'x', NEVER},
        {30, 1, '\n', NEVER},
        {-3, 1, 'x', NEVER},
    };
    struct shelf *shelf = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        for (enum journal_ending ending = JOURNAL_CLOSED; ending <= JOURNAL_UNSYNCED; ending++) {
            (void)unlink(shelf->file);
            (void)open_again(shelf);
            for (int line = 0; line < 50; line++) {
                add(shelf, "a", 1, 0);
            }
            off_t at = rows[i].at > 0 ? rows[i].at : size_of(shelf) + rows[i].at;
            if (rows[i].n == 0) {
                assert_int_equal(truncate(shelf->file, at), 0);
            }
            overwrite(shelf, at, rows[i].n, rows[i].byte);
            off_t size = size_of(shelf);
            bool opens = ending >= rows[i].opens_from;
            if (open_after(shelf, ending) != (opens ? EA_OK : EA_CORRUPT)) {
                fail_msg("row %zu, ending %d", i, ending);
            }
            assert_string_equal(shelf->seen, opens ? "default/a 1 0 the leader; " : "");
            assert_int_equal(size_of(shelf) < size, opens);
        }
    }
}

static void a_compaction_keeps_a_damaged_line(void **state)
{
    struct shelf *shelf = *state;
    (void)open_again(shelf);
    add(shelf, "a", 1, 0);
    overwrite(shelf, 30, 1, 'x');
    for (int i = 0; i < 40000; i++) {
        add(shelf, "b", 1, i + 1);
    }
    assert_in_range(size_of(shelf), 1, 1100000);
    assert_int_equal(open_after(shelf, JOURNAL_KILLED), EA_CORRUPT);
}

static void a_partial_line_does_not_damage_the_next_if_compaction_fails(void **state)
{
    struct shelf *shelf = *state;
    char new_file[sizeof shelf->file + 8];
    (void)snprintf(new_file, sizeof new_file, "%s.new", shelf->file);
    (void)open_again(shelf);
    add(shelf, "a", 1, 0);
    assert_int_equal(truncate(shelf->file, size_of(shelf) - 3), 0);
    assert_int_equal(mkdir(new_file, 0700), 0);
    assert_int_equal(open_after(shelf, JOURNAL_KILLED), EA_OK);
    assert_string_equal(shelf->seen, "");
    assert_int_equal(rmdir(new_file), 0);
    add(shelf, "b", 2, 0);
    add(shelf, "c", 3, 0);
    assert_int_equal(open_after(shelf, JOURNAL_CLOSED), EA_OK);
    assert_string_equal(shelf->seen, "default/b 2 0 the leader; default/c 3 0 the leader; ");
}

static void it_does_not_grow_without_end(void **state)
{
    struct shelf *shelf = *state;
    (void)open_again(shelf);
    for (int i = 0; i < 40000; i++) {
        add(shelf, i % 2 == 0 ? "a" : "b", 1, i + 1);
    }
    assert_in_range(size_of(shelf), 1, 1100000);
    assert_string_equal(open_again(shelf), "default/a 1 39999 the leader; default/b 1 40000 the leader; ");
}

static void synced_appends_overwrite_padding_that_closing_removes(void **state)
{
    struct shelf *shelf = *state;
    shelf->sync = true;
    (void)open_again(shelf);
    add(shelf, "a", 1, 0);
    off_t padded = size_of(shelf);
    add(shelf, "b", 2, 0);
    assert_int_equal(size_of(shelf), padded);
    size_t bytes = shelf->journal.bytes;
    journal_close(&shelf->journal);
    assert_int_equal(size_of(shelf), bytes);
    assert_string_equal(open_again(shelf), "default/a 1 0 the leader; default/b 2 0 the leader; ");
}

static void the_padding_that_a_crash_leaves_hides_no_line(void **state)
{
    struct shelf *shelf = *state;
    char new_file[sizeof shelf->file + 8];
    (void)snprintf(new_file, sizeof new_file, "%s.new", shelf->file);
    shelf->sync = true;
    for (int can_compact = 0; can_compact < 2; can_compact++) {
        (void)unlink(shelf->file);
        (void)open_again(shelf);
        add(shelf, "a", 1, 0);
        (void)close(shelf->journal.fd);
        shelf->journal.fd = -1;
        assert_true(can_compact || mkdir(new_file, 0700) == 0);
        assert_string_equal(open_again(shelf), "default/a 1 0 the leader; ");
        (void)rmdir(new_file);
        add(shelf, "b", 2, 0);
        assert_string_equal(open_again(shelf), "default/a 1 0 the leader; default/b 2 0 the leader; ");
    }
}

#define HOLDS(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        HOLDS(the_last_word_of_each_election_counts),
        HOLDS(only_an_interrupted_write_is_skipped),
        HOLDS(a_compaction_keeps_a_damaged_line),
        HOLDS(a_partial_line_does_not_damage_the_next_if_compaction_fails),
        HOLDS(it_does_not_grow_without_end),
        HOLDS(synced_appends_overwrite_padding_that_closing_removes),
        HOLDS(the_padding_that_a_crash_leaves_hides_no_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
