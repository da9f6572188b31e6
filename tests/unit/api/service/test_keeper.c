/* When a private agent keeps a job's lease. The run files belong to this process, and the model is the store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "holders.h"

#include "api/call/closing.h"
#include "api/call/readiness.h"
#include "api/service/keeper.h"
#include "api/service/kept_runs.h"
#include "base/log.h"
#include "base/mem.h"

#define PATH     "/election/default/e"
#define TERM_MS  10000
#define LATE_MS  4000
#define VALID_MS 9898 /* The term without its safety margin. */
#define STEP_MS  50

#define STALLED   "job's process is stalled"
#define RECOVERED "job's process is no longer stalled"

#define AT(second) "\"2030-01-01T00:00:" second ".000Z\""
#define ATTEMPT(result, period, started) \
    "{\"result\":\"" result              \
    "\",\"number\":2,\"host\":\"h\",\"period\":" AT(period) ",\"started_at\":" AT(started) "}"
#define RECORD(attempt) "{\"job\":{\"due_at\":" AT("59") ",\"attempt\":" attempt "}}"
/* The second attempt for second 10, which started at second 13. */
#define RUNNING RECORD(ATTEMPT("running", "10", "13") ",\"last_failure\":" ATTEMPT("failed", "10", "11"))

static struct {
    struct fixture *fx;
    struct store *model;
    struct kept_runs *runs;
    struct closing_leases *leases;
    struct closing *closing;
    enum { STORE_RESPONDS, STORE_IS_SILENT, STORE_FAILS } store;
    unsigned n_requests;
    struct buf log;
    int file;
    char reference[RUN_FILE_REFERENCE_BYTES];
    uint64_t token;
} rig;

static void keep_line(void *arg, enum log_level level, struct str line)
{
    buf_add_str(&rig.log, line);
}

static unsigned logged(const char *text)
{
    unsigned n = 0;
    struct str rest = buf_str(&rig.log), line;
    while (rest.n > 0 && str_split(&rest, '\n', &line)) {
        n += memmem(line.p, line.n, text, strlen(text)) != NULL;
    }
    return n;
}

static void make_private(struct api_options *options)
{
    options->closing = rig.closing;
    options->kept_runs = rig.runs;
}

static void make_shared(struct api_options *options) {}

static int set_up(void **state)
{
    memset(&rig, 0, sizeof rig);
    fixture_setup(state);
    rig.fx = *state;
    rig.file = -1;
    rig.model = use_memory(rig.fx);
    rig.runs = kept_runs_new();
    rig.leases = closing_leases_new();
    rig.closing = closing_new(rig.leases);
    fixture_restart(rig.fx, make_private);
    log_set_level(LOG_INFO);
    log_set_sink(&(struct log_sink){.write = keep_line});
    return 0;
}

static int tear_down(void **state)
{
    (void)close(rig.file);
    leave_memory(rig.fx, rig.model);
    closing_free(rig.closing);
    buf_fini(&rig.log);
    return fixture_teardown(state);
}

static void begin_row(void **state)
{
    tear_down(state);
    set_up(state);
}

static void serve(void)
{
    while (rig.store != STORE_IS_SILENT && rig.fx->store.n > 0) {
        struct election_request *request = fixture_take(rig.fx);
        rig.n_requests++;
        if (rig.store == STORE_FAILS) {
            fixture_decide(request, EA_UNAVAILABLE);
        } else {
            rig.model->ops->submit(rig.model, 0, request);
        }
    }
}

static void pass_ms(int ms)
{
    for (; ms > 0; ms -= STEP_MS) {
        fixture_advance_ms(rig.fx, STEP_MS);
        serve();
    }
}

