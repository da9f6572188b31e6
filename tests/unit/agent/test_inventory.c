#include "fixture.h"

#include <string.h>

#include "../metrics/support.h"
#include "agent/inventory.h"
#include "jobs/record.h"
#include "metrics/elections.h"

#define WARNING  "cannot list jobs and elections"
#define RECOVERY "can be listed again"

static struct inventory *inventory;
static struct metrics *metrics;

static void create(bool counts_elections)
{
    fixture_init();
    metrics = make_metrics(1);
    inventory = inventory_new(&fixture.store, fixture.loop, metrics, counts_elections);
}

static void start(bool counts_elections)
{
    create(counts_elections);
    inventory_start(inventory);
    advance_ms(0);
}

static void finish(void)
{
    inventory_stop(inventory);
    fixture_fini();
    inventory_free(inventory);
    metrics_free(metrics);
}

static void respond(enum election_op op, enum err err, struct election_list list)
{
    struct election_request *request = take_request(op);
    request->err = err;
    request->reason = STR("the cause");
    request->list = list;
    request->done(request);
}

/* Responds with a row for each letter of `names`. As a checkpoint, each row is a healthy job of the kind k. */
static void respond_with(enum election_op op, const char *names, bool more)
{
    char text[JOB_RECORD_BYTES];
    struct election_leader rows[4];
    job_record_format(&(struct job_record){.success = {fixture.clock.wall, fixture.clock.wall}}, text);
    for (size_t i = 0; names[i] != '\0'; i++) {
        rows[i] = (struct election_leader){
            .kind = STR("k"), .election = str_from(names + i, 1), .checkpoint = str_of(text)};
    }
    respond(op, EA_OK, (struct election_list){rows, strlen(names), more});
}

/* Serves a listing with one row per stage, and waits for the next one. With OP_COUNT, no stage fails. */
static void serve_listing(enum election_op failing)
{
    static const enum election_op stages[] = {OP_LIST_CHECKPOINTS, OP_KINDS, OP_LIST};
    for (size_t i = 0; i < ARRAY_LENGTH(stages) && fixture.pending[stages[i]] != NULL; i++) {
        if (stages[i] == failing) {
            respond(failing, EA_UNAVAILABLE, (struct election_list){0});
        } else {
            respond_with(stages[i], "a", false);
        }
        advance_ms(1);
    }
    expect_request_after_ms(OP_LIST_CHECKPOINTS, 4999);
}

static bool metrics_contain(const char *text)
{
    struct buf page = render(metrics, &(struct metrics_gauges){.now = fixture.clock.mono}, false);
    bool found = strstr(page.p, text) != NULL;
    buf_fini(&page);
    return found;
}

static void add_count(void *arg, struct str kind, uint64_t elections)
{
    buf_format(arg, "%.*s=%d ", STR_ARG(kind), (int)elections);
}

static bool counts_are(const char *expected)
{
    struct buf text = BUF_EMPTY;
    inventory_count(inventory, add_count, &text);
    bool equal = str_eq(str_trim(buf_str(&text)), str_of(expected));
    buf_fini(&text);
    return equal;
}

static void every_page_of_every_stage_is_read(void **state)
{
    static const struct {
        enum election_op op;
        bool more;
        const char *kind;
        const char *after;
        const char *names;
    } rows[] = {
        {OP_LIST_CHECKPOINTS, true, "", "", "ab"},
        {OP_LIST_CHECKPOINTS, false, "", "k/b", "c"},
        {OP_KINDS, true, "", "", "xy"},
        {OP_KINDS, false, "", "y", "z"},
        {OP_LIST, true, "x", "", "ab"},
        {OP_LIST, false, "x", "b", "c"},
        {OP_LIST, true, "y", "", ""}, /* an empty page has no cursor to continue from */
        {OP_LIST, false, "z", "", "a"},
    };
    start(true);
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
            const struct election_request *request = fixture.pending[rows[i].op];
            assert_row(i, request != NULL && str_eq(request->kind, str_of(rows[i].kind)) &&
                              str_eq(request->after, str_of(rows[i].after)));
            assert_row(i, counts_are(round == 0 ? "local=1" : "x=3 y=0 z=1"));
            respond_with(rows[i].op, rows[i].names, rows[i].more);
            inventory_start(inventory); /* as every scrape does */
            advance_ms(1);
        }
        assert_true(counts_are("x=3 y=0 z=1"));
        assert_true(metrics_contain("state=\"ok\"} 3\n"));
        advance_ms(5000);
    }
    finish();
}

static void a_failed_listing_restarts_at_the_first_page(void **state)
{
    start(false);
    respond_with(OP_LIST_CHECKPOINTS, "b", true);
    advance_ms(1);
    serve_listing(OP_LIST_CHECKPOINTS);
    assert_int_equal(fixture.pending[OP_LIST_CHECKPOINTS]->after.n, 0);
    serve_listing(OP_COUNT);
    assert_true(metrics_contain("election=\"a\""));
    assert_false(metrics_contain("election=\"b\""));
    finish();
}

