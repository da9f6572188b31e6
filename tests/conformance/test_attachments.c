/* Leader metadata, checkpoints, and changing the options of an election. */
#include <string.h>

#include "base/mem.h"
#include "bench.h"
#include "core/checkpoint_page.h"
#include "core/write_order.h"

#define TERM_MS  10000
#define CACHE_MS 1001 /* a shared store may report old metadata and options for this long */
#define TEXT     "{\"addr\":\t\"10.0.0.1:80%20\",\n\"é\": '\\'} "

static struct answer with_metadata(struct bench *b, enum election_op op, const char *candidate,
                                   const char *metadata)
{
    struct election_request request = bench_question(b, op, "e", candidate);
    request.term_ms = TERM_MS;
    request.metadata = str_of(metadata);
    return bench_ask(b, request);
}

static void expect_metadata(struct bench *b, const char *expected)
{
    expect_str(bench_get(b, "e").lease.metadata, expected);
    expect_str(bench_info(b, "e").lease.metadata, expected);
    expect_str(with_metadata(b, OP_CAMPAIGN, "loser", "not stored").lease.metadata, expected);
    struct answer page = bench_ask(b, bench_question(b, OP_LIST, "", ""));
    assert_int_equal(page.list.n, 1);
    expect_str(page.list.leaders[0].metadata, expected);
}

static void restart(struct bench *b)
{
    if (b->row->survives) {
        bench_restart(b, b->workers);
    }
}

static void metadata_is_returned_with_the_leader(void **state)
{
    struct bench *b = *state;
    assert_true(with_metadata(b, OP_CAMPAIGN, "A", TEXT).elected);
    expect_str(bench_event(b, 1)->metadata, TEXT);
    expect_metadata(b, TEXT);
    restart(b);
    expect_metadata(b, TEXT);
}

static void a_renewal_replaces_metadata_only_if_it_has_some(void **state)
{
    struct bench *b = *state;
    char longest[METADATA_BYTES_MAX + 1] = "";
    memset(longest, '%', METADATA_BYTES_MAX);
    assert_true(with_metadata(b, OP_CAMPAIGN, "A", "first").elected);
    assert_int_equal(with_metadata(b, OP_RENEW, "A", "").err, EA_OK);
    assert_int_equal(with_metadata(b, OP_RENEW, "B", "rejected").err, EA_HELD);
    expect_metadata(b, "first");
    assert_int_equal(with_metadata(b, OP_RENEW, "A", "second").err, EA_OK);
    bench_advance_ms(b, CACHE_MS);
    expect_metadata(b, "second");
    assert_true(with_metadata(b, OP_CAMPAIGN, "A", longest).renewed);
    restart(b);
    bench_advance_ms(b, CACHE_MS);
    expect_metadata(b, longest);
}

static void metadata_ends_with_its_lease(void **state)
{
    struct bench *b = *state;
    assert_true(with_metadata(b, OP_CAMPAIGN, "A", "of A").elected);
    assert_int_equal(with_metadata(b, OP_HANDOVER, "B", "").err, EA_OK);
    expect_metadata(b, "");
    assert_int_equal(with_metadata(b, OP_HANDOVER, "C", "of C").err, EA_OK);
    expect_str(bench_event(b, 3)->metadata, "of C");
    expect_metadata(b, "of C");
    assert_int_equal(bench_resign(b, "e", "C", 0).err, EA_OK);
    assert_true(with_metadata(b, OP_CAMPAIGN, "C", "").elected);
    restart(b);
    expect_metadata(b, "");
}

static enum err set_checkpoint(struct bench *b, const char *leader, uint64_t token, const char *text)
{
    struct election_request request = bench_question(b, OP_SET_CHECKPOINT, "e", leader);
    request.token = token;
    request.checkpoint = str_of(text);
    return bench_ask(b, request).err;
}

static struct answer get_checkpoint(struct bench *b)
{
    return bench_ask(b, bench_question(b, OP_GET_CHECKPOINT, "e", ""));
}

