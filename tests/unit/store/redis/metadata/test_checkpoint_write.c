/* Which version a checkpoint write gets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/metadata/checkpoint_write.h"

#define NEW       CHECKPOINT_WRITE_IS_NEW
#define REPEATS   CHECKPOINT_WRITE_REPEATS
#define OVERTAKEN CHECKPOINT_WRITE_IS_OVERTAKEN

static struct stored_checkpoint newest_of(const char *first, const char *second, struct arena *arena)
{
    struct checkpoint_read read = {0};
    checkpoint_read_add(&read, str_of(first), arena);
    checkpoint_read_add(&read, str_of(second), arena);
    return read.newest;
}

/* The writer has the fencing token 5, the time is 1000, and the random step is 4. */
static void a_write_gets_its_position_or_else_the_time(void **state)
{
    static const struct {
        const char *name;
        const char *stored;
        uint64_t sequence;
        const char *text;
        enum checkpoint_write_effect effect;
        const char *written;
    } rows[] = {
        {"the first write", "", 7, "b", NEW, "5 014 b"},
        {"a later write", "5 012 a", 7, "b", NEW, "5 014 b"},
        {"a retry", "5 014 b", 7, "b", REPEATS, "5 014 b"},
        {"a late write", "5 016 c", 7, "b", OVERTAKEN, "5 016 c"},
        {"the same number with another text", "5 014 a", 7, "b", NEW, "5 1004 b"},
        {"a position of an earlier lease", "4 016 a", 7, "b", NEW, "5 014 b"},
        {"a higher stored token", "6 016 a", 9, "b", NEW, "6 1004 b"},
        {"a lower version without a position", "5 13 a", 7, "b", NEW, "5 014 b"},
        {"a higher version without a position", "5 16 a", 7, "b", NEW, "5 1004 b"},
        {"no number", "5 014 a", 0, "b", NEW, "5 1004 b"},
        {"no number, and a version above the time", "5 2000 a", 0, "b", NEW, "5 2004 b"},
        {"no number, in a new lease", "4 2000 a", 0, "b", NEW, "5 1004 b"},
        {"a deletion", "5 014 a", 0, "", NEW, "5 015 "},
        {"a repeated deletion", "5 015 \xfe", 0, "", REPEATS, "5 015 "},
        {"a deletion without a position", "5 14 a", 0, "", NEW, "5 1004 "},
        {"a deletion in a new lease", "4 014 a", 0, "", NEW, "5 1004 "},
        {"a copy after a deletion", "5 015 \xfe", 7, "a", OVERTAKEN, "5 015 "},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct arena arena;
        arena_init(&arena, NULL, 0);
        const struct checkpoint_write write = {.token = 5,
                                               .sequence = rows[i].sequence,
                                               .text = str_of(rows[i].text),
                                               .now = {1000},
                                               .random = 3};
        struct stored_checkpoint got = newest_of(rows[i].stored, "", &arena);
        const struct stored_checkpoint expected = newest_of(rows[i].written, "", &arena);
        if (checkpoint_write_apply(&write, &got) != rows[i].effect || got.token != expected.token ||
            got.sequence != expected.sequence || got.has_position != expected.has_position ||
            !str_eq(got.text, expected.text)) {
            fail_msg("%s", rows[i].name);
        }
        arena_fini(&arena);
    }
}

static void one_copy_with_the_mark_makes_a_version_a_position(void **state)
{
    struct arena arena;
    arena_init(&arena, NULL, 0);
    assert_true(newest_of("5 14 a", "5 014 a", &arena).has_position);
    assert_true(newest_of("5 014 a", "5 14 a", &arena).has_position);
    assert_false(newest_of("5 014 a", "5 15 b", &arena).has_position);
    assert_false(newest_of("5 0 a", "", &arena).has_position);
    arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_gets_its_position_or_else_the_time),
        cmocka_unit_test(one_copy_with_the_mark_makes_a_version_a_position),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
