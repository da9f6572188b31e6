#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "store/redis/conn/lineage.h"

static void a_former_primary_is_rejected_until_its_successor_is_long_gone(void **state)
{
    struct redis_lineage lineage = {0};
    struct mono start = {1};
    struct mono later = mono_add_ms(start, LINEAGE_REJECT_MS);
    assert_false(lineage_is_superseded(&lineage, 7, start));
    lineage_add(&lineage, 7, start);
    lineage_add(&lineage, 8, start);
    for (int i = 0; i < 2 * LINEAGE_IDS; i++) { /* neither displaces an entry */
        lineage_add(&lineage, 0, start);
        lineage_add(&lineage, 8, mono_add_ms(start, 1));
    }
    assert_true(lineage_is_superseded(&lineage, 7, mono_add_ms(later, -1)));
    assert_false(lineage_is_superseded(&lineage, 7, later));
    assert_true(lineage_is_superseded(&lineage, 8, later));
    assert_false(lineage_is_superseded(&lineage, 9, start));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_former_primary_is_rejected_until_its_successor_is_long_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
