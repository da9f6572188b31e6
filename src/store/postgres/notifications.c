#include "store/postgres/notifications.h"

#include <string.h>

/* A failed test costs a reconnection and a line in the server's log. */
#define RETEST_MS 60000
/* If only the test succeeds and real notifications fail, this leaves time for the writes to get through. */
#define TEST_PAUSE_MS 5000

bool pg_notifications_record(struct pg_notifications *notifications, enum pg_notifications_event event,
                             struct mono now)
{
    bool was_failing = notifications->state == PG_NOTIFICATIONS_FAILING;
    if (event == PG_TEST_SUCCEEDED) {
        *notifications = (struct pg_notifications){PG_NOTIFICATIONS_WORKING, mono_add_ms(now, TEST_PAUSE_MS)};
    } else if (event == PG_TEST_FAILED) {
        *notifications = (struct pg_notifications){PG_NOTIFICATIONS_FAILING, mono_add_ms(now, RETEST_MS)};
    } else if (!was_failing) {
        notifications->state = PG_NOTIFICATIONS_SUSPECT;
    }
    return was_failing != (notifications->state == PG_NOTIFICATIONS_FAILING);
}

const char *pg_notifications_fix(const char *sqlstate)
{
    /* Older servers can remove the commit log that a queued notification needs. The function discards the queue. */
    if (strcmp(sqlstate, "58P01") == 0) {
        return "run SELECT pg_notification_queue_usage(), and install the latest minor release of PostgreSQL";
    }
    if (strcmp(sqlstate, "54000") == 0) {
        return "end the transaction of the listener that the server's log names";
    }
    /* Commits that notify take turns, in all databases. */
    if (strcmp(sqlstate, "55P03") == 0) {
        return "another session's commit is slow, so check the synchronous standbys and the disk";
    }
    return "allow LISTEN, NOTIFY and pg_notify() for this role, also in any proxy";
}
