/* The record engine in virtual time, on a back end whose calls the test completes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/postgres/codec.h"
#include "store/record/backend.h"

#define TERM_MS 10000

static struct record_fixture {
    struct clock_fake clock;
    struct arena arena;
    struct loop *loop;
    struct cas_store store;
    struct cas_call *call;     /* The latest call to the back end. */
    struct cas_record written; /* The record of the latest write. */
    bool accepts_cached;       /* For the next requests. */
    bool may_share_write;
    bool is_complete;
    uint64_t token;
    int32_t term_cut_ms;
    int64_t timeout_ms; /* 0 for none. */
    char history
        [32]; /* A letter for each read, write and cancellation, and the index of each completed request. */
    struct election_request requests[6];
    size_t n_requests;
} fx;

static const struct cas_record lease = {.version = "1",
                                        .holder = "leader",
                                        .token = 1,
                                        .duration_ms = TERM_MS,
                                        .last = ACTION_ELECTED,
                                        .nonce = 11,
                                        .checkpoint = {"running", 7}};

static void note(char step)
{
    size_t n = strlen(fx.history);
    assert_true(n + 1 < sizeof fx.history);
    fx.history[n] = step;
}

static void on_read(struct cas_store *store, struct cas_call *call)
{
    note('r');
    fx.call = call;
}

static void on_write(struct cas_store *store, struct cas_call *call, const struct cas_record *record)
{
    fx.call = call;
    note('w');
    cas_record_copy(&fx.written, record);
}

static void on_cancel(struct cas_store *store, struct cas_call *call)
{
    note('x');
}

static const char *on_poll(struct cas_store *store)
{
    note('p');
    return "no poll";
}

static void on_done(struct election_request *request)
{
    note((char)('0' + (request - fx.requests)));
}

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
                                               .contention_text = "contended",
                                               .key = pg_key_write,
                                               .read = on_read,
                                               .write = on_write,
                                               .cancel = on_cancel,
                                               .poll = on_poll};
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
    cas_record_fini(&fx.written);
}

static const struct election_request *submit(enum election_op op, const char *candidate)
{
    struct election_request *request = &fx.requests[fx.n_requests++];
    advance_ms(1);
    *request = (struct election_request){
        .op = op,
        .kind = STR("k"),
        .election = STR("e"),
        .candidate = str_of(candidate),
        .after = STR(""),
        .checkpoint = STR("next"),
        .term_ms = TERM_MS - fx.term_cut_ms,
        .token = fx.token,
        .may_share_write = fx.may_share_write,
        .accepts_cached = fx.accepts_cached,
        .is_complete = fx.is_complete,
        .page_size = 10,
        .start = fx.clock.mono,
        .deadline = fx.timeout_ms > 0 ? mono_add_ms(fx.clock.mono, fx.timeout_ms) : MONO_NEVER,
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
    submit(OP_RESIGN, "other");
    submit(OP_RENEW, "leader");
    cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &lease});
    advance_ms(1);
    assert_true(fx.call->delays_renewal);
    close_store();
}

/*
 * The letters are G for OP_GET, C for another candidate's campaign, K for a checkpoint, and R for a renewal. The other
 * renewals have a shorter term (S), a wrong token (T) or leader (L), or need their own write (V).
 */
static void submit_letter(char letter)
{
    enum election_op op = letter == 'G'   ? OP_GET
                          : letter == 'C' ? OP_CAMPAIGN
                          : letter == 'K' ? OP_SET_CHECKPOINT
                                          : OP_RENEW;
    fx.may_share_write = op == OP_RENEW && letter != 'V';
    fx.token = letter == 'T' ? 2 : 1;
    fx.term_cut_ms = letter == 'S';
    submit(op, letter == 'C' || letter == 'L' ? "other" : "leader");
}