static void only_the_leader_writes_a_checkpoint(void **state)
{
    struct bench *b = *state;
    assert_int_equal(set_checkpoint(b, "A", 0, "x"), EA_NOT_FOUND);
    uint64_t token = bench_campaign(b, "e", "A", TERM_MS).lease.token;
    assert_int_equal(set_checkpoint(b, "B", 0, "x"), EA_HELD);
    assert_int_equal(set_checkpoint(b, "A", token + 1, "x"), EA_HELD);
    assert_int_equal(get_checkpoint(b).err, EA_NOT_FOUND);
    assert_int_equal(set_checkpoint(b, "A", token, "z"), EA_OK);
    assert_int_equal(set_checkpoint(b, "A", 0, "y"), EA_OK);
    expect_str(get_checkpoint(b).info.checkpoint, "y");
    assert_int_equal(bench_resign(b, "e", "A", token).err, EA_OK);
    uint64_t next = bench_campaign(b, "e", "A", TERM_MS).lease.token;
    assert_int_equal(set_checkpoint(b, "A", token, "delayed"), EA_HELD);
    assert_int_equal(set_checkpoint(b, "A", next, "second lease"), EA_OK);
    expect_str(get_checkpoint(b).info.checkpoint, "second lease");
}

static struct answer delete_checkpoint(struct bench *b, const char *leader, uint64_t token)
{
    struct election_request request = bench_question(b, OP_DELETE_CHECKPOINT, "e", leader);
    request.token = token;
    return bench_ask(b, request);
}

/* Writes `text` as "A", and expects `stored` afterward. "" stands for no checkpoint. */
static void write_in_order(struct bench *b, uint64_t sequence, const char *text, const char *stored)
{
    struct election_request request = bench_question(b, OP_SET_CHECKPOINT, "e", "A");
    request.sequence = sequence;
    request.checkpoint = str_of(text);
    struct answer answer = bench_ask(b, request);
    assert_int_equal(answer.err, EA_OK);
    expect_str(get_checkpoint(b).info.checkpoint, stored);
    assert_int_equal(answer.is_overtaken, strcmp(text, stored) != 0);
}

static void a_late_write_does_not_replace_a_later_one(void **state)
{
    struct bench *b = *state;
    assert_true(bench_campaign(b, "e", "A", TERM_MS).elected);
    write_in_order(b, 20, "second", "second");
    write_in_order(b, 19, "first", "second");
    write_in_order(b, 20, "second", "second");
    assert_true(bench_campaign(b, "e", "A", 2 * TERM_MS).renewed);
    write_in_order(b, 19, "first", "second");
    restart(b);
    write_in_order(b, 19, "first", "second");
    write_in_order(b, WRITE_SEQUENCE_LIMIT - 1, "last", "last");
    write_in_order(b, WRITE_SEQUENCE_LIMIT - 2, "third", "last");
}

static void a_late_write_does_not_undo_a_deletion(void **state)
{
    struct bench *b = *state;
    uint64_t token = bench_campaign(b, "e", "A", TERM_MS).lease.token;
    write_in_order(b, 20, "second", "second");
    assert_int_equal(delete_checkpoint(b, "A", token).err, EA_OK);
    restart(b);
    write_in_order(b, 19, "first", "");
    write_in_order(b, 20, "second", "");
    write_in_order(b, 21, "third", "third");
    write_in_order(b, 20, "second", "third");
}

static void only_a_lower_number_under_the_same_lease_is_overtaken(void **state)
{
    struct bench *b = *state;
    uint64_t token = bench_campaign(b, "e", "A", TERM_MS).lease.token;
    write_in_order(b, 20, "first", "first");
    write_in_order(b, 20, "the same number", "the same number");
    write_in_order(b, 0, "no number", "no number");
    write_in_order(b, 0, "no number again", "no number again");
    write_in_order(b, 21, "the next number", "the next number");
    assert_int_equal(bench_resign(b, "e", "A", token).err, EA_OK);
    assert_true(bench_campaign(b, "e", "A", TERM_MS).elected);
    restart(b);
    write_in_order(b, 5, "after a campaign", "after a campaign");
    write_in_order(b, 4, "late", "after a campaign");
    assert_int_equal(with_metadata(b, OP_HANDOVER, "A", "").err, EA_OK);
    write_in_order(b, 1, "after a handover", "after a handover");
}

