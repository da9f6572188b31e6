/* The order of the events and of `lagged` after a feed has skipped changes of a record (R1). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/mem.h"
#include "store/postgres/codec.h"
#include "store/record/view.h"

static void on_event(void *arg, const struct election_event *event)
{
    buf_format(arg, "%s %d; ", election_action_name(event->action), (int)event->token);
}

static void on_lagged(void *arg, const struct cas_view *view)
{
    buf_add_str(arg, STR("lagged; "));
}

/* Odd changes grant a lease with the next fencing token, and even ones resign it. */
static struct cas_change change_number(int64_t number)
{
    bool is_grant = number % 2 == 1;
    return (struct cas_change){.action = is_grant ? ACTION_ELECTED : ACTION_RESIGNED,
                               .token = (number + 1) / 2,
                               .holder = is_grant ? STR("a") : STR("")};
}

/* Updates the view with the record as it is after this number of changes. */
static void update_to(struct cas_view *view, int64_t changes, bool is_initial_load)
{
    struct cas_change last = change_number(changes);
    struct cas_record record = {
        .token = last.token, .duration_ms = 15000, .term_ms = 15000, .last = last.action, .changes = changes};
    (void)snprintf(record.version, sizeof record.version, "%d", (int)changes);
    (void)snprintf(record.holder, sizeof record.holder, "%.*s", STR_ARG(last.holder));
    for (int64_t number = changes - CAS_CHANGES_KEPT + 1; number <= changes; number++) {
        if (number > 0) {
            record.recent[record.n_recent++] = change_number(number);
        }
    }
    view_update(view, &record, is_initial_load, (struct mono){1000000}, (struct wall){1000000});
}

/*
 * A stream on another thread can send each event before the next callback runs. The last `lagged` is also
 * needed, because it makes observers read the state that follows the replay.
 */
static void a_gap_is_reported_before_and_after_the_changes_that_follow_it(void **state)
{
    static const struct {
        int64_t unseen;
        const char *expected;
    } rows[] = {{1, "elected 2; "},
                {CAS_CHANGES_KEPT, "elected 2; resigned 2; elected 3; resigned 3; "},
                {CAS_CHANGES_KEPT + 1, "lagged; elected 3; resigned 3; elected 4; lagged; "},
                {20, "lagged; elected 10; resigned 10; elected 11; resigned 11; lagged; "}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct cas_view view;
        struct buf events = BUF_EMPTY;
        view_init(&view, &(struct election_id){.kind_bytes = 0}, &pg_format);
        view.on_event = on_event;
        view.on_lagged = on_lagged;
        view.arg = &events;
        update_to(&view, 2, true);
        update_to(&view, 2 + rows[i].unseen, false);
        buf_add(&events, "", 1);
        assert_string_equal(buf_str(&events).p, rows[i].expected);
        buf_fini(&events);
        view_fini(&view);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gap_is_reported_before_and_after_the_changes_that_follow_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