static void a_renewal_goes_ahead_of_reads_and_its_copies_share_a_write(void **state)
{
    static const struct {
        const char *requests;
        bool cancels_cheaply;
        const char *history;
    } rows[] = {
        {"GCR", true, "rxw201"},    {"GCR", false, "r0w21"},  {"GKCR", true, "r0w1w32"},
        {"GCT", true, "r0r12"},     {"GCL", true, "r0r12"},   {"GRR", true, "rxw10w2"},
        {"RRRRR", true, "w0w1234"}, {"RRGR", true, "w0w132"}, {"RRKR", true, "w0w1w2w3"},
        {"RRS", true, "w0w1w2"},    {"RRV", true, "w0w1w2"},  {"RVR", true, "w0w1w2"},
        {"RRGT", true, "w0w123"},   {"RRGL", true, "w0w123"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        struct cas_backend backend = *fx.store.backend;
        backend.cancels_cheaply = rows[i].cancels_cheaply;
        fx.store.backend = &backend;
        cas_record_copy(&fx.written, &lease);
        for (const char *letter = rows[i].requests; *letter != '\0'; letter++) {
            submit_letter(*letter);
        }
        for (char version = '2'; fx.call != NULL; version++) {
            struct cas_call *call = fx.call;
            fx.call = NULL;
            fx.written.version[0] = version;
            cas_call_done(call, &(struct cas_result){.outcome = CAS_DONE, .record = &fx.written});
        }
        assert_string_equal(fx.history, rows[i].history);
        close_store();
    }
}

static void a_conflict_that_returns_the_record_needs_no_read(void **state)
{
    static const struct {
        bool has_record;
        int64_t token;
        const char *history;
    } rows[] = {{false, 1, "wr"}, {true, 1, "ww"}, {true, 2, "w0"}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        struct cas_record current = lease;
        current.version[0] = '2';
        current.token = rows[i].token;
        fx.token = 1;
        (void)submit(OP_RENEW, "leader");
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_CONFLICT,
                                                    .record = rows[i].has_record ? &current : NULL});
        assert_string_equal(fx.history, rows[i].history);
        close_store();
    }
}

static void a_read_that_ends_at_the_deadline_does_not_hide_contention(void **state)
{
    static const struct {
        int conflicts;
        const char *reason;
    } rows[] = {{1, "timed out before it was sent"}, {4, "contended"}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        fx.timeout_ms = 1000;
        const struct election_request *request = submit(OP_RENEW, "leader");
        for (int left = rows[i].conflicts - 1; left >= 0; left--) {
            cas_call_done(fx.call,
                          &(struct cas_result){.outcome = CAS_CONFLICT, .record = left > 0 ? &lease : NULL});
        }
        advance_ms(100);
        clock_fake_advance_us(&fx.clock, fx.timeout_ms * 1000);
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &lease});
        assert_non_null(memmem(request->reason.p, request->reason.n, rows[i].reason, strlen(rows[i].reason)));
        close_store();
    }
}

static void a_call_to_a_slow_back_end_can_outlast_its_request(void **state)
{
    static const struct {
        char request;
        bool enforces_deadlines;
        int64_t response_ms[2];
        int64_t limit_ms;
        const char *history; /* At the request's deadline. */
    } rows[] = {
        {'R', true, {150, 150}, 500, "w"},     {'R', true, {250, 250}, 1000, "w2"},
        {'R', true, {1000, 1000}, 3000, "w2"}, {'R', true, {0, 1000}, 500, "w"},
        {'R', true, {1000, 0}, 500, "w"},      {'G', true, {250, 250}, 1000, "r2"},
        {'K', true, {250, 250}, 500, "w"},     {'R', false, {250, 250}, 500, "wx2r"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        struct cas_backend backend = *fx.store.backend;
        backend.enforces_deadlines = rows[i].enforces_deadlines;
        backend.timeout_text = "timeout";
        fx.store.backend = &backend;
        for (size_t j = 0; j < 2; j++) {
            submit_letter('G');
            advance_ms(rows[i].response_ms[j]);
            cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &lease});
        }
        memset(fx.history, 0, sizeof fx.history);
        fx.timeout_ms = 500;
        submit_letter(rows[i].request);
        /* submit() advances the clock by a few milliseconds. */
        assert_int_equal(mono_sub(fx.call->deadline, fx.requests[2].start) / 10000, rows[i].limit_ms / 10);
        advance_ms(fx.timeout_ms);
        assert_string_equal(fx.history, rows[i].history);
        close_store();
    }
}

