/* The embedded store while its database is writable but its journal is not, as is usual on a full disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "jobs/record.h"
#include "rig.h"

/* A directory in place of the file makes every append fail. */
static void block_journal(const struct rig *rig, bool is_blocked)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/leases.options", rig->directory);
    assert_int_equal(is_blocked ? mkdir(path, 0700) : rmdir(path), 0);
}

static enum err submit(struct rig *rig, enum election_op op, const char *text, int32_t lock_delay_ms)
{
    const struct election_request request = {.op = op,
                                             .election = STR("job"),
                                             .candidate = STR("a"),
                                             .checkpoint = str_of(op == OP_SET_CHECKPOINT ? text : ""),
                                             .metadata = str_of(op == OP_SET_CHECKPOINT ? "" : text),
                                             .options = {.lock_delay_ms = lock_delay_ms}};
    return rig_ask(rig, request)->err;
}

static void open_blocked(struct rig *rig)
{
    rig_init(rig);
    assert_int_equal(rig_open(rig, NULL), EA_OK);
    block_journal(rig, true);
}

static void unblock_and_restart(struct rig *rig)
{
    block_journal(rig, false);
    rig_close(rig);
    assert_int_equal(rig_open(rig, NULL), EA_OK);
}

static void only_requests_that_need_the_journal_fail(void **state)
{
    static const struct {
        enum election_op op;
        enum err expected;
    } rows[] = {
        {OP_SET_OPTIONS, EA_UNAVAILABLE},
        {OP_SET_CHECKPOINT, EA_UNAVAILABLE},
        {OP_CAMPAIGN, EA_OK},
        {OP_RENEW, EA_OK},
        {OP_HANDOVER, EA_OK},
        {OP_RESIGN, EA_OK},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct rig rig;
        open_blocked(&rig);
        assert_true(rig_op(&rig, OP_CAMPAIGN, "job", "a")->elected);
        assert_int_equal(submit(&rig, rows[i].op, "text", 5000), rows[i].expected);
        assert_true(rows[i].expected == EA_OK || strstr(rig.reason, "leases.options") != NULL);
        assert_true(rig_op(&rig, OP_CAMPAIGN, "other", "b")->elected);
        block_journal(&rig, false);
        rig_fini(&rig);
    }
}

static void acknowledged_changes_are_kept_and_rejected_ones_have_no_effect(void **state)
{
    struct rig rig;
    open_blocked(&rig);
    assert_int_equal(submit(&rig, OP_CAMPAIGN, "address", 5000), EA_OK);
    assert_int_equal(submit(&rig, OP_SET_OPTIONS, "", 7000), EA_UNAVAILABLE);
    assert_int_equal(submit(&rig, OP_SET_CHECKPOINT, "rejected", 0), EA_UNAVAILABLE);
    assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), EA_NOT_FOUND);
    unblock_and_restart(&rig);
    assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), EA_NOT_FOUND);
    const struct election_lease *lease = &rig_op(&rig, OP_GET, "job", "")->lease;
    assert_int_equal(lease->options.lock_delay_ms, 5000);
    assert_true(str_eq(lease->metadata, STR("address")));
    rig_fini(&rig);
}

static void the_first_rejected_checkpoint_has_no_effect_either(void **state)
{
    struct rig rig;
    open_blocked(&rig);
    assert_true(rig_op(&rig, OP_CAMPAIGN, "job", "a")->elected);
    assert_int_equal(submit(&rig, OP_SET_CHECKPOINT, "uncertain", 0), EA_UNAVAILABLE);
    rig_advance_ms(&rig, EMBEDDED_RETRY_MS);
    assert_true(rig_op(&rig, OP_CAMPAIGN, "other", "b")->elected);
    assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), EA_NOT_FOUND);
    unblock_and_restart(&rig);
    assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), EA_NOT_FOUND);
    rig_fini(&rig);
}

static enum err write_in_order(struct rig *rig, uint64_t sequence, const char *text)
{
    const struct election_request request = {.op = OP_SET_CHECKPOINT,
                                             .election = STR("job"),
                                             .candidate = STR("a"),
                                             .checkpoint = str_of(text),
                                             .sequence = sequence};
    return rig_ask(rig, request)->err;
}

static void an_undone_write_overtakes_nothing(void **state)
{
    struct rig rig;
    open_blocked(&rig);
    assert_true(rig_op(&rig, OP_CAMPAIGN, "job", "a")->elected);
    assert_int_equal(write_in_order(&rig, 2, "undone"), EA_UNAVAILABLE);
    unblock_and_restart(&rig);
    assert_int_equal(write_in_order(&rig, 1, "stored"), EA_OK);
    assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), EA_OK);
    rig_fini(&rig);
}

static void a_rejected_job_record_is_undone_only_if_it_starts_an_attempt(void **state)
{
    static const struct {
        enum job_result result;
        enum err expected;
    } rows[] = {
        {JOB_RESULT_RUNNING, EA_NOT_FOUND},
        {JOB_RESULT_SUCCEEDED, EA_OK},
        {JOB_RESULT_FAILED, EA_OK},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct rig rig;
        char text[JOB_RECORD_BYTES];
        open_blocked(&rig);
        const struct job_record record = {.attempt = {.result = rows[i].result, .number = 1},
                                          .due = clock_wall(&clock_system)};
        job_record_format(&record, text);
        assert_true(rig_op(&rig, OP_CAMPAIGN, "job", "a")->elected);
        assert_int_equal(submit(&rig, OP_SET_CHECKPOINT, text, 0), EA_UNAVAILABLE);
        unblock_and_restart(&rig);
        assert_int_equal(submit(&rig, OP_GET_CHECKPOINT, "", 0), rows[i].expected);
        rig_fini(&rig);
    }
}

static void unwritten_entries_are_limited(void **state)
{
    char metadata[METADATA_BYTES_MAX + 1] = "";
    struct rig rig;
    int granted = 0;
    memset(metadata, '%', METADATA_BYTES_MAX); /* encoded as three bytes each */
    open_blocked(&rig);
    while (granted < 10000 && submit(&rig, OP_HANDOVER, metadata, 0) == EA_OK) {
        granted++;
    }
    assert_true(granted > 100 && granted < 10000);
    assert_non_null(strstr(rig.reason, "leases.options"));
    block_journal(&rig, false);
    time_t deadline = time(NULL) + 120; /* the writer thread runs in real time */
    while (submit(&rig, OP_SET_OPTIONS, "", 5000) != EA_OK) {
        assert_true(time(NULL) < deadline);
        rig_advance_ms(&rig, EMBEDDED_RETRY_MS);
    }
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_requests_that_need_the_journal_fail),
        cmocka_unit_test(acknowledged_changes_are_kept_and_rejected_ones_have_no_effect),
        cmocka_unit_test(the_first_rejected_checkpoint_has_no_effect_either),
        cmocka_unit_test(an_undone_write_overtakes_nothing),
        cmocka_unit_test(a_rejected_job_record_is_undone_only_if_it_starts_an_attempt),
        cmocka_unit_test(unwritten_entries_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
