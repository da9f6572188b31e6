/*
 * Classifies the errors of libpq, the server and poolers, and appends advice to their text. The functions
 * keep no state and fill in the caller's struct.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum pg_cause {
    PG_TRANSIENT,
    PG_TIMEOUT,
    PG_NO_SLOT,   /* a connection limit has been reached */
    PG_STANDBY,   /* the server is read-only */
    PG_PERMANENT, /* retrying cannot help */
    PG_SHARED,    /* other clients use the same server session, so statements must not be prepared */
};

/* How the server was reached when it was last inspected. */
enum pg_route { PG_ROUTE_UNKNOWN, PG_ROUTE_DIRECT, PG_ROUTE_POOLED };

enum pg_awaited { PG_AWAITS_SOCKET, PG_AWAITS_LOGIN, PG_AWAITS_RESPONSE };

#define PG_OWN_POOL "connect directly or use a separate pool"
/* Finding such a transaction needs a query, which would add to the load of a slow server. */
#define PG_OLD_TRANSACTION "an old open transaction, which electctl doctor reports"

struct pg_failure {
    enum pg_cause cause;
    char sqlstate[6]; /* empty if the server reported none */
    bool rejects_password;
    size_t fix_bytes; /* the length of the advice that was appended to a server's error */
    char text[700];   /* the cause and the fix, on one line */
};

void pg_failure_set(struct pg_failure *failure, enum pg_cause cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Returns the length of the text without the advice, for a caller that knows a better fix. */
size_t pg_failure_cause_bytes(const struct pg_failure *failure);

/* True if the role lacks a privilege. */
bool pg_failure_is_denial(const struct pg_failure *failure);

/* True for an SQL error after which the same session can succeed. */
bool pg_failure_spares_session(const struct pg_failure *failure);

/* Classifies an error on an established connection. `sqlstate` may be NULL. */
void pg_failure_of_query(struct pg_failure *failure, const char *sqlstate, const char *message);

void pg_failure_of_timeout(struct pg_failure *failure, int64_t limit_ms, enum pg_awaited awaited,
                           enum pg_route route);

/* Classifies a failed connection attempt from libpq's verbose message. */
void pg_failure_of_login(struct pg_failure *failure, const char *message);