static struct election_id id_of(const char *key)
{
    struct election_id id;
    assert_true(pg_key_read(str_of(key), &id));
    return id;
}

static void feed(const char *key, const struct cas_record *record)
{
    const struct election_id id = id_of(key);
    cas_cache_update(&fx.store, key, &id, record);
}

static void a_short_renewal_needs_the_record_that_it_renews(void **state)
{
    static const struct {
        const char *key;
        uint32_t renews;
        bool is_inherited;
        bool reads;
    } rows[] = {
        {"election/k/e", 11, false, false}, {"election/k/e", 13, false, true},
        {"election/k/e", 0, false, true},   {"election/k/e", 11, true, true},
        {"election/k/e", 0, true, true},    {"election/k/new", 11, false, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct election_id id = id_of(rows[i].key);
        open_store();
        if (rows[i].is_inherited) {
            cas_cache_begin_epoch(&fx.store, (struct cas_epoch){.follows_loss = false});
        }
        advance_ms(TERM_MS - 100);
        cas_cache_renew(&fx.store, &id, &(struct cas_renewal){"2", rows[i].renews, {200}});
        assert_int_equal(fx.call != NULL, rows[i].reads);
        advance_ms(200);
        assert_int_equal(submit(OP_LIST, "")->list.n, !rows[i].reads);
        close_store();
    }
}

static void only_the_active_lease_of_another_candidate_is_returned_from_the_cache(void **state)
{
    static const struct {
        const char *candidate;
        int64_t after_ms;
        enum election_op op;
        bool accepts_cached;
        bool is_feed_live;
        bool calls;
    } rows[] = {
        {"other", 0, OP_CAMPAIGN, true, true, false}, {"other", 0, OP_GET, true, true, false},
        {"other", 0, OP_CAMPAIGN, false, true, true}, {"other", 0, OP_CAMPAIGN, true, false, true},
        {"leader", 0, OP_GET, true, true, true},      {"other", TERM_MS, OP_GET, true, true, true},
        {"other", 0, OP_RENEW, true, true, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        advance_ms(rows[i].after_ms);
        fx.accepts_cached = rows[i].accepts_cached;
        fx.store.is_feed_live = rows[i].is_feed_live;
        const struct election_request *request = submit(rows[i].op, rows[i].candidate);
        assert_int_equal(fx.call != NULL, rows[i].calls);
        assert_true(rows[i].calls || str_eq(request->lease.leader, STR("leader")));
        close_store();
    }
}

static void the_shortest_foreign_lease_follows_the_leases(void **state)
{
    struct cas_record other = lease;
    open_store();
    assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store), TERM_MS);
    static const int64_t durations_ms[] = {2000, TERM_MS, TERM_MS + 1, 3000};
    for (size_t i = 0; i < ARRAY_LENGTH(durations_ms); i++) {
        other.version[0]++;
        other.duration_ms = durations_ms[i];
        feed("election/k/other", &other);
        assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store),
                         other.duration_ms < TERM_MS ? other.duration_ms : TERM_MS);
    }
    other.version[0]++;
    other.holder[0] = '\0';
    feed("election/k/other", &other);
    assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store), TERM_MS);
    feed("election/k/e", &other);
    assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store), 0);
    close_store();
}

static void a_lease_that_was_renewed_here_is_foreign_unless_the_process_is_private(void **state)
{
    for (unsigned is_private = 0; is_private < 2; is_private++) {
        open_store();
        fx.store.options.is_private = is_private;
        submit(OP_RENEW, "leader");
        fx.written.version[0]++;
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &fx.written});
        assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store), is_private ? 0 : TERM_MS);
        fx.written.version[0]++;
        fx.written.renewed.us++;
        feed("election/k/e", &fx.written);
        assert_int_equal(cas_shortest_foreign_lease_ms(&fx.store), TERM_MS);
        close_store();
    }
}

