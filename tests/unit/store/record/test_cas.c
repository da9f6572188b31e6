/* The record engine in virtual time, on a back end whose calls the test completes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/postgres/codec.h"
#include "store/record/backend.h"

#define TERM_MS 10000

static struct record_fixture {
    struct clock_fake clock;
    struct arena arena;
    struct loop *loop;
    struct cas_store store;
    struct cas_call *call; /* The latest call to the back end. */
    struct election_request requests[4];
    size_t n_requests;
} fx;

static const struct cas_record lease = {.version = "1",
                                        .holder = "leader",
                                        .token = 1,
                                        .duration_ms = TERM_MS,
                                        .last = ACTION_ELECTED,
                                        .checkpoint = {"running", 7}};

static void on_read(struct cas_store *store, struct cas_call *call)
{
    fx.call = call;
}

static void on_write(struct cas_store *store, struct cas_call *call, const struct cas_record *record)
{
    fx.call = call;
}

static void on_cancel(struct cas_store *store, struct cas_call *call) {}

static void on_done(struct election_request *request) {}

static void advance_ms(int64_t ms)
{
    clock_fake_advance_us(&fx.clock, ms * 1000);
    while (loop_step(fx.loop)) {
    }
}

static void open_store(void)
{
    static const struct store_ops ops = {.name = "test", .status = cas_status};
    static const struct cas_backend backend = {.format = &pg_format,
                                               .reads_are_durable = true,
                                               .key = pg_key_write,
                                               .read = on_read,
                                               .write = on_write,
                                               .cancel = on_cancel};
    struct election_id id;
    fx = (struct record_fixture){.call = NULL};
    clock_fake_init(&fx.clock);
    arena_init(&fx.arena, NULL, 0);
    assert_int_equal(loop_new(&fx.loop, &(struct loop_options){.clock = &fx.clock.clock}, NULL), EA_OK);
    const struct store_options options = {.workers = &fx.loop, .n_workers = 1, .max_term_ms = TERM_MS};
    assert_int_equal(cas_open(&fx.store, &ops, &backend, &options, "starting", NULL), EA_OK);
    assert_true(pg_key_read(STR("election/k/e"), &id));
    cas_cache_load_begin(&fx.store);
    cas_cache_update(&fx.store, "election/k/e", &id, &lease);
    cas_cache_load_end(&fx.store);
    fx.store.is_feed_live = true;
}

static void close_store(void)
{
    cas_close(&fx.store);
    loop_free(fx.loop);
    arena_fini(&fx.arena);
}

static const struct election_request *submit(enum election_op op, const char *candidate)
{
    struct election_request *request = &fx.requests[fx.n_requests++];
    advance_ms(1);
    *request = (struct election_request){.op = op,
                                         .kind = STR("k"),
                                         .election = STR("e"),
                                         .candidate = str_of(candidate),
                                         .after = STR(""),
                                         .term_ms = TERM_MS,
                                         .page_size = 10,
                                         .start = fx.clock.mono,
                                         .deadline = MONO_NEVER,
                                         .arena = &fx.arena,
                                         .done = on_done};
    cas_submit(&fx.store.store, 0, request);
    advance_ms(1);
    return request;
}

static void a_list_omits_an_expired_leader_before_a_read_confirms_the_expiry(void **state)
{
    open_store();
    assert_true(str_eq(submit(OP_LIST_CHECKPOINTS, "")->list.leaders[0].leader, STR("leader")));
    advance_ms(TERM_MS);
    assert_int_equal(submit(OP_LIST_CHECKPOINTS, "")->list.leaders[0].leader.n, 0);
    assert_int_equal(submit(OP_LIST, "")->list.n, 0);
    close_store();
}

static void a_call_that_starts_ahead_of_a_queued_renewal_is_marked(void **state)
{
    open_store();
    submit(OP_GET, "");
    assert_true(fx.call != NULL && !fx.call->delays_renewal);
    submit(OP_GET, "");
    submit(OP_RENEW, "leader");
    cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &lease});
    advance_ms(1);
    assert_true(fx.call->delays_renewal);
    close_store();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_list_omits_an_expired_leader_before_a_read_confirms_the_expiry),
        cmocka_unit_test(a_call_that_starts_ahead_of_a_queued_renewal_is_marked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
