/*
 * A page of a list costs about as much as its own rows, however many other elections exist. The cost is the
 * number of string comparisons and index steps, which the linker routes through counting wrappers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "core/checkpoints.h"
#include "store/postgres/codec.h"
#include "store/record/backend.h"

#define MANY      4000
#define PAGE_ROWS 10
/* Enough for the deepest seek that a tree of this size can plausibly need, and far below MANY. */
#define STEPS_MAX 400

static size_t steps;

/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */
int __real_str_cmp(struct str a, struct str b);
int __wrap_str_cmp(struct str a, struct str b);
struct tree_node *__real_tree_next(struct tree_cursor *cursor);
struct tree_node *__wrap_tree_next(struct tree_cursor *cursor);

int __wrap_str_cmp(struct str a, struct str b)
{
    steps++;
    return __real_str_cmp(a, b);
}

struct tree_node *__wrap_tree_next(struct tree_cursor *cursor)
{
    steps++;
    return __real_tree_next(cursor);
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */

struct fixture {
    struct arena arena;
    struct loop *loop;
    struct cas_store store;
    unsigned version;
    size_t listed_in_callback;
    int64_t changes;
};

static void on_done(struct election_request *request)
{
    assert_int_equal(request->err, EA_OK);
}

static struct election_request page_request(struct fixture *f, enum election_op op, const char *after)
{
    steps = 0;
    return (struct election_request){.op = op,
                                     .kind = STR("k"),
                                     .after = str_of(after),
                                     .page_size = PAGE_ROWS,
                                     .deadline = MONO_NEVER,
                                     .arena = &f->arena,
                                     .done = on_done};
}

static struct str numbered(struct fixture *f, const char *prefix, int i)
{
    return arena_format(&f->arena, "%s%04d", prefix, i);
}

static void expect_page(struct election_list page, const char *first, size_t n, bool more)
{
    assert_int_equal(page.n, n);
    assert_int_equal(page.more, more);
    assert_string_equal(page.leaders[0].election.p, first);
    assert_in_range(steps, 1, STEPS_MAX);
}

/* --- the record cache, which serves PostgreSQL and Kubernetes --- */

static struct election_list list_cache(struct fixture *f, enum election_op op, const char *after)
{
    struct election_request request = page_request(f, op, after);
    cas_submit(&f->store.store, 0, &request);
    return request.list;
}

static void on_lagged(void *user, struct str kind, struct str election)
{
    struct fixture *f = user;
    f->listed_in_callback = list_cache(f, OP_LIST, "").n;
}

/* Passes `count` records to the cache, as the change feed does. */
static void feed(struct fixture *f, const char *prefix, int count, const char *holder, const char *checkpoint)
{
    for (int i = 0; i < count; i++) {
        struct str key = numbered(f, prefix, i);
        struct election_id id;
        struct cas_record record = {.token = ++f->version,
                                    .duration_ms = 600000,
                                    .changes = f->changes,
                                    .last = holder[0] != '\0' ? ACTION_ELECTED : ACTION_RESIGNED,
                                    .checkpoint = str_of(checkpoint)};
        (void)snprintf(record.version, sizeof record.version, "%u", f->version);
        (void)snprintf(record.holder, sizeof record.holder, "%s", holder);
        assert_true(pg_key_read(key, &id));
        cas_cache_update(&f->store, key.p, &id, &record);
    }
}

static void a_page_of_leaders_skips_other_leases(void **state)
{
    struct fixture *f = *state;
    feed(f, "election/j/e", MANY, "a", "");
    feed(f, "election/k/e", MANY, "a", "");
    feed(f, "election/l/e", MANY, "a", "");
    expect_page(list_cache(f, OP_LIST, ""), "e0000", PAGE_ROWS, true);
    expect_page(list_cache(f, OP_LIST, "e1999"), "e2000", PAGE_ROWS, true);
    expect_page(list_cache(f, OP_LIST, "e3989"), "e3990", PAGE_ROWS, false);
}

static void a_page_of_leaders_skips_vacant_records(void **state)
{
    struct fixture *f = *state;
    feed(f, "election/k/a", 3, "a", "");
    feed(f, "election/k/b", MANY, "a", "");
    feed(f, "election/k/b", MANY, "", "");
    expect_page(list_cache(f, OP_LIST, ""), "a0000", 3, false);
}

static void a_page_of_cached_checkpoints_skips_other_records(void **state)
{
    struct fixture *f = *state;
    feed(f, "election/k/a", MANY, "", "done");
    feed(f, "election/k/b", MANY, "a", "");
    expect_page(list_cache(f, OP_LIST_CHECKPOINTS, "k/a1999"), "a2000", PAGE_ROWS, true);
    expect_page(list_cache(f, OP_LIST_CHECKPOINTS, "k/a3996"), "a3997", 3, false);
}

static void a_list_after_missed_events_includes_the_new_leader(void **state)
{
    struct fixture *f = *state;
    f->changes = CAS_CHANGES_KEPT + 1;
    feed(f, "election/k/e", 1, "a", "");
    assert_int_equal(f->listed_in_callback, 1);
}

/* --- the checkpoints of the embedded store, and the scanned names on Redis --- */

static void a_page_of_the_checkpoint_table_skips_other_rows(void **state)
{
    struct fixture *f = *state;
    struct checkpoints table;
    checkpoints_init(&table, 1);
    for (int i = 0; i < 2 * MANY; i++) {
        checkpoints_put(&table, STR("k"), numbered(f, "e", i % MANY), STR("done"));
    }
    struct election_request request = page_request(f, OP_LIST_CHECKPOINTS, "k/e1999");
    checkpoints_list(&table, NULL, &request);
    expect_page(request.list, "e2000", PAGE_ROWS, true);
    checkpoints_fini(&table);
}

static void a_page_of_sorted_names_skips_other_names(void **state)
{
    struct fixture *f = *state;
    struct election_name *names = arena_alloc(&f->arena, MANY * sizeof *names);
    for (int i = 0; i < MANY; i++) {
        names[i] = (struct election_name){STR("k"), numbered(f, "e", i)};
    }
    struct election_request request = page_request(f, OP_LIST_CHECKPOINTS, "k/e3989");
    checkpoint_page_from_names(&request, names, MANY);
    expect_page(request.list, "e3990", PAGE_ROWS, false);
}

static int set_up(void **state)
{
    static const struct store_ops ops = {.name = "test", .status = cas_status};
    static const struct cas_backend backend = {.format = &pg_format, .key = pg_key_write};
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    arena_init(&f->arena, NULL, 0);
    assert_int_equal(loop_new(&f->loop, &(struct loop_options){.seed = 1}, NULL), EA_OK);
    const struct store_options options = {
        .workers = &f->loop, .n_workers = 1, .max_term_ms = INT32_MAX, .on_lagged = on_lagged, .user = f};
    assert_int_equal(cas_open(&f->store, &ops, &backend, &options, "starting", NULL), EA_OK);
    cas_cache_load_begin(&f->store);
    cas_cache_load_end(&f->store);
    f->store.is_feed_live = true;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    cas_close(&f->store);
    loop_free(f->loop);
    arena_reset(&f->arena);
    mem_free(f);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_page_of_leaders_skips_other_leases),
        TEST(a_page_of_leaders_skips_vacant_records),
        TEST(a_page_of_cached_checkpoints_skips_other_records),
        TEST(a_list_after_missed_events_includes_the_new_leader),
        TEST(a_page_of_the_checkpoint_table_skips_other_rows),
        TEST(a_page_of_sorted_names_skips_other_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