static void a_write_back_restores_a_lease_whose_resignation_was_lost(void **state)
{
    struct cas_record record = lease;
    open_store();
    record.renewed.us = 100;
    struct cas_record resigned = record;
    resigned.version[0] = '2';
    resigned.holder[0] = '\0';
    resigned.last = ACTION_RESIGNED;
    feed("election/k/e", &resigned);
    cas_cache_begin_epoch(&fx.store, (struct cas_epoch){.follows_loss = true, .began = fx.clock.mono});
    record.version[0] = '3';
    record.inherited = true;
    feed("election/k/e", &record);
    assert_int_equal(submit(OP_LIST, "")->list.n, 0);
    record.version[0] = '4';
    record.inherited = false;
    feed("election/k/e", &record);
    assert_int_equal(submit(OP_LIST, "")->list.n, 1);
    close_store();
}

static void a_read_that_began_during_a_holdoff_is_repeated_after_it(void **state)
{
    const struct cas_record vacant = {.version = "2", .token = 2, .last = ACTION_RESIGNED, .inherited = true};
    for (unsigned has_ended = 0; has_ended < 2; has_ended++) {
        open_store();
        feed("election/k/e", &vacant);
        cas_cache_begin_epoch(&fx.store, (struct cas_epoch){true, fx.clock.mono, TERM_MS});
        const struct election_request *request = submit(OP_GET, "");
        advance_ms(has_ended ? TERM_MS : 1);
        for (unsigned reads = 0; reads <= has_ended; reads++) {
            struct cas_call *call = fx.call;
            assert_non_null(call);
            fx.call = NULL;
            cas_call_done(call, &(struct cas_result){.outcome = CAS_DONE, .record = &vacant});
        }
        assert_null(fx.call);
        assert_int_equal(request->err, has_ended ? EA_NOT_FOUND : EA_UNAVAILABLE);
        close_store();
    }
}

/* An agent releases an undelivered lease unless the campaign reports it as renewed. */
static void a_grant_with_a_lost_reply_is_new_only_if_no_other_process_has_renewed_it(void **state)
{
    const struct cas_record vacant = {.version = "2", .token = 2, .last = ACTION_RESIGNED};
    for (unsigned was_renewed = 0; was_renewed < 2; was_renewed++) {
        open_store();
        feed("election/k/e", &vacant);
        const struct election_request *request = submit(OP_CAMPAIGN, "a");
        assert_string_equal(fx.history, "w");
        struct cas_record stored = {.owned = NULL};
        cas_record_copy(&stored, &fx.written);
        stored.version[0] = '3';
        stored.renewed.us += was_renewed;
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_UNKNOWN, .reason = "connection lost"});
        advance_ms(1000);
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &stored});
        advance_ms(1);
        if (was_renewed) {
            fx.written.version[0] = '4';
            cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &fx.written});
            advance_ms(1);
        }
        assert_string_equal(fx.history, was_renewed ? "wrw0" : "wr0");
        assert_true(request->elected && request->lease.token == (uint64_t)stored.token);
        assert_int_equal(request->renewed, was_renewed);
        cas_record_fini(&stored);
        close_store();
    }
}

static void complete_call(enum cas_outcome outcome, const struct cas_record *record)
{
    struct cas_call *call = fx.call;
    assert_non_null(call);
    fx.call = NULL;
    advance_ms(1);
    cas_call_done(call, &(struct cas_result){.outcome = outcome, .record = record});
}

static void a_read_that_misses_a_record_from_the_feed_is_repeated(void **state)
{
    static const struct {
        bool is_fed_during_read;
        bool is_deleted_during_read;
        const char *history;
    } rows[] = {{false, false, "r0"}, {true, false, "rr0"}, {true, true, "r0"}};
    const struct cas_record vacant = {.version = "2", .uid = "u", .token = 1, .checkpoint = {"done", 4}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        if (!rows[i].is_fed_during_read) {
            feed("election/k/e", &vacant);
        }
        const struct election_request *request = submit(OP_GET_CHECKPOINT, "");
        if (rows[i].is_fed_during_read) {
            feed("election/k/e", &vacant);
        }
        if (rows[i].is_deleted_during_read) {
            cas_cache_record_deleted(&fx.store, "election/k/e", "u");
        }
        while (fx.call != NULL) {
            complete_call(CAS_DONE, NULL);
        }
        assert_string_equal(fx.history, rows[i].history);
        assert_int_equal(request->err, EA_NOT_FOUND);
        close_store();
    }
}

