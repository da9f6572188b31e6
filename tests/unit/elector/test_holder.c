#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "elector/holder.h"

#define SECOND INT64_C(1000000)

static void when_a_lease_is_free_its_pod_tells(void **state)
{
    static const struct {
        struct holder_pod pod;
        const char *owner;
        int64_t free_after_s; /* -1: never */
    } rows[] = {
        {{.uid = "p"}, "p", -1},
        {{.uid = "p"}, "", -1}, /* nobody owns it: the name counts */
        {{.uid = "p", .terminated = true}, "p", 0},
        {{.uid = "p", .terminated = true, .terminating = true, .grace_us = 5 * SECOND}, "p", 0},
        {{.uid = "p", .terminating = true, .grace_us = 60 * SECOND}, "p", 90},
        {{.uid = NULL}, "p", 30},
        {{.uid = NULL}, "", 30},
        {{.uid = "q"}, "p", 30}, /* another of the same name */
        {{.uid = "q", .terminated = true}, "p", 30},
    };
    const struct mono now = {7 * SECOND};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct holder holder;
        holder_init(&holder);
        holder_observe(&holder, &rows[i].pod, rows[i].owner, now);
        int64_t us = rows[i].free_after_s < 0 ? INT64_MAX : now.us + rows[i].free_after_s * SECOND;
        if (holder.free_from.us != us) {
            fail_msg("row %zu: %lld", i, (long long)holder.free_from.us);
        }
    }
}

static void what_was_seen_first_counts_until_the_pod_lives_again(void **state)
{
    const struct holder_pod gone = {.uid = NULL};
    const struct holder_pod alive = {.uid = "p"};
    struct holder holder;
    holder_init(&holder);
    holder_observe(&holder, &gone, "p", (struct mono){0});
    holder_observe(&holder, &gone, "p", (struct mono){20 * SECOND});
    assert_false(holder_is_gone(&holder, (struct mono){30 * SECOND - 1}));
    assert_true(holder_is_gone(&holder, (struct mono){30 * SECOND}));
    holder_observe(&holder, &alive, "p", (struct mono){31 * SECOND});
    assert_false(holder_is_gone(&holder, (struct mono){3600 * SECOND}));
}

static void only_an_uninterrupted_stall_frees_the_lease(void **state)
{
    static const struct {
        const char *polls; /* One every 10 s: stalled, running, terminating, or an error. */
        bool is_free;
    } rows[] = {
        {"sss", false},   {"ssss", true},    {"ssssr", false},  {"sssse", false},
        {"sssst", false}, {"ssrsss", false}, {"ssesss", false}, {"sessss", true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct holder holder;
        struct mono now = {0};
        holder_init(&holder);
        for (const char *poll = rows[i].polls; *poll != '\0'; poll++) {
            struct holder_pod pod = {.uid = "p", .stalled = *poll == 's', .terminating = *poll == 't'};
            if (*poll == 'e') {
                holder_note_poll_failed(&holder, false, now);
            } else {
                holder_observe(&holder, &pod, "p", now);
            }
            now = mono_add_us(now, 10 * SECOND);
        }
        if (holder_is_gone(&holder, now) != rows[i].is_free) {
            fail_msg("polls: %s", rows[i].polls);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_uninterrupted_stall_frees_the_lease),
        cmocka_unit_test(when_a_lease_is_free_its_pod_tells),
        cmocka_unit_test(what_was_seen_first_counts_until_the_pod_lives_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
