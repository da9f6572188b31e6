/* The retention and the size limit of the checkpoint table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/checkpoints.h"

static enum err set(struct checkpoints *table, uint64_t election, int64_t now_ms)
{
    char name[24];
    struct election_request request = {
        .kind = STR("k"), .election = {name, str_from_u64(election, name)}, .checkpoint = STR("done")};
    return checkpoints_set(table, &request, (struct wall){now_ms * 1000});
}

static void expect_second(void *arg, struct str kind, struct str election)
{
    assert_true(str_eq(election, STR("2")));
}

static void retention_counts_from_the_last_write(void **state)
{
    struct checkpoints table;
    checkpoints_init(&table, 1);
    assert_int_equal(set(&table, 1, 0), EA_OK);
    assert_int_equal(set(&table, 2, 0), EA_OK);
    assert_int_equal(set(&table, 1, 5), EA_OK);
    checkpoints_expire(&table, (struct wall){CHECKPOINT_KEPT_MS * 1000}, NULL, NULL);
    assert_int_equal(election_map_size(&table.by_name), 2);
    checkpoints_expire(&table, (struct wall){(CHECKPOINT_KEPT_MS + 1) * 1000}, expect_second, NULL);
    assert_int_equal(election_map_size(&table.by_name), 1);
    checkpoints_fini(&table);
}

static void only_a_job_record_outlasts_a_year(void **state)
{
    static const struct {
        const char *text;
        bool is_kept;
    } rows[] = {
        {"{\"job\":{\"due_at\":\"T\"}}", true},
        {"{\"invoked_at\":\"T\",\"finished_at\":\"T\"}", true},
        {"{\"job\":{\"due_at\":\"T\",\"forgotten\":true}}", false},
        {"[{\"job\":{\"due_at\":\"T\"}}]", false},
        {"{\"job\":7}", false},
        {"{\"due_at\":7}", false},
        {"{\"invoked_at\":7}", false},
        {"{\"finished_at\":7}", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct checkpoints table;
        checkpoints_init(&table, 1);
        checkpoints_put(&table, STR("k"), STR("e"), str_of(rows[i].text), (struct wall){0});
        assert_int_equal(set(&table, 1, 0), EA_OK); /* An older job record must not keep this one. */
        checkpoints_expire(&table, (struct wall){JOB_RECORD_KEPT_MS * 1000}, NULL, NULL);
        assert_int_equal(election_map_size(&table.by_name), rows[i].is_kept);
        checkpoints_expire(&table, (struct wall){JOB_RECORD_KEPT_MS * 1000 + 1}, NULL, NULL);
        assert_int_equal(election_map_size(&table.by_name), 0);
        checkpoints_fini(&table);
    }
}

static void a_full_table_accepts_only_updates(void **state)
{
    struct checkpoints table;
    checkpoints_init(&table, 1);
    for (uint64_t i = 0; i < CHECKPOINTS_MAX; i++) {
        assert_int_equal(set(&table, i, 0), EA_OK);
    }
    assert_int_equal(set(&table, CHECKPOINTS_MAX, 0), EA_FULL);
    assert_int_equal(set(&table, 7, 0), EA_OK);
    checkpoints_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(retention_counts_from_the_last_write),
        cmocka_unit_test(only_a_job_record_outlasts_a_year),
        cmocka_unit_test(a_full_table_accepts_only_updates),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