static void a_job_has_a_state_and_is_not_reported_as_flapping(void **state)
{
    static const struct {
        bool is_record;
        bool forgotten;
        const char *leader;
        const char *series; /* NULL if the checkpoint is not reported as a job */
    } rows[] = {
        {true, false, "host", "election=\"a\",state=\"running\""},
        {true, false, "", "election=\"a\",state=\"failed\""},
        {true, true, "host", NULL},
        {false, false, "host", NULL},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[JOB_RECORD_BYTES] = "offset 42";
        start(false);
        struct wall now = fixture.clock.wall;
        if (rows[i].is_record) {
            job_record_format(&(struct job_record){.due = {now.us + INT64_C(3600000000)},
                                                   .forgotten = rows[i].forgotten,
                                                   .attempt = {.result = JOB_RESULT_RUNNING,
                                                               .number = 1,
                                                               .period = now,
                                                               .invoked = now,
                                                               .started = now}},
                              text);
        }
        advance_ms(600000);
        struct election_leader row = {.kind = STR("k"),
                                      .election = STR("a"),
                                      .leader = str_of(rows[i].leader),
                                      .checkpoint = str_of(text)};
        for (int n = 0; n < METRICS_RECENT_MIN; n++) {
            metrics_elections_new_leader(metrics_elections(metrics), row.kind, row.election,
                                         fixture.clock.mono);
        }
        respond(OP_LIST_CHECKPOINTS, EA_OK, (struct election_list){&row, 1, false});
        bool is_job = rows[i].series != NULL;
        assert_row(i, metrics_contain(is_job ? rows[i].series : "election_agent_job_state{") == is_job);
        assert_row(i, metrics_contain("election=\"a\"} 5\n") == !is_job);
        finish();
    }
}

static void the_pause_follows_the_faster_of_the_last_two_listings(void **state)
{
    static const struct {
        int64_t took_ms;
        int64_t pause_ms;
    } rows[] = {{9000, 5000}, {99, 5000},    {101, 5000},    {1000, 5050},
                {400, 20000}, {2401, 20000}, {9000, 120000}, {2399, 119950}};
    start(false);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        advance_ms(rows[i].took_ms);
        respond_with(OP_LIST_CHECKPOINTS, "", false);
        expect_request_after_ms(OP_LIST_CHECKPOINTS, rows[i].pause_ms);
    }
    finish();
}

static void three_failures_in_a_row_remove_the_outdated_metrics(void **state)
{
    static const struct {
        const char *counts;
        enum store_state store;
        enum election_op failing;
        int failures;
        bool counts_elections;
        bool has_jobs;
        bool alerts;
    } rows[] = {
        {"a=1", STORE_UP, OP_LIST_CHECKPOINTS, 2, true, .has_jobs = true},
        {"", STORE_UP, OP_LIST_CHECKPOINTS, 3, true, .alerts = true},
        {"", STORE_UP, OP_LIST_CHECKPOINTS, 5, true, .alerts = true},
        {"", STORE_UP, OP_KINDS, 3, true, .has_jobs = true, .alerts = true},
        {"", STORE_UP, OP_LIST, 3, true, .has_jobs = true, .alerts = true},
        {"", STORE_DOWN, OP_LIST_CHECKPOINTS, 3, true},
        {"", STORE_STARTING, OP_LIST_CHECKPOINTS, 3, true},
        {"local=1", STORE_UP, OP_LIST_CHECKPOINTS, 3, false, .alerts = true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        start(rows[i].counts_elections);
        fixture.state = rows[i].store;
        serve_listing(OP_COUNT);
        for (unsigned outage = 1; outage <= 2; outage++) {
            for (int n = 0; n < rows[i].failures; n++) {
                serve_listing(rows[i].failing);
            }
            assert_row(i, counts_are(rows[i].counts));
            assert_row(i, metrics_contain("election_agent_job_state{") == rows[i].has_jobs);
            assert_row(i, inventory_is_failing(inventory) == rows[i].alerts);
            assert_row(i, count_logged(WARNING) == outage * rows[i].alerts);
            assert_row(i, count_logged("the cause") == count_logged(WARNING));

            serve_listing(OP_COUNT);
            assert_row(i, counts_are(rows[i].counts_elections ? "a=1" : "local=1"));
            assert_row(i, metrics_contain("election_agent_job_state{") && !inventory_is_failing(inventory));
            assert_row(i, count_logged(RECOVERY) == count_logged(WARNING));
        }
        finish();
    }
}

static void no_request_is_sent_before_a_scrape_or_after_a_stop(void **state)
{
    enum { STARTING, READING, PAUSING };
    for (size_t stage = STARTING; stage <= PAUSING; stage++) {
        create(false);
        advance_ms(600000);
        assert_null(fixture.pending[OP_LIST_CHECKPOINTS]);
        inventory_start(inventory);
        if (stage != STARTING) {
            advance_ms(0);
        }
        if (stage == PAUSING) {
            respond_with(OP_LIST_CHECKPOINTS, "a", false);
        }
        inventory_stop(inventory);
        if (stage == READING) {
            respond(OP_LIST_CHECKPOINTS, EA_UNAVAILABLE, (struct election_list){0});
        }
        advance_ms(600000);
        assert_row(stage, fixture.pending[OP_LIST_CHECKPOINTS] == NULL);
        finish();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_page_of_every_stage_is_read),
        cmocka_unit_test(a_failed_listing_restarts_at_the_first_page),
        cmocka_unit_test(a_job_has_a_state_and_is_not_reported_as_flapping),
        cmocka_unit_test(the_pause_follows_the_faster_of_the_last_two_listings),
        cmocka_unit_test(three_failures_in_a_row_remove_the_outdated_metrics),
        cmocka_unit_test(no_request_is_sent_before_a_scrape_or_after_a_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
