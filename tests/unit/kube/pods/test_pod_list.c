/* Which requests share a list of pods, in virtual time. The test replaces the client's functions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "kube/pods/pod_list.h"
#include "kube/watch.h"

#define CALLERS 4

static struct {
    struct clock_fake clock;
    struct loop *loop;
    struct list pod_lists;
    struct kube_list *lists[CALLERS]; /* In the order of their start. NULL once complete or canceled. */
    unsigned n_lists;
    struct pod_list_request requests[CALLERS];
    char results[CALLERS + 1];
    char next_result;
} scene;

struct loop *kube_loop(const struct kube *kube)
{
    return scene.loop;
}

struct list *kube_pod_lists(struct kube *kube)
{
    return &scene.pod_lists;
}

void kube_list_start(struct kube *kube, struct kube_list *list)
{
    assert_true(scene.n_lists < CALLERS);
    scene.lists[scene.n_lists++] = list;
}

void kube_list_cancel(struct kube_list *list)
{
    for (unsigned i = 0; i < scene.n_lists; i++) {
        scene.lists[i] = scene.lists[i] == list ? NULL : scene.lists[i];
    }
}

void kube_send(struct kube *kube, struct kube_request *request)
{
    fail_msg("an empty list has no ReplicaSets");
}

void kube_cancel(struct kube *kube, struct kube_request *request)
{
    assert_null(request->transfer);
}

static void on_done(struct pod_list_request *request, const struct pod_list_result *result)
{
    char *slot = &scene.results[request - scene.requests];
    assert_int_equal(*slot, '-');
    *slot = (char)(result->error.code == EA_OK        ? scene.next_result
                   : result->error.code == EA_TIMEOUT ? 't'
                                                      : 'f');
}

static void join(unsigned caller, int64_t timeout_ms, const char *ns, const char *selector)
{
    scene.requests[caller] =
        (struct pod_list_request){.deadline = mono_add_ms(loop_now(scene.loop), timeout_ms), .done = on_done};
    pod_list_join(NULL, &scene.requests[caller], ns, selector);
}

static void complete(unsigned index, enum err err)
{
    struct kube_list *list = scene.lists[index];
    assert_non_null(list);
    assert_true(mono_before(loop_now(scene.loop), list->deadline));
    scene.lists[index] = NULL;
    scene.next_result = (char)('0' + index);
    list->err = err;
    list->done(list);
}

static void play(char event, unsigned *callers)
{
    if (strchr("jqns", event) != NULL) {
        join((*callers)++, event == 'q' ? 1000 : 10000, event == 'n' ? "other" : "default",
             event == 's' ? "app=other" : "app=web");
    } else if (event >= 'A' && event <= 'D') {
        pod_list_leave(&scene.requests[event - 'A']);
    } else if (event == '.') {
        clock_fake_advance_us(&scene.clock, 300000);
        (void)loop_step(scene.loop);
    } else {
        complete(event == 'f' ? 0 : (unsigned)(event - '0'), event == 'f' ? EA_DENIED : EA_OK);
    }
}

/*
 * Events: j a request joins with 10 s, q with 1 s, n in another namespace, s with another selector. A to D: the
 * first to fourth request leaves. A digit: that list succeeds. f: list 0 fails. A period: 300 ms pass.
 * Results, by request: the list that it received, f for a failure, t for a timeout, or - for none.
 */
static void requests_share_a_list_that_starts_after_them(void **state)
{
    static const struct {
        const char *events;
        const char *results;
        unsigned lists;
    } rows[] = {
        {"jjjj", "----", 1},     {"jjjj0", "0---", 2},  {"jjjj01", "0111", 2},    {"jj0j12", "012-", 3},
        {"j0j1", "01--", 2},     {"jns210", "012-", 3}, {"jjjf1", "f11-", 2},     {"jjjA1", "-11-", 2},
        {"jjj0B1", "0-1-", 2},   {"jjB0", "0---", 1},   {"jjB....", "----", 1},   {"jj...", "----", 1},
        {"jj..j..1", "-11-", 2}, {"jjq.1", "-11-", 2},  {"jjq0....1", "01t-", 2}, {"jqj0C....", "0t--", 2},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        unsigned callers = 0;
        memset(&scene, 0, sizeof scene);
        memset(scene.results, '-', CALLERS);
        list_init(&scene.pod_lists);
        clock_fake_init(&scene.clock);
        assert_int_equal(loop_new(&scene.loop, &(struct loop_options){.clock = &scene.clock.clock}, NULL),
                         EA_OK);
        for (const char *event = rows[i].events; *event != '\0'; event++) {
            play(*event, &callers);
        }
        if (strcmp(scene.results, rows[i].results) != 0 || scene.n_lists != rows[i].lists) {
            fail_msg("%s: %s from %u lists", rows[i].events, scene.results, scene.n_lists);
        }
        while (callers > 0) {
            pod_list_leave(&scene.requests[--callers]);
        }
        for (unsigned k = 0; k < scene.n_lists; k++) {
            assert_null(scene.lists[k]);
        }
        assert_true(list_is_empty(&scene.pod_lists));
        loop_free(scene.loop);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(requests_share_a_list_that_starts_after_them)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
