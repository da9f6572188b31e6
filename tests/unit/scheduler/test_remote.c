/* The table of candidates at other agents. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "scheduler/remote.h"

static void put(struct remote_table *table, enum peer_message_type what, const char *election,
                const char *candidate, int32_t priority, uint64_t token)
{
    struct peer_message message = {.type = what,
                                   .kind = STR("k"),
                                   .election = str_of(election),
                                   .candidate = str_of(candidate),
                                   .priority = priority,
                                   .token = token};
    remote_put(table, &message, (struct mono){1000});
}

static void entries_are_ordered_updated_and_superseded(void **state)
{
    struct remote_table table;
    remote_init(&table, 1);
    put(&table, PEER_WAITING, "e", "b", 9, 5);
    put(&table, PEER_STEP_DOWN, "e", "a", 1, 5);
    put(&table, PEER_WAITING, "e", "a", 1, 5); /* does not cancel the MOVE */
    put(&table, PEER_WAITING, "e", "b", 9, 6);
    const struct remote_candidate *first = remote_first(&table, STR("k"), STR("e"));
    assert_true(str_eq(first->candidate, STR("a")) && first->challenged_at.us != 0);
    assert_true(remote_next(first)->token == 6 && remote_next(first)->challenged_at.us == 0);
    assert_true(remote_remove(&table, STR("k"), STR("e"), STR(""), 6));
    assert_false(remote_remove(&table, STR("k"), STR("e"), STR("a"), 0));
    assert_true(remote_remove(&table, STR("k"), STR("e"), STR("b"), 0));
    assert_int_equal(table.n, 0);
    remote_fini(&table);
}

static void a_full_table_drops_the_oldest_entry(void **state)
{
    struct remote_table table;
    char name[16];
    remote_init(&table, 1);
    for (int i = 0; i <= 16384; i++) {
        snprintf(name, sizeof name, "%d", i);
        put(&table, PEER_STEP_DOWN, name, "a", 1, 5);
    }
    assert_int_equal(table.n, 16384);
    assert_null(remote_first(&table, STR("k"), STR("0")));
    assert_non_null(remote_first(&table, STR("k"), STR("1")));
    remote_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_are_ordered_updated_and_superseded),
        cmocka_unit_test(a_full_table_drops_the_oldest_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
