/* When a campaign must not replace the token of a concurrent one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/quorum/internal.h"

#define TOKEN 7

/* Of five nodes, the first has confirmed the token, and the second could accept it. The third decides. */
static void a_node_counts_from_its_first_reply_with_the_token(void **state)
{
    static const struct {
        struct attempt_slot third;
        bool must_wait;
    } rows[] = {
        {{.has_own_lease = true, .expect.token = TOKEN, .fence = TOKEN}, true},
        {{.has_own_lease = true, .seen.token = TOKEN, .fence = TOKEN}, true},
        {{.fence = TOKEN - 1}, true},
        {{.seen.token = TOKEN, .fence = TOKEN}, false},
        {{.has_own_lease = true, .seen.token = TOKEN + 1, .fence = TOKEN + 1}, false},
    };
    struct quorum *q = mem_zalloc(sizeof *q);
    struct attempt *a = mem_zalloc(sizeof *a + 5 * sizeof(struct attempt_slot));
    q->n = 5;
    q->majority = 3;
    a->slots[0] = rows[0].third;
    a->slots[3].fence = a->slots[4].fence = TOKEN + 1;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        a->slots[2] = rows[i].third;
        assert_int_equal(claim_must_wait(q, a, &a->slots[0]), rows[i].must_wait);
    }
    mem_free(a);
    mem_free(q);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_node_counts_from_its_first_reply_with_the_token)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