/* Reads all pages. Returns "KIND/ELECTION=VALUE" for each row with data, followed by "+" if it has options. */
static struct str list_checkpoints(struct bench *b, const char *kind, const char *prefix, bool is_complete)
{
    struct str rows = STR("");
    struct str after = STR("");
    for (bool more = true; more;) {
        struct election_request request = bench_question(b, OP_LIST_CHECKPOINTS, "", "");
        request.kind = str_of(kind);
        request.prefix = str_of(prefix);
        request.is_complete = is_complete;
        request.page_size = 2;
        request.after = after;
        struct answer page = bench_ask(b, request);
        assert_int_equal(page.err, EA_OK);
        for (size_t i = 0; i < page.list.n; i++) {
            const struct election_leader *row = &page.list.leaders[i];
            after = checkpoint_page_cursor(row, &b->arena);
            if (checkpoint_page_row_has_data(row)) {
                rows = arena_format(&b->arena, "%.*s%.*s=%.*s%s ", STR_ARG(rows), STR_ARG(after),
                                    STR_ARG(row->checkpoint),
                                    election_options_are_set(&row->options) ? "+" : "");
            }
        }
        more = page.list.more;
    }
    return rows;
}

static void beside_a_leader_a_deletion_needs_its_lease(void **state)
{
    struct bench *b = *state;
    uint64_t token = bench_campaign(b, "e", "A", TERM_MS).lease.token;
    assert_int_equal(delete_checkpoint(b, "A", token).err, EA_NOT_FOUND);
    assert_int_equal(set_checkpoint(b, "A", 0, "x"), EA_OK);
    assert_int_equal(delete_checkpoint(b, "", 0).err, EA_HELD);
    assert_int_equal(delete_checkpoint(b, "B", 0).err, EA_HELD);
    assert_int_equal(delete_checkpoint(b, "A", token + 1).err, EA_HELD);
    expect_str(delete_checkpoint(b, "A", token).info.checkpoint, "x");
    restart(b);
    assert_int_equal(get_checkpoint(b).err, EA_NOT_FOUND);
    expect_str(list_checkpoints(b, "", "", true), "");
    assert_int_equal(set_checkpoint(b, "A", token, "y"), EA_OK);
    expect_str(get_checkpoint(b).info.checkpoint, "y");
}

static void the_checkpoint_of_a_vacant_election_can_be_deleted(void **state)
{
    struct bench *b = *state;
    assert_int_equal(delete_checkpoint(b, "", 0).err, EA_NOT_FOUND);
    assert_int_equal(bench_info(b, "e").err, EA_NOT_FOUND);
    assert_true(bench_campaign(b, "e", "A", TERM_MS).elected);
    assert_int_equal(set_checkpoint(b, "A", 0, TEXT), EA_OK);
    assert_int_equal(bench_resign(b, "e", "A", 0).err, EA_OK);
    assert_int_equal(delete_checkpoint(b, "A", 0).err, EA_HELD);
    struct answer deleted = delete_checkpoint(b, "", 0);
    assert_int_equal(deleted.err, EA_OK);
    expect_str(deleted.info.checkpoint, TEXT);
    assert_int_equal(delete_checkpoint(b, "", 0).err, EA_NOT_FOUND);
    assert_true(bench_campaign(b, "e", "B", TERM_MS).elected);
    restart(b);
    assert_int_equal(get_checkpoint(b).err, EA_NOT_FOUND);
    assert_int_equal(set_checkpoint(b, "B", 0, "next"), EA_OK);
    expect_str(get_checkpoint(b).info.checkpoint, "next");
}

static void a_checkpoint_outlives_its_lease(void **state)
{
    struct bench *b = *state;
    assert_true(bench_campaign(b, "e", "A", TERM_MS).elected);
    assert_int_equal(set_checkpoint(b, "A", 0, TEXT), EA_OK);
    assert_int_equal(bench_resign(b, "e", "A", 0).err, EA_OK);
    restart(b);
    expect_str(get_checkpoint(b).info.checkpoint, TEXT);
    assert_true(bench_campaign(b, "e", "B", TERM_MS).elected);
    expect_str(get_checkpoint(b).info.checkpoint, TEXT);
    assert_int_equal(set_checkpoint(b, "B", 0, "next"), EA_OK);
    restart(b);
    expect_str(get_checkpoint(b).info.checkpoint, "next");
}

static struct answer submit_as_leader(struct bench *b, enum election_op op, const char *kind,
                                      const char *election)
{
    struct election_request request = bench_question(b, op, election, "A");
    request.kind = str_of(kind);
    request.term_ms = TERM_MS;
    request.checkpoint = op == OP_SET_CHECKPOINT ? str_of(election) : STR("");
    struct answer answer = bench_ask(b, request);
    assert_int_equal(answer.err, EA_OK);
    return answer;
}

