/* The deletion of a checkpoint, against a store in which one step times out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/driver.h"

#define TIMEOUT_MS 500

struct slow_store {
    struct store store;
    int steps_left; /* until the one that times out */
    bool has_lease;
};

static struct clock_fake fake_time;

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    struct slow_store *self = CONTAINER_OF(store, struct slow_store, store);
    if (self->steps_left-- == 0) {
        fake_time.mono = request->deadline;
    }
    bool is_late = !mono_before(clock_mono(store->clock), request->deadline);
    election_request_clear(request, is_late ? EA_UNAVAILABLE : EA_OK, STR(""));
    if (!is_late && (request->op == OP_CAMPAIGN || request->op == OP_RESIGN)) {
        self->has_lease = request->elected = request->op == OP_CAMPAIGN;
    }
    request->done(request);
}

static void on_done(struct election_request *request)
{
    *(bool *)request->user = true;
}

static void a_deletion_that_times_out_releases_its_lease(void **state)
{
    static const struct store_ops ops = {.submit = submit};
    static const struct {
        int slow_step;
        enum err err;
    } cases[] = {
        {0, EA_UNAVAILABLE}, {1, EA_UNAVAILABLE}, {2, EA_UNAVAILABLE}, {3, EA_UNAVAILABLE}, {-1, EA_OK}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct slow_store slow = {.store = {.ops = &ops, .clock = &fake_time.clock},
                                  .steps_left = cases[i].slow_step};
        struct arena arena;
        bool is_done = false;
        arena_init(&arena, NULL, 0);
        clock_fake_init(&fake_time);
        struct mono now = clock_mono(slow.store.clock);
        struct election_request request = {.op = OP_DELETE_CHECKPOINT,
                                           .kind = STR("default"),
                                           .election = STR("feed"),
                                           .start = now,
                                           .deadline = mono_add_ms(now, TIMEOUT_MS),
                                           .arena = &arena,
                                           .done = on_done,
                                           .user = &is_done};
        store_submit(&slow.store, 0, &request);
        assert_true(is_done);
        assert_int_equal(request.err, cases[i].err);
        assert_false(slow.has_lease);
        assert_false(mono_before(request.deadline, fake_time.mono));
        arena_fini(&arena);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_deletion_that_times_out_releases_its_lease)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
