/* The memory limit of the checkpoint table, and the undoing of a failed write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "core/checkpoint_text.h"
#include "core/checkpoints.h"

static enum err set(struct checkpoints *table, const char *election, const char *text)
{
    struct election_request request = {
        .kind = STR("k"), .election = str_of(election), .checkpoint = str_of(text)};
    return checkpoints_set(table, &request);
}

static void a_full_table_accepts_only_updates(void **state)
{
    struct checkpoint_budget budget = {.limit_bytes = 2 * (CHECKPOINT_OVERHEAD_BYTES + 3)};
    struct checkpoints tables[2];
    for (size_t i = 0; i < 2; i++) {
        checkpoints_init(&tables[i], 1);
        tables[i].budget = &budget;
    }
    assert_int_equal(set(&tables[0], "a", "1"), EA_OK);
    assert_int_equal(set(&tables[0], "b", "1"), EA_OK);
    assert_int_equal(set(&tables[1], "c", "1"), EA_FULL);
    assert_int_equal(set(&tables[0], "a", "longer"), EA_OK);
    assert_int_equal(set(&tables[0], "b", ""), EA_OK);
    assert_int_equal(set(&tables[1], "c", "1"), EA_OK);
    checkpoints_put(&tables[1], STR("k"), STR("from the journal"), STR("1"));
    assert_int_equal(election_map_size(&tables[1].by_name), 2);
    checkpoints_fini(&tables[0]);
    checkpoints_fini(&tables[1]);
    assert_int_equal(budget.used_bytes, 0);
}

#define RETIRED "{\"job\":{\"due_at\":\"2025-03-02T02:00:00.000Z\",\"forgotten\":true}}"

static void only_a_retired_job_record_can_be_deleted(void **state)
{
    static const struct {
        const char *text;
        bool is_retired;
    } rows[] = {
        {RETIRED, true},
        {"", false},
        {"[" RETIRED "]", false},
        {"{\"forgotten\":true}", false},
        {"{\"job\":{\"forgotten\":true}}", false},
        {"{\"job\":\"import\",\"due_at\":\"today\",\"forgotten\":true}", false},
        {"{\"job\":{\"due_at\":\"2025-03-02T02:00:00.000Z\",\"forgotten\":false}}", false},
        {"{\"job\":{\"due_at\":\"2025-03-02T02:00:00.000Z\",\"error\":\"\\\"forgotten\\\":true\"}}", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(checkpoint_is_retired(str_of(rows[i].text)), rows[i].is_retired);
    }
}

static void retired_records_yield_their_memory_oldest_first(void **state)
{
    struct checkpoint_budget budget = {.limit_bytes = 2 * (CHECKPOINT_OVERHEAD_BYTES + 2 + strlen(RETIRED))};
    struct checkpoints table;
    checkpoints_init(&table, 1);
    table.budget = &budget;
    assert_int_equal(set(&table, "b", RETIRED), EA_OK);
    assert_int_equal(set(&table, "a", RETIRED), EA_OK);
    assert_null(checkpoints_surplus(&table));
    assert_int_equal(budget.used_bytes, 0);
    assert_int_equal(set(&table, "c", "1"), EA_OK);
    assert_true(str_eq(checkpoints_surplus(&table)->election, STR("b")));
    assert_int_equal(set(&table, "b", "listed again"), EA_OK);
    assert_true(str_eq(checkpoints_surplus(&table)->election, STR("a")));
    assert_int_equal(set(&table, "a", "listed again"), EA_OK);
    assert_null(checkpoints_surplus(&table));
    checkpoints_fini(&table);
    assert_int_equal(budget.used_bytes + budget.retired_bytes, 0);
}

static void a_failed_write_is_undone_unless_it_was_read_or_replaced(void **state)
{
    static const struct {
        enum err result;
        enum election_op meanwhile;
        bool is_undone;
    } rows[] = {
        {EA_OK, OP_GET, false},
        {EA_UNAVAILABLE, OP_GET, true},
        {EA_UNAVAILABLE, OP_GET_CHECKPOINT, false},
        {EA_UNAVAILABLE, OP_LIST_CHECKPOINTS, false},
        {EA_UNAVAILABLE, OP_SET_CHECKPOINT, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct checkpoints table;
        struct arena arena = {0};
        struct election_request write = {
            .kind = STR("k"), .election = STR("e"), .checkpoint = STR("new"), .arena = &arena};
        struct election_request other = write;
        struct str text;
        checkpoints_init(&table, 1);
        checkpoints_put(&table, STR("k"), STR("e"), STR("old"));
        assert_int_equal(checkpoints_set(&table, &write), EA_OK);
        if (rows[i].meanwhile == OP_GET_CHECKPOINT) {
            assert_int_equal(checkpoints_get(&table, &other), EA_OK);
        } else if (rows[i].meanwhile == OP_LIST_CHECKPOINTS) {
            checkpoints_list(&table, NULL, &(struct election_request){.page_size = 10, .arena = &arena});
        } else if (rows[i].meanwhile == OP_SET_CHECKPOINT) {
            assert_int_equal(checkpoints_set(&table, &other), EA_OK);
        }
        write.err = rows[i].result;
        assert_int_equal(checkpoints_settle(&table, &write, &text), rows[i].is_undone);
        assert_true(!rows[i].is_undone || str_eq(text, STR("old")));
        assert_int_equal(checkpoints_get(&table, &other), EA_OK);
        assert_true(str_eq(other.info.checkpoint, rows[i].is_undone ? STR("old") : STR("new")));
        checkpoints_fini(&table);
        arena_fini(&arena);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_write_is_undone_unless_it_was_read_or_replaced),
        cmocka_unit_test(a_full_table_accepts_only_updates),
        cmocka_unit_test(only_a_retired_job_record_can_be_deleted),
        cmocka_unit_test(retired_records_yield_their_memory_oldest_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