static void checkpoints_are_listed_by_kind_and_name(void **state)
{
    struct bench *b = *state;
    /* In order. As whole strings, "a.b/c" would precede "a/x". */
    static const char *const names[][2] = {
        {"a", "x"}, {"a", "y/*"}, {"a.b", "c"}, {"default", "e"}, {"default", "f"}};
    for (size_t i = ARRAY_LENGTH(names); i-- > 0;) {
        (void)submit_as_leader(b, OP_CAMPAIGN, names[i][0], names[i][1]);
        (void)submit_as_leader(b, OP_SET_CHECKPOINT, names[i][0], names[i][1]);
        if (i != 2) {
            (void)submit_as_leader(b, OP_RESIGN, names[i][0], names[i][1]);
        }
    }
    (void)submit_as_leader(b, OP_CAMPAIGN, "a", "no checkpoint");
    struct str after = STR("");
    for (size_t first = 0; first < ARRAY_LENGTH(names); first += 2) {
        struct election_request request = bench_question(b, OP_LIST_CHECKPOINTS, "", "");
        request.kind = STR("");
        request.page_size = 2;
        request.after = after;
        struct answer page = bench_ask(b, request);
        assert_int_equal(page.err, EA_OK);
        assert_int_equal(page.list.n, first < 4 ? 2 : 1);
        assert_int_equal(page.list.more, first < 4);
        for (size_t i = 0; i < page.list.n; i++) {
            expect_str(page.list.leaders[i].kind, names[first + i][0]);
            expect_str(page.list.leaders[i].election, names[first + i][1]);
            expect_str(page.list.leaders[i].checkpoint, names[first + i][1]);
            expect_str(page.list.leaders[i].leader, first + i == 2 ? "A" : "");
        }
        after = checkpoint_page_cursor(&page.list.leaders[page.list.n - 1], &b->arena);
    }
}

static void the_list_of_checkpoints_can_be_narrowed(void **state)
{
    struct bench *b = *state;
    static const char *const names[][2] = {{"a", "j"},   {"a", "jo"},   {"a", "job"}, {"a", "job.1"},
                                           {"a", "joc"}, {"ab", "job"}, {"b", "a"}};
    static const char *const rows[][3] = {
        {"a", "job", "a/job=job a/job.1=job.1 "},
        {"", "job", "a/job=job a/job.1=job.1 ab/job=job "},
        {"a", "j", "a/j=j a/jo=jo a/job=job a/job.1=job.1 a/joc=joc "},
        {"ab", "", "ab/job=job "},
        {"aa", "", ""},
        {"b", "job", ""},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        (void)submit_as_leader(b, OP_CAMPAIGN, names[i][0], names[i][1]);
        (void)submit_as_leader(b, OP_SET_CHECKPOINT, names[i][0], names[i][1]);
    }
    for (size_t i = 0; i < 2 * ARRAY_LENGTH(rows); i++) {
        expect_str(list_checkpoints(b, rows[i / 2][0], rows[i / 2][1], i % 2 == 1), rows[i / 2][2]);
    }
}

static struct answer with_options(struct bench *b, enum election_op op, const char *candidate,
                                  struct election_options options)
{
    struct election_request request = bench_question(b, op, "e", candidate);
    request.term_ms = TERM_MS;
    request.options = options;
    struct answer answer = bench_ask(b, request);
    assert_int_equal(answer.err, EA_OK);
    return answer;
}

static void changed_options_override_those_of_candidates(void **state)
{
    struct bench *b = *state;
    const struct election_options old = {.min_tenure_ms = 2000};
    const struct election_options changed = {.lock_delay_ms = 5000};
    assert_true(with_options(b, OP_CAMPAIGN, "A", old).elected);
    (void)with_options(b, OP_SET_OPTIONS, "", changed);
    bench_advance_ms(b, CACHE_MS);
    for (unsigned i = 0; i < 2 * b->workers; i++) {
        struct answer answer = with_options(b, OP_CAMPAIGN, i % 2 == 0 ? "A" : "B", old);
        assert_memory_equal(&answer.lease.options, &changed, sizeof changed);
    }
    bench_end_us(b, (TERM_MS + NOTICED_MS) * US_PER_MS);
    assert_false(with_options(b, OP_CAMPAIGN, "B", old).elected);
    (void)with_options(b, OP_SET_OPTIONS, "", (struct election_options){0});
    assert_true(bench_campaign(b, "e", "B", TERM_MS).elected);
}

