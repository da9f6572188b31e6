/* Classifies the errors of libpq, the server and poolers, and adds the fix to their text. Pure logic. */
#pragma once

#include <stdbool.h>

enum pg_cause {
    PG_TRANSIENT,
    PG_TIMEOUT,
    PG_NO_SLOT,   /* a connection limit */
    PG_STANDBY,   /* the server is read-only */
    PG_PERMANENT, /* retrying cannot help */
};

struct pg_failure {
    enum pg_cause cause;
    char sqlstate[6]; /* empty if the server reported none */
    char text[700];   /* the cause and the fix, on one line */
};

void pg_failure_set(struct pg_failure *failure, enum pg_cause cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* An error on an established connection. `sqlstate` may be NULL. */
void pg_failure_of_query(struct pg_failure *failure, const char *sqlstate, const char *message);

/* A failed connection attempt, from libpq's verbose message. `reached`: the server accepted the socket. */
void pg_failure_of_login(struct pg_failure *failure, const char *message, bool reached);
