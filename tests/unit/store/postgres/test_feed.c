/* The polling interval, and the short form of renewals. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/mem.h"
#include "store/postgres/codec.h"
#include "store/postgres/poll_interval.h"

static void the_interval_follows_the_need(void **state)
{
    static const struct {
        struct pg_poll_needs needs;
        int64_t ms;
    } rows[] = {
        {{.has_recent_message = true}, 250},
        {{.has_recent_message = true, .foreign_lease_ms = 15000}, 250},
        {{.has_recent_message = true, .is_notified = true, .holds_lease = true}, 250},
        {{.has_recent_message = true, .is_notified = true}, 10000},
        {{.has_recent_message = true, .is_notified = true, .foreign_lease_ms = 15000}, 950},
        {{.foreign_lease_ms = 2000}, 250},
        {{.foreign_lease_ms = 6000, .is_notified = true, .holds_lease = true}, 400},
        {{.foreign_lease_ms = 3600000, .is_notified = true}, 950},
        {{.is_notified = true}, 10000},
        {{.is_notified = true, .holds_lease = true}, 10000},
        {{.holds_lease = true}, 1000},
        {{.holds_lease = false}, 3000},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(pg_poll_interval_ms(rows[i].needs), rows[i].ms);
    }
}

static const struct cas_record granted = {
    .version = "1", .holder = "a", .token = 7, .duration_ms = 15000, .renewed = {100}, .nonce = 11};

/* Returns the mark of a write that renews `replaced` with the other fields of `record`. */
static uint32_t mark_of(const struct cas_record *replaced, struct cas_record record)
{
    struct buf value = BUF_EMPTY;
    struct cas_record stored;
    char head[64];
    record.renewed.us = 200;
    record.nonce = 13;
    pg_value_write_over(replaced, &record, &value);
    pg_value_read(buf_str(&value), &stored);
    assert_null(stored.invalid);
    assert_int_equal(stored.renews, record.renews);
    /* The feed's SQL depends on this beginning. */
    (void)snprintf(head, sizeof head, "{\"renews\":%u,\"renewed\":200,", record.renews);
    assert_true(str_starts(buf_str(&value), record.renews != 0 ? str_of(head) : STR("{\"renewed\":")));
    cas_record_fini(&stored);
    buf_fini(&value);
    return record.renews;
}

static void a_renewal_is_marked_with_the_last_unmarked_write(void **state)
{
    struct cas_record replaced[] = {granted, granted, granted, granted, granted};
    static const uint32_t marks[] = {11, 5, 0, 0, 0};
    replaced[1].renews = 5;
    replaced[2].inherited = true;
    replaced[3].version[0] = '\0';
    replaced[4].nonce = 0;
    for (size_t i = 0; i < ARRAY_LENGTH(replaced); i++) {
        assert_int_equal(mark_of(&replaced[i], granted), marks[i]);
    }
}

static void a_write_that_changes_another_field_is_not_marked(void **state)
{
    struct cas_record changed[12];
    for (size_t i = 0; i < ARRAY_LENGTH(changed); i++) {
        changed[i] = granted;
        changed[i].renews = 5;
    }
    changed[0].holder[0] = 'b';
    changed[1].token++;
    changed[2].duration_ms++;
    changed[3].term_ms++;
    changed[4].terms_ms[2]++;
    changed[5].acquired.us++;
    changed[6].options.lock_delay_ms = 1000;
    changed[7].metadata = STR("m");
    changed[8].checkpoint = STR("c");
    changed[9].settled = true;
    changed[10].changes++;
    changed[11].stepped_down = STR("b");
    for (size_t i = 0; i < ARRAY_LENGTH(changed); i++) {
        assert_int_equal(mark_of(&granted, changed[i]), 0);
    }
}

static void an_invalid_short_form_still_names_its_election(void **state)
{
    static const char *const invalid[] = {
        "k/e",
        "k/e 11",
        "k/e 11 200",
        "k/e 11 200 ",
        "k/e x 200 9A=",
        "k/e 11 x 9A=",
        "k/e 11 -1 9A=",
        "k/e 4294967307 200 9A=",
        "k/e 11 200 9\tA=",
        "k/e 11 200 0123456789012345678901234567890123456789012345678901234567890123"};
    struct election_id id;
    struct cas_renewal renewal;
    assert_true(pg_renewal_read(STR("k/a%2Fb 11 200 9A="), STR("epoch"), &id, &renewal));
    assert_true(str_eq(str_from(id.election, id.election_bytes), STR("a/b")));
    assert_true(renewal.renews == 11 && renewal.renewed.us == 200);
    assert_string_equal(renewal.version, "9A=@epoch");
    for (size_t i = 0; i < ARRAY_LENGTH(invalid); i++) {
        assert_true(pg_renewal_read(str_of(invalid[i]), STR("epoch"), &id, &renewal));
        assert_int_equal(renewal.renews, 0);
    }
    assert_false(pg_renewal_read(STR("k 11 200 9A="), STR("epoch"), &id, &renewal));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_interval_follows_the_need),
        cmocka_unit_test(a_renewal_is_marked_with_the_last_unmarked_write),
        cmocka_unit_test(a_write_that_changes_another_field_is_not_marked),
        cmocka_unit_test(an_invalid_short_form_still_names_its_election),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
