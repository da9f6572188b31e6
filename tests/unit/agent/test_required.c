#include "fixture.h"

#include "agent/required.h"
#include "core/names.h"

#define MINUTE_MS INT64_C(60000)

static struct required_elections *required;

struct required_series {
    struct metrics_required rows[4];
    size_t n;
};

static void add_series(void *arg, const struct metrics_required *row)
{
    struct required_series *series = arg;
    series->rows[series->n++] = *row;
}

static struct required_series scrape(void)
{
    struct required_series series = {0};
    required_elections_each(required, fixture.clock.mono, add_series, &series);
    return series;
}

static uint64_t failed_leases(void)
{
    assert_int_equal(scrape().n, 1);
    return scrape().rows[0].failed_leases;
}

static void create(const char *const *names, size_t n)
{
    fixture_init();
    assert_int_equal(required_elections_new(&required, (char *const *)names, n, NULL), EA_OK);
    required_elections_start(required, &fixture.store, fixture.loop);
}

static void complete_read(void)
{
    struct election_request *request = take_request(OP_GET);
    request->done(request);
}

/* Requires the election k/a, whose first read finds a leader. */
static void start(void)
{
    create((const char *[]){"k/a"}, 1);
    advance_ms(0);
    complete_read();
}

static void finish(void)
{
    required_elections_stop(required);
    fixture_fini();
    required_elections_free(required);
}

static void end_lease(enum election_action action, uint64_t token)
{
    const struct election_event event = {
        .action = action, .kind = STR("k"), .election = STR("a"), .token = token};
    required_elections_event(required, &event, fixture.clock.mono);
}

static void list_candidates(enum err err, int32_t first, int32_t second)
{
    struct election_candidate candidates[] = {{.priority = first}, {.priority = second}};
    advance_ms(0);
    struct election_request *request = take_request(OP_INFO);
    assert_true(str_eq(request->kind, STR("k")) && str_eq(request->election, STR("a")));
    request->err = err;
    request->info = (struct election_info){.candidates = candidates, .n_candidates = 2};
    request->done(request);
}

static void a_read_reports_a_leader_a_vacancy_or_nothing(void **state)
{
    static const struct {
        enum err err;
        enum election_block blocked;
        bool is_overdue;
        bool is_reported;
        bool has_leader;
    } rows[] = {
        {EA_OK, .is_reported = true, .has_leader = true},
        {EA_OK, .is_overdue = true, .is_reported = true},
        {EA_NOT_FOUND, .is_reported = true},
        {EA_NOT_FOUND, BLOCK_LOCK_DELAY, .is_reported = true},
        {EA_UNAVAILABLE, BLOCK_HOLD_OFF, .is_reported = true},
        {EA_UNAVAILABLE},
        {EA_TIMEOUT},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        start();
        expect_request_after_ms(OP_GET, 5000);
        fixture.pending[OP_GET]->err = rows[i].err;
        fixture.pending[OP_GET]->blocked = rows[i].blocked;
        fixture.pending[OP_GET]->lease.is_overdue = rows[i].is_overdue;
        complete_read();
        assert_row(i, scrape().n == rows[i].is_reported);
        assert_row(i, scrape().rows[0].has_leader == rows[i].has_leader);
        expect_request_after_ms(OP_GET, 5000);
        finish();
    }
}

static void each_distinct_election_is_read_once_per_round(void **state)
{
    static const char *const expected[][2] = {{"default", "a"}, {"k", "a"}, {"k", "b/c"}};
    create((const char *[]){"a", "default/a", "k/a", "k/b/c", "k/a"}, 5);
    advance_ms(0);
    for (size_t i = 0; i < ARRAY_LENGTH(expected); i++) {
        required_elections_start(required, &fixture.store, fixture.loop); /* as every scrape does */
        assert_row(i, scrape().n == i);
        assert_row(i, str_eq(fixture.pending[OP_GET]->kind, str_of(expected[i][0])));
        assert_row(i, str_eq(fixture.pending[OP_GET]->election, str_of(expected[i][1])));
        complete_read();
        assert_row(i, str_eq(scrape().rows[i].kind, str_of(expected[i][0])));
        assert_row(i, str_eq(scrape().rows[i].election, str_of(expected[i][1])));
        expect_request_after_ms(OP_GET, i < 2 ? 1 : 5000);
    }
    finish();
}

static void an_invalid_name_is_rejected(void **state)
{
    static const char *const rows[] = {"", "k/", "/a", "k\n/a", "k/a\n"};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error = ERROR_NONE;
        const char *names[] = {"valid", rows[i]};
        assert_row(i, required_elections_new(&required, (char *const *)names, 2, &error) == EA_CONFIG);
        assert_row(i, str_starts(str_of(error.text), STR("metric.required_elections: ")));
    }
}

