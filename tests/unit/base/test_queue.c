#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/queue.h"

struct item {
    struct item *next;
};

static void elements_leave_in_order_and_an_emptied_queue_is_reusable(void **state)
{
    (void)state;
    struct item a;
    struct item b;
    QUEUE(struct item) queue = {0};
    QUEUE_PUSH(&queue, &a, next);
    QUEUE_PUSH(&queue, &b, next);
    assert_ptr_equal(queue.head, &a);
    QUEUE_REMOVE_HEAD(&queue, next);
    assert_ptr_equal(queue.head, &b);
    QUEUE_REMOVE_HEAD(&queue, next);
    assert_null(queue.head);
    QUEUE_PUSH(&queue, &a, next);
    assert_ptr_equal(queue.head, &a);
    assert_null(a.next);
    assert_null(b.next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(elements_leave_in_order_and_an_emptied_queue_is_reusable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
