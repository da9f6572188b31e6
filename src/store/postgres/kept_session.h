/*
 * A session that is set aside after an SQL error or a timeout instead of being closed, because the server may
 * have no free slot for another. It belongs to a struct pg_connection, and no event loop watches its socket.
 */
#pragma once

#include "base/clock.h"
#include "store/postgres/target.h"

#define PG_ADDRESS_BYTES 64

struct pg_kept_session {
    PGconn *conn; /* NULL if no session is kept */
    const struct pg_host *host;
    char address[PG_ADDRESS_BYTES];
    bool timed_out;              /* the response to the last message was still outstanding */
    struct mono preferred_until; /* until this time, the session is resumed without trying a login first */
};

bool pg_kept_is_at(const struct pg_kept_session *kept, const struct pg_host *host, const char *address);

/*
 * Returns true if a message can be sent on the session. After a timeout, the late response is read and discarded
 * first, without blocking. Closes a session that the server has ended meanwhile.
 */
bool pg_kept_is_ready(struct pg_kept_session *kept);

void pg_kept_close(struct pg_kept_session *kept);