static void only_a_new_expiry_of_the_election_counts_immediately(void **state)
{
    static const struct {
        enum election_action action;
        const char *kind;
        const char *election;
        uint64_t token;
        uint64_t added;
    } rows[] = {
        {ACTION_EXPIRED, "k", "a", 2, 1},     {ACTION_EXPIRED, "k", "a", 1, 0},
        {ACTION_RESIGNED, "k", "a", 1, 0},    {ACTION_EXPIRED, "other", "a", 2, 0},
        {ACTION_EXPIRED, "k", "other", 2, 0}, {ACTION_ELECTED, "k", "a", 2, 0},
        {ACTION_HANDED_OVER, "k", "a", 2, 0}, {ACTION_STEPPED_DOWN, "k", "a", 2, 0},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct election_event event = {.action = rows[i].action,
                                             .kind = str_of(rows[i].kind),
                                             .election = str_of(rows[i].election),
                                             .token = rows[i].token};
        start();
        end_lease(ACTION_EXPIRED, 1);
        required_elections_event(required, &event, fixture.clock.mono);
        advance_ms(0);
        assert_row(i, failed_leases() == 1 + rows[i].added);
        assert_row(i, fixture.pending[OP_INFO] == NULL);
        finish();
    }
}

static void resignations_count_if_a_candidate_has_the_worst_priority(void **state)
{
    static const struct {
        unsigned resignations;
        enum err err;
        int32_t priorities[2];
        uint64_t failed;
    } rows[] = {
        {1, EA_OK, {PRIORITY_MAX, 1}, 1},
        {1, EA_OK, {1, PRIORITY_MAX}, 1},
        {3, EA_OK, {PRIORITY_MAX, PRIORITY_MAX}, 3},
        {1, EA_OK, {PRIORITY_MAX - 1, 1}, 0},
        {1, EA_UNAVAILABLE, {PRIORITY_MAX, 1}, 0},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        start();
        for (unsigned token = 1; token <= rows[i].resignations; token++) {
            end_lease(ACTION_RESIGNED, token);
            advance_ms(0);
        }
        list_candidates(rows[i].err, rows[i].priorities[0], rows[i].priorities[1]);
        assert_row(i, failed_leases() == rows[i].failed);

        end_lease(ACTION_RESIGNED, 100);
        list_candidates(EA_OK, PRIORITY_MAX, 1);
        assert_row(i, failed_leases() == rows[i].failed + 1);
        finish();
    }
}

static void a_failure_counts_for_15_minutes(void **state)
{
    static const struct {
        int64_t age_ms;
        uint64_t failed;
    } rows[] = {{0, 1}, {MINUTE_MS, 1}, {15 * MINUTE_MS - 1, 1}, {15 * MINUTE_MS, 0}, {16 * MINUTE_MS, 0}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        start();
        end_lease(ACTION_EXPIRED, 1);
        advance_ms(rows[i].age_ms);
        assert_row(i, failed_leases() == rows[i].failed);
        end_lease(ACTION_EXPIRED, 2);
        assert_row(i, failed_leases() == rows[i].failed + 1);
        finish();
    }
}

static void events_before_the_first_read_are_ignored(void **state)
{
    create((const char *[]){"k/a"}, 1);
    end_lease(ACTION_EXPIRED, 1);
    end_lease(ACTION_RESIGNED, 2);
    advance_ms(0);
    complete_read();
    assert_int_equal(failed_leases(), 0);
    assert_null(fixture.pending[OP_INFO]);
    finish();
}

static void an_empty_list_sends_no_request(void **state)
{
    create(NULL, 0);
    advance_ms(MINUTE_MS);
    assert_null(fixture.pending[OP_GET]);
    finish();
}

static void no_request_is_sent_after_a_stop(void **state)
{
    enum { STARTING, READING, PAUSING };
    for (size_t stage = STARTING; stage <= PAUSING; stage++) {
        create((const char *[]){"k/a"}, 1);
        if (stage != STARTING) {
            advance_ms(0);
        }
        if (stage == PAUSING) {
            complete_read();
        }
        end_lease(ACTION_RESIGNED, 1);
        required_elections_stop(required);
        if (stage == READING) {
            complete_read();
        }
        advance_ms(MINUTE_MS);
        assert_row(stage, fixture.pending[OP_GET] == NULL && fixture.pending[OP_INFO] == NULL);
        finish();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_reports_a_leader_a_vacancy_or_nothing),
        cmocka_unit_test(each_distinct_election_is_read_once_per_round),
        cmocka_unit_test(an_invalid_name_is_rejected),
        cmocka_unit_test(only_a_new_expiry_of_the_election_counts_immediately),
        cmocka_unit_test(resignations_count_if_a_candidate_has_the_worst_priority),
        cmocka_unit_test(a_failure_counts_for_15_minutes),
        cmocka_unit_test(events_before_the_first_read_are_ignored),
        cmocka_unit_test(an_empty_list_sends_no_request),
        cmocka_unit_test(no_request_is_sent_after_a_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