__attribute__((format(printf, 3, 4))) static struct fake_exchange *
call(enum http_method method, const char *path, const char *format, ...)
{
    char body[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(body, sizeof body, format, arguments);
    va_end(arguments);
    struct fake_exchange *response = rest_call(rig.fx, method, path, body);
    serve();
    return response;
}

/* The stored lease. Its leader is empty if there is none. */
static struct {
    char leader[NAME_BYTES_MAX + 1];
    uint64_t token;
} lease;

static void on_lease(struct election_request *request)
{
    struct str leader = request->err == EA_OK ? request->lease.leader : STR("");
    (void)snprintf(lease.leader, sizeof lease.leader, "%.*s", STR_ARG(leader));
    lease.token = request->err == EA_OK ? request->lease.token : 0;
}

/* Bypasses the agent, as a request to another agent does. */
static void ask_store(enum election_op op, const char *candidate, const char *checkpoint)
{
    struct arena arena;
    arena_init(&arena, NULL, 0);
    struct election_request request = {.op = op,
                                       .kind = STR("default"),
                                       .election = STR("e"),
                                       .candidate = str_of(candidate),
                                       .checkpoint = str_of(checkpoint),
                                       .term_ms = TERM_MS,
                                       .start = rig.fx->clock.mono,
                                       .deadline = MONO_NEVER,
                                       .arena = &arena,
                                       .done = on_lease};
    store_submit(rig.model, 0, &request);
    arena_fini(&arena);
}

static const char *leader(void)
{
    ask_store(OP_GET, "", "");
    return lease.leader;
}

static bool has_first_lease(void)
{
    return strcmp(leader(), "a") == 0 && lease.token == rig.token;
}

static bool has_later_lease(void)
{
    return strncmp(leader(), "a.", 2) == 0;
}

static void open_file(void)
{
    rig.file = memfd_create("run", MFD_CLOEXEC);
    (void)snprintf(rig.reference, sizeof rig.reference, "%d:%d:random", getpid(), rig.file);
    assert_int_equal(pwrite(rig.file, rig.reference, strlen(rig.reference), 8), strlen(rig.reference));
}

static void close_file(void)
{
    (void)close(rig.file);
    rig.file = -1;
}

static uint64_t validity_ms(void)
{
    uint64_t value = 0;
    assert_int_equal(pread(rig.file, &value, sizeof value, 0), sizeof value);
    return be64toh(value);
}

static struct fake_exchange *renew(int timeout_ms)
{
    return call(HTTP_METHOD_PATCH, PATH,
                "{\"leader\":\"a\",\"term\":%d,\"token\":%" PRIu64
                ",\"priority\":1,\"run_file\":\"%s\",\"run_timeout\":%d}",
                TERM_MS, rig.token, rig.reference, timeout_ms);
}

static void acquire(int timeout_ms)
{
    call(HTTP_METHOD_POST, PATH, "{\"candidate\":\"a\",\"term\":%d}", TERM_MS);
    assert_string_equal(leader(), "a");
    rig.token = lease.token;
    assert_int_equal(renew(timeout_ms)->status, 200);
}

static void write_in_order(const char *record, int sequence)
{
    char escaped[1024], *at = escaped;
    for (; *record != '\0'; *at++ = *record++) {
        if (*record == '"') {
            *at++ = '\\';
        }
    }
    *at = '\0';
    const struct fake_exchange *response =
        call(HTTP_METHOD_PUT, "/elections/default/e/checkpoint",
             "{\"leader\":\"a\",\"token\":%" PRIu64 ",\"value\":\"%s\",\"sequence\":%d}", rig.token, escaped,
             sequence);
    assert_int_equal(response->status, rig.store == STORE_FAILS ? 412 : 200);
    rig.n_requests = 0;
}

static void write_record(const char *record)
{
    write_in_order(record, 0);
}

static void start_run(int timeout_ms)
{
    open_file();
    acquire(timeout_ms);
    write_record(RUNNING);
}

static uint64_t counted(void)
{
    return rig.fx->api->stalled_renewals;
}

static void outage(void)
{
    rig.store = STORE_FAILS;
    pass_ms(2 * TERM_MS);
    assert_string_equal(leader(), "");
    rig.store = STORE_RESPONDS;
}

static void a_stalled_run_keeps_its_lease_and_is_reported_once(void **state)
{
    start_run(0);
    assert_int_equal(validity_ms(), VALID_MS);
    pass_ms(LATE_MS - STEP_MS);
    assert_int_equal(rig.n_requests, 0);
    pass_ms(STEP_MS + LATE_MS);
    assert_int_equal(logged(STALLED), 0); /* Without the keeper, the lease would still last. */
    pass_ms(8 * LATE_MS);
    assert_true(has_first_lease());
    assert_int_equal(rig.n_requests, 10);
    assert_int_equal(counted(), 10);
    assert_int_equal(validity_ms(), 10 * LATE_MS + VALID_MS);
    assert_int_equal(logged(STALLED), 1);
    assert_int_equal(logged(RECOVERED), 0);
    renew(0);
    renew(0);
    assert_int_equal(logged(RECOVERED), 1);
    pass_ms(2 * TERM_MS);
    assert_int_equal(logged(STALLED), 2);
}

static void a_stall_is_no_warning_but_is_logged_unless_the_operator_raises_the_level(void **state)
{
    static const struct {
        enum log_level level;
        bool is_default;
        unsigned lines;
    } rows[] = {{LOG_WARNING, true, 1}, {LOG_WARNING, false, 0}, {LOG_INFO, false, 1}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_row(state);
        log_set_level(rows[i].level);
        rig.fx->api->options.has_default_log_level = rows[i].is_default;
        start_run(0);
        pass_ms(2 * TERM_MS);
        assert_int_equal(logged(STALLED), rows[i].lines);
        assert_int_equal(logged("warning"), 0);
    }
}

static void a_punctual_library_causes_no_request_and_no_report(void **state)
{
    static const int latencies_ms[] = {0, 1000, 2900};
    for (size_t i = 0; i < ARRAY_LENGTH(latencies_ms); i++) {
        begin_row(state);
        start_run(0);
        pass_ms(3300);
        for (unsigned n = 0; n < 10; n++) {
            rig.store = STORE_IS_SILENT;
            renew(0);
            pass_ms(latencies_ms[i]);
            rig.store = STORE_RESPONDS;
            serve();
            pass_ms(3300 - latencies_ms[i]);
        }
        assert_int_equal(rig.n_requests, 10);
        assert_int_equal(counted(), 0);
        assert_int_equal(rig.log.n, 0);
    }
}

static void an_outage_is_not_reported_as_a_stall(void **state)
{
    start_run(0);
    rig.store = STORE_FAILS;
    for (unsigned n = 0; n < 25; n++) {
        pass_ms(800);
        renew(0);
    }
    rig.store = STORE_RESPONDS;
    pass_ms(1000);
    assert_true(has_later_lease());
    assert_int_equal(counted(), 0);
    assert_int_equal(logged(STALLED), 0);
}

static void a_library_that_stalls_after_a_failed_renewal_keeps_its_lease(void **state)
{
    start_run(0);
    rig.store = STORE_FAILS;
    pass_ms(8500);
    renew(0);
    rig.store = STORE_RESPONDS;
    pass_ms(TERM_MS);
    assert_true(has_first_lease());
}

static void only_a_running_attempt_at_a_private_agent_is_kept(void **state)
{
    static const struct {
        const char *name;
        const char *record;
        void (*edit)(struct api_options *options);
        enum readiness_state state;
        bool is_open;
        bool is_kept;
    } rows[] = {
        {"a run", RUNNING, make_private, READINESS_ACTIVE, true, true},
        {"a run that has ended", RUNNING, make_private, READINESS_ACTIVE, false, false},
        {"no write", NULL, make_private, READINESS_ACTIVE, true, false},
        {"a registration", RECORD(ATTEMPT("failed", "10", "11")), make_private, READINESS_ACTIVE, true,
         false},
        {"another checkpoint", "17", make_private, READINESS_ACTIVE, true, false},
        {"a shared agent", RUNNING, make_shared, READINESS_ACTIVE, true, false},
        {"standby", RUNNING, make_private, READINESS_STANDBY, true, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_row(state);
        fixture_restart(rig.fx, rows[i].edit);
        open_file();
        acquire(0);
        if (rows[i].record != NULL) {
            write_record(rows[i].record);
        }
        rig.fx->api->state = rows[i].state;
        if (!rows[i].is_open) {
            close_file();
        }
        pass_ms(TERM_MS - STEP_MS);
        assert_true(has_first_lease()); /* The keeper never resigns for a run that has ended. */
        pass_ms(2 * STEP_MS);
        if (has_first_lease() != rows[i].is_kept) {
            fail_msg("%s: the leader is \"%s\"", rows[i].name, leader());
        }
    }
}

static void mark_as_returned(void)
{
    assert_int_equal(ftruncate(rig.file, 8 + (off_t)strlen(rig.reference) + 1), 0);
}

static void a_run_is_kept_until_its_result_is_stored(void **state)
{
    static const struct {
        const char *record;
        bool is_stored;
        bool is_kept;
    } rows[] = {
        {RECORD(ATTEMPT("failed", "10", "13")), true, false},
        {RECORD(ATTEMPT("failed", "10", "13")), false, true},
        {RECORD(ATTEMPT("timeout", "10", "13")), true, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_row(state);
        start_run(0);
        rig.store = rows[i].is_stored ? STORE_RESPONDS : STORE_FAILS;
        write_record(rows[i].record);
        rig.store = STORE_RESPONDS;
        pass_ms(2 * TERM_MS);
        assert_int_equal(has_first_lease(), rows[i].is_kept);
    }
}

static void an_overtaken_write_does_not_end_a_run(void **state)
{
    open_file();
    acquire(0);
    write_in_order(RUNNING, 2);
    write_in_order(RECORD(ATTEMPT("failed", "00", "01")), 1);
    pass_ms(2 * TERM_MS);
    assert_true(has_first_lease());
}

static void an_overtaken_write_does_not_start_a_run(void **state)
{
    open_file();
    acquire(0);
    write_in_order(RECORD(ATTEMPT("failed", "10", "13")), 2);
    write_in_order(RUNNING, 1);
    pass_ms(2 * TERM_MS);
    assert_false(has_first_lease());
}

static void a_reused_descriptor_does_not_keep_the_run(void **state)
{
    start_run(0);
    assert_int_equal(pwrite(rig.file, "!", 1, 8 + (off_t)strlen(rig.reference) - 1), 1);
    pass_ms(TERM_MS + STEP_MS);
    assert_string_equal(leader(), "");
    assert_int_equal(validity_ms(), VALID_MS);
}

static void the_timeout_ends_the_renewals(void **state)
{
    start_run(15000);
    pass_ms(3 * LATE_MS + TERM_MS - STEP_MS);
    assert_true(has_first_lease());
    pass_ms(TERM_MS);
    assert_string_equal(leader(), "");
    assert_int_equal(rig.n_requests, 3);
    assert_int_equal(logged("stalled job has exceeded its timeout"), 1);
}

static void the_timeout_does_not_apply_once_the_function_has_returned(void **state)
{
    start_run(15000);
    mark_as_returned();
    pass_ms(4 * TERM_MS);
    assert_true(has_first_lease());
    assert_int_equal(logged("timeout"), 0);
}

static void the_next_agent_continues_the_run(void **state)
{
    start_run(0);
    fixture_restart(rig.fx, make_private);
    pass_ms(3 * TERM_MS);
    assert_true(has_first_lease());
}

static void after_an_outage_the_run_gets_a_new_lease_unless_it_was_replaced(void **state)
{
    static const struct {
        const char *name;
        const char *record;
        bool is_kept;
    } rows[] = {
        {"the same attempt", RUNNING, true},
        {"a lost record", "", true},
        {"a lost retry", RECORD(ATTEMPT("failed", "10", "11")), true},
        {"a lost period", RECORD(ATTEMPT("succeeded", "00", "01")), true},
        {"another attempt", RECORD(ATTEMPT("running", "10", "18")), false},
        {"a later period", RECORD(ATTEMPT("failed", "20", "21")), false},
        {"a success",
         "{\"invoked_at\":" AT("10") ",\"finished_at\":" AT("19") ",\"host\":\"h\",\"candidate\":\"b\"}",
         false},
        {"another checkpoint", "17", false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_row(state);
        start_run(0);
        outage();
        ask_store(OP_CAMPAIGN, "b", "");
        ask_store(OP_SET_CHECKPOINT, "b", rows[i].record);
        pass_ms(1000);
        assert_string_equal(leader(), "b");
        assert_int_equal(validity_ms(), 0);
        ask_store(OP_RESIGN, "b", "");
        pass_ms(1000);
        bool is_kept = has_later_lease();
        rig.n_requests = 0;
        pass_ms(3 * TERM_MS);
        if (is_kept != rows[i].is_kept || has_later_lease() != is_kept || (rig.n_requests > 0) != is_kept) {
            fail_msg("%s: the leader is \"%s\" after %u requests", rows[i].name, leader(), rig.n_requests);
        }
        assert_int_equal(validity_ms(), 0); /* The function's own lease has ended. */
    }
}

static struct fake_exchange *campaign_again(void)
{
    return call(
        HTTP_METHOD_POST, PATH,
        "{\"candidate\":\"other-name\",\"term\":%d,\"wait\":1,\"exclusive\":true,\"run_file\":\"%s\"}",
        TERM_MS, rig.reference);
}

static void the_library_finds_the_lease_that_the_keeper_has_won(void **state)
{
    start_run(0);
    outage();
    pass_ms(1000);
    assert_true(has_later_lease());
    char expected[400];
    (void)snprintf(expected, sizeof expected,
                   "{\"elected\":true,\"leader\":\"%s\",\"kind\":\"default\",\"token\":\"%" PRIu64 "\"",
                   lease.leader, lease.token);
    assert_true(str_starts(buf_str(&campaign_again()->body), str_of(expected)));
}

static struct fake_exchange *begin_drain(void)
{
    struct fake_exchange *handover =
        call(HTTP_METHOD_PUT, PATH, "{\"leader\":\"b\",\"term\":1000,\"drain\":15000}");
    pass_ms(LATE_MS);
    assert_int_equal(validity_ms(), 0);
    return handover;
}

static void a_drain_moves_the_run_after_its_timeout(void **state)
{
    for (unsigned crashes = 0; crashes < 2; crashes++) {
        begin_row(state);
        start_run(0);
        const struct fake_exchange *handover = begin_drain();
        pass_ms(15000);
        assert_true(has_first_lease());
        while (!handover->finished) {
            pass_ms(STEP_MS);
        }
        assert_string_equal(leader(), "b");
        ask_store(OP_RESIGN, "b", ""); /* As in a step-down. */
        if (crashes) {
            fixture_restart(rig.fx, make_private);
        }
        pass_ms(TERM_MS);
        rig.n_requests = 0;
        pass_ms(TERM_MS);
        assert_string_equal(leader(), "");
        assert_int_equal(rig.n_requests, 0);

        /* The function has returned, and the library needs a lease for the result. */
        campaign_again();
        pass_ms(3 * TERM_MS);
        assert_true(has_later_lease());
    }
}

static void after_the_command_has_exited_the_agent_stays_but_does_not_campaign(void **state)
{
    struct keeper *keeper = rig.fx->api->keeper;
    start_run(0);
    closing_begin(rig.closing, rig.fx->clock.mono);
    pass_ms(3 * TERM_MS);
    assert_true(has_first_lease());
    assert_true(keeper_is_needed(keeper, rig.fx->clock.mono));
    assert_true(closing_leases_need_agent(rig.leases, rig.fx->clock.mono));
    outage();
    pass_ms(TERM_MS);
    assert_string_equal(leader(), "");
    assert_false(keeper_is_needed(keeper, rig.fx->clock.mono));
}

static void an_ended_run_needs_neither_the_agent_nor_an_entry(void **state)
{
    start_run(0);
    close_file();
    assert_false(keeper_is_needed(rig.fx->api->keeper, rig.fx->clock.mono));
    pass_ms(1000);
    assert_false(rig.runs->entries[0].is_used);
}

static void a_run_that_cannot_be_watched_is_reported_once_at_its_write(void **state)
{
    static const struct {
        const char *reference;
        size_t n_other_runs;
        const char *cause;
    } rows[] = {
        {"4194305:3:random", 0, "it may have another PID namespace"},
        {"self:0:random", 0, "it may have another PID namespace"},
        {NULL, KEPT_RUNS_MAX, "too many concurrent runs"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_row(state);
        open_file();
        if (rows[i].reference != NULL) {
            (void)snprintf(rig.reference, sizeof rig.reference, "%s", rows[i].reference);
        }
        while (rig.runs->n < rows[i].n_other_runs) {
            rig.runs->entries[rig.runs->n++].is_used = true;
        }
        acquire(0);
        assert_int_equal(rig.log.n, 0);
        write_record(RUNNING);
        write_record(RUNNING);
        assert_int_equal(logged("cannot watch a job's process"), 1);
        assert_int_equal(logged(rows[i].cause), 1);
        assert_int_equal(validity_ms(), 0);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_stalled_run_keeps_its_lease_and_is_reported_once),
        TEST(a_stall_is_no_warning_but_is_logged_unless_the_operator_raises_the_level),
        TEST(a_punctual_library_causes_no_request_and_no_report),
        TEST(an_outage_is_not_reported_as_a_stall),
        TEST(a_library_that_stalls_after_a_failed_renewal_keeps_its_lease),
        TEST(only_a_running_attempt_at_a_private_agent_is_kept),
        TEST(a_run_is_kept_until_its_result_is_stored),
        TEST(an_overtaken_write_does_not_end_a_run),
        TEST(an_overtaken_write_does_not_start_a_run),
        TEST(a_reused_descriptor_does_not_keep_the_run),
        TEST(the_timeout_ends_the_renewals),
        TEST(the_timeout_does_not_apply_once_the_function_has_returned),
        TEST(the_next_agent_continues_the_run),
        TEST(after_an_outage_the_run_gets_a_new_lease_unless_it_was_replaced),
        TEST(the_library_finds_the_lease_that_the_keeper_has_won),
        TEST(a_drain_moves_the_run_after_its_timeout),
        TEST(after_the_command_has_exited_the_agent_stays_but_does_not_campaign),
        TEST(an_ended_run_needs_neither_the_agent_nor_an_entry),
        TEST(a_run_that_cannot_be_watched_is_reported_once_at_its_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
