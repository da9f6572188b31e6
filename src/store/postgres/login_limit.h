/*
 * Limits how often a rejected password is sent. Some poolers block a client's address after 10 failed logins in
 * 150 s, which would also lock out the application.
 *
 * The limit covers all connections of the process, so the state is process-wide and any thread may call these
 * functions. Each password has its own limit, so a changed password is tried immediately.
 */
#pragma once

#include "base/clock.h"
#include "store/postgres/failure.h"

struct pg_login {
    uint64_t password; /* a hash of the user name and password; 0 if there is no password */
    uint64_t server;   /* a hash of the address and port */
    uint64_t ticket;   /* nonzero between pg_login_begin() and pg_login_end() */
};

enum pg_admission {
    PG_LOGIN_ADMITTED,
    PG_LOGIN_WAIT,    /* other logins are in progress; retry shortly */
    PG_LOGIN_REFUSED, /* `failure` is set to the last rejection */
};

enum pg_login_result { PG_LOGIN_SUCCEEDED, PG_LOGIN_REJECTED, PG_LOGIN_FAILED, PG_LOGIN_ABANDONED };

/* True if any password was rejected recently. Otherwise no login is refused. */
bool pg_login_any_rejected(struct mono now);
/* Call before connecting. Returns true and sets `failure` to the last rejection if the login must not start. */
bool pg_login_is_refused(const struct pg_login *login, struct mono now, struct pg_failure *failure);
/* Call before sending the password. */
enum pg_admission pg_login_begin(struct pg_login *login, struct mono now, struct pg_failure *failure);
/* Records the result. `failure` is needed only for PG_LOGIN_REJECTED, which also counts without a ticket. */
void pg_login_end(struct pg_login *login, struct mono now, enum pg_login_result result,
                  const struct pg_failure *failure);