static void options_can_be_set_in_advance_and_cleared(void **state)
{
    struct bench *b = *state;
    const struct election_options requested = {.min_tenure_ms = 3000};
    (void)with_options(b, OP_SET_OPTIONS, "", (struct election_options){.min_tenure_ms = 7000});
    restart(b);
    assert_int_equal(bench_info(b, "e").info.options.min_tenure_ms, 7000);
    assert_int_equal(with_options(b, OP_CAMPAIGN, "A", requested).lease.options.min_tenure_ms, 7000);
    (void)with_options(b, OP_SET_OPTIONS, "", (struct election_options){0});
    restart(b);
    assert_int_equal(bench_info(b, "e").info.options.min_tenure_ms, 0);
    assert_int_equal(with_options(b, OP_CAMPAIGN, "A", requested).lease.options.min_tenure_ms, 3000);
}

static void a_complete_list_has_the_options_of_an_operator(void **state)
{
    struct bench *b = *state;
    (void)with_options(b, OP_SET_OPTIONS, "", (struct election_options){.min_tenure_ms = 7000});
    restart(b);
    expect_str(list_checkpoints(b, "", "", false), "");
    expect_str(list_checkpoints(b, "", "", true), "default/e=+ ");
    assert_true(bench_campaign(b, "e", "A", TERM_MS).elected);
    assert_int_equal(set_checkpoint(b, "A", 0, "x"), EA_OK);
    expect_str(list_checkpoints(b, "", "", false), "default/e=x ");
    expect_str(list_checkpoints(b, "", "", true), "default/e=x+ ");
    assert_int_equal(delete_checkpoint(b, "A", 0).err, EA_OK);
    expect_str(list_checkpoints(b, "", "", true), "default/e=+ ");
    (void)with_options(b, OP_SET_OPTIONS, "", (struct election_options){0});
    expect_str(list_checkpoints(b, "", "", true), "");
    /* A Lease keeps a campaign's options forever, so they are listed too. */
    assert_true(with_options(b, OP_CAMPAIGN, "A", (struct election_options){.min_tenure_ms = 3000}).elected);
    expect_str(list_checkpoints(b, "", "", true), b->row->api_server ? "default/e=+ " : "");
}

static void a_checkpoint_is_not_deleted_during_a_lock_delay(void **state)
{
    struct bench *b = *state;
    const int32_t delay_ms = 60000;
    assert_true(
        with_options(b, OP_CAMPAIGN, "A", (struct election_options){.lock_delay_ms = delay_ms}).elected);
    assert_int_equal(set_checkpoint(b, "A", 0, "x"), EA_OK);
    bench_end_us(b, (TERM_MS + NOTICED_MS) * US_PER_MS);
    assert_int_equal(delete_checkpoint(b, "", 0).err, EA_HELD);
    assert_false(bench_campaign(b, "e", "B", TERM_MS).elected);
    bench_advance_ms(b, delay_ms);
    expect_str(delete_checkpoint(b, "", 0).info.checkpoint, "x");
}

struct suite suite_attachments(void)
{
    static const struct CMUnitTest tests[] = {
        BENCH_TEST(metadata_is_returned_with_the_leader),
        BENCH_TEST(a_renewal_replaces_metadata_only_if_it_has_some),
        BENCH_TEST(metadata_ends_with_its_lease),
        BENCH_TEST(only_the_leader_writes_a_checkpoint),
        BENCH_TEST(a_late_write_does_not_replace_a_later_one),
        BENCH_TEST(a_late_write_does_not_undo_a_deletion),
        BENCH_TEST(only_a_lower_number_under_the_same_lease_is_overtaken),
        BENCH_TEST(a_checkpoint_outlives_its_lease),
        BENCH_TEST(beside_a_leader_a_deletion_needs_its_lease),
        BENCH_TEST(the_checkpoint_of_a_vacant_election_can_be_deleted),
        BENCH_TEST(a_checkpoint_is_not_deleted_during_a_lock_delay),
        BENCH_TEST(the_list_of_checkpoints_can_be_narrowed),
        BENCH_TEST(a_complete_list_has_the_options_of_an_operator),
        BENCH_TEST(checkpoints_are_listed_by_kind_and_name),
        BENCH_TEST(changed_options_override_those_of_candidates),
        BENCH_TEST(options_can_be_set_in_advance_and_cleared),
    };
    return (struct suite){tests, ARRAY_LENGTH(tests)};
}