/* If the record counted as deleted, its later versions would look like a restore, and be overwritten. */
static void a_record_that_was_created_during_a_read_shows_its_next_leader(void **state)
{
    static const struct cas_record created = {
        .version = "2", .uid = "u", .holder = "leader", .token = 1, .duration_ms = TERM_MS};
    static const struct cas_record handed_over = {
        .version = "3", .uid = "u", .holder = "next", .token = 2, .duration_ms = TERM_MS};
    open_store();
    cas_cache_record_deleted(&fx.store, "election/k/e", NULL);
    submit(OP_GET, "");
    feed("election/k/e", &created);
    complete_call(CAS_DONE, NULL);
    if (fx.call != NULL) {
        complete_call(CAS_DONE, &created);
    }
    feed("election/k/e", &handed_over);
    const struct election_request *request = submit(OP_RENEW, "leader");
    assert_null(strchr(fx.history, 'w'));
    complete_call(CAS_DONE, &handed_over);
    assert_int_equal(request->err, EA_HELD);
    close_store();
}

static void a_request_whose_write_may_have_been_overwritten_is_not_decided_again(void **state)
{
    static const struct {
        enum election_op op;
        int token; /* of the record that the engine then reads, relative to the written one */
        const char *holder;
        const char *version; /* the write would have replaced "2" */
        const char *checkpoint;
        const char *history;
        enum err err;
    } rows[] = {
        {OP_CAMPAIGN, -1, "", "4", "", "wrw", EA_OK},
        {OP_CAMPAIGN, 0, "leader", "4", "", "wrw", EA_OK},
        {OP_CAMPAIGN, 0, "other", "4", "", "wr0", EA_OK},
        {OP_CAMPAIGN, 0, "", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_CAMPAIGN, 1, "other", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_HANDOVER, -1, "other", "4", "", "wr0", EA_HELD},
        {OP_HANDOVER, 0, "leader", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_HANDOVER, 1, "other", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_RESIGN, 0, "leader", "4", "", "wrw", EA_OK},
        {OP_RESIGN, 1, "leader", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_RESIGN, 1, "other", "4", "", "wr0", EA_UNAVAILABLE},
        {OP_SET_CHECKPOINT, 0, "leader", "2", "running", "wrw", EA_OK},
        {OP_SET_CHECKPOINT, 0, "leader", "4", "next", "wrw", EA_OK},
        {OP_SET_CHECKPOINT, 0, "leader", "4", "later", "wr0", EA_UNAVAILABLE},
        {OP_SET_CHECKPOINT, 1, "other", "4", "next", "wr0", EA_UNAVAILABLE},
        {OP_RENEW, 1, "other", "4", "", "wr0", EA_HELD},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        open_store();
        struct cas_record record =
            rows[i].op == OP_CAMPAIGN ? (struct cas_record){.token = 1, .last = ACTION_RESIGNED} : lease;
        record.version[0] = '2';
        feed("election/k/e", &record);
        fx.token = rows[i].op == OP_HANDOVER ? 1 : 0;
        const struct election_request *request = submit(rows[i].op, "leader");
        record = lease;
        record.version[0] = rows[i].version[0];
        record.token = fx.written.token + rows[i].token;
        record.checkpoint = str_of(rows[i].checkpoint);
        record.last = rows[i].holder[0] != '\0' ? ACTION_ELECTED : ACTION_RESIGNED;
        memcpy(record.holder, rows[i].holder, strlen(rows[i].holder) + 1);
        feed("election/k/e", &record);
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_UNKNOWN, .reason = "connection lost"});
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &record});
        advance_ms(1);
        assert_string_equal(fx.history, rows[i].history);
        assert_int_equal(request->err, rows[i].err);
        close_store();
    }
}

