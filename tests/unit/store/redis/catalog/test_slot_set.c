/* Which slots a reply to CLUSTER NODES shows as migrating. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/catalog/slot_set.h"

#define MYSELF "ab 10.0.0.1:6379@16379,redis-0 myself,master - 0 0 1 connected 0-100 200"

static void only_an_outgoing_slot_is_migrating(void **state)
{
    static const struct {
        const char *nodes;
        unsigned count;
        unsigned slot;
    } rows[] = {
        {"", 0, 0},
        {MYSELF "\n", 0, 0},
        {MYSELF " [0->-cd]\n", 1, 0},
        {MYSELF " [7-<-cd]\n", 0, 0},
        {MYSELF " [7-<-cd] [9->-cd] [16383->-ef]\ncd [::1]:6379@16379 master - 0 0 2 connected\n", 2, 16383},
        {MYSELF " [16384->-cd] [x->-cd] [->-cd] [5- [5 [", 0, 0},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct slot_set set = {{0}};
        unsigned count = 0;
        slot_set_add_migrating(&set, str_of(rows[i].nodes));
        for (unsigned slot = 0; slot < REDIS_SLOTS; slot++) {
            count += slot_set_has(&set, slot);
        }
        assert_int_equal(count, rows[i].count);
        assert_int_equal(slot_set_has(&set, rows[i].slot), rows[i].count > 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_an_outgoing_slot_is_migrating)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
