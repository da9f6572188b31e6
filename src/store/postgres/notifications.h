/*
 * Decides whether the store uses LISTEN and NOTIFY. They only speed up the change feed, so their failure must not
 * stop elections. The functions perform no I/O. The caller owns the struct and uses it on one thread.
 *
 * No SQLSTATE identifies such a failure: the causes include a full queue, a server bug, a revoked function and a
 * proxy. The store therefore repeats any failed message without notifications, and then tests them alone.
 *
 *   WORKING --a message that uses them fails--> SUSPECT --the test fails--> FAILING
 *      ^                                           |                           |
 *      +-------------the test succeeds-------------+---------------------------+
 */
#pragma once

#include "base/clock.h"

/* The key in a notification that reports no change. */
#define PG_PROBE_PAYLOAD "alive/"

/* The parts of the test, as templates for pg_sql_add(). NOTIFY would not show that the function is revoked. */
#define PG_LISTEN_SQL      "LISTEN $C;"
#define PG_TEST_NOTIFY_SQL "SELECT pg_notify($c::name::text, '" PG_PROBE_PAYLOAD "');"

#define PG_WITHOUT_NOTIFICATIONS "changes are detected by polling, so handovers and job commands take longer"

enum pg_notifications_state { PG_NOTIFICATIONS_WORKING, PG_NOTIFICATIONS_SUSPECT, PG_NOTIFICATIONS_FAILING };

struct pg_notifications {
    enum pg_notifications_state state;
    struct mono test_at; /* the earliest time for the next test */
};

enum pg_notifications_event { PG_MESSAGE_FAILED, PG_TEST_FAILED, PG_TEST_SUCCEEDED };

/* Returns true if the store has entered or left the state FAILING, which the caller then logs. */
bool pg_notifications_record(struct pg_notifications *notifications, enum pg_notifications_event event,
                             struct mono now);

static inline bool pg_notifications_are_used(const struct pg_notifications *notifications)
{
    return notifications->state == PG_NOTIFICATIONS_WORKING;
}

static inline bool pg_notifications_need_test(const struct pg_notifications *notifications, struct mono now)
{
    return !pg_notifications_are_used(notifications) && !mono_before(now, notifications->test_at);
}

/* Returns the fix for a test that has failed with this SQLSTATE, which can be empty. */
const char *pg_notifications_fix(const char *sqlstate);