/* Runs one step of an_export_waits_for_a_later_poll_and_its_reads(). */
static void run_export_step(char step, struct mono *poll_began)
{
    const struct election_id id = id_of("election/k/e");
    switch (step) {
    case 'E':
        submit(OP_LIST_CHECKPOINTS, "");
        break;
    case 'G':
        fx.timeout_ms = 0;
        submit(OP_GET, "");
        break;
    case '(':
        *poll_began = fx.clock.mono;
        break;
    case ')':
        cas_catch_up_polled(&fx.store, *poll_began);
        break;
    case 'H':
        cas_cache_renew(&fx.store, &id, &(struct cas_renewal){"2", 13, {200}});
        break;
    case '0':
    case '1':
    case '2':
    case '-':
        cas_cache_compare_begin(&fx.store);
        if (step != '-') {
            cas_cache_compare(&fx.store, "election/k/e", &id, (const char[]){step, '\0'});
        }
        cas_cache_compare_end(&fx.store);
        break;
    case 'D':
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_DONE, .record = &lease});
        break;
    case 'F':
        cas_call_done(fx.call, &(struct cas_result){.outcome = CAS_FAILED, .reason = "failed"});
        break;
    default:
        advance_ms(100);
    }
    advance_ms(1);
}

/*
 * E is an export, G a read, and T the export's timeout. Parentheses enclose a poll. It finds a write that a renewal
 * hides (H), a version of the record (the cache has 1), or no record (-). A call is then done (D) or fails (F).
 */
static void an_export_waits_for_a_later_poll_and_its_reads(void **state)
{
    static const struct {
        const char *steps;
        const char *history;
        enum err err;
    } rows[] = {
        {"E()", "p0", EA_OK},
        {"()E()", "p0", EA_OK},
        {"(E)", "pp", EA_UNAVAILABLE},
        {"(E)()", "pp0", EA_OK},
        {"ET", "pp0", EA_UNAVAILABLE},
        {"E(H)", "pr", EA_UNAVAILABLE},
        {"E(H)()", "pr", EA_UNAVAILABLE},
        {"E(H)F", "pr", EA_UNAVAILABLE},
        {"E(H)D", "pr0", EA_OK},
        {"E(0)", "p0", EA_OK},
        {"E(1)", "p0", EA_OK},
        {"E(2)", "pr", EA_UNAVAILABLE},
        {"E(2)D", "pr0", EA_OK},
        {"E(-)", "pr", EA_UNAVAILABLE},
        {"EG(2)D", "prr", EA_UNAVAILABLE},
        {"EG(2)DD", "prr10", EA_OK},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct mono poll_began = {0};
        open_store();
        fx.is_complete = true;
        fx.timeout_ms = 100;
        for (const char *step = rows[i].steps; *step != '\0'; step++) {
            run_export_step(*step, &poll_began);
        }
        assert_string_equal(fx.history, rows[i].history);
        close_store(); /* This rejects an export that is still waiting. */
        assert_int_equal(fx.requests[0].err, rows[i].err);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_list_omits_an_expired_leader_before_a_read_confirms_the_expiry),
        cmocka_unit_test(an_export_waits_for_a_later_poll_and_its_reads),
        cmocka_unit_test(a_call_that_starts_ahead_of_a_queued_renewal_is_marked),
        cmocka_unit_test(a_renewal_goes_ahead_of_reads_and_its_copies_share_a_write),
        cmocka_unit_test(a_conflict_that_returns_the_record_needs_no_read),
        cmocka_unit_test(a_read_that_ends_at_the_deadline_does_not_hide_contention),
        cmocka_unit_test(a_call_to_a_slow_back_end_can_outlast_its_request),
        cmocka_unit_test(a_short_renewal_needs_the_record_that_it_renews),
        cmocka_unit_test(only_the_active_lease_of_another_candidate_is_returned_from_the_cache),
        cmocka_unit_test(the_shortest_foreign_lease_follows_the_leases),
        cmocka_unit_test(a_lease_that_was_renewed_here_is_foreign_unless_the_process_is_private),
        cmocka_unit_test(a_write_back_restores_a_lease_whose_resignation_was_lost),
        cmocka_unit_test(a_read_that_began_during_a_holdoff_is_repeated_after_it),
        cmocka_unit_test(a_grant_with_a_lost_reply_is_new_only_if_no_other_process_has_renewed_it),
        cmocka_unit_test(a_read_that_misses_a_record_from_the_feed_is_repeated),
        cmocka_unit_test(a_record_that_was_created_during_a_read_shows_its_next_leader),
        cmocka_unit_test(a_request_whose_write_may_have_been_overwritten_is_not_decided_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
