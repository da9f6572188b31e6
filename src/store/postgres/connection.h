/* One connection to PostgreSQL on an event loop, with one message in flight. Nothing here blocks the loop. */
#ifndef EA_STORE_POSTGRES_CONNECTION_H
#define EA_STORE_POSTGRES_CONNECTION_H

#include "net/loop.h"
#include "store/postgres/libpq.h"

#define PG_RESULTS_MAX 12

struct pg_connection {
    /* Set by the owner. The callbacks may send or close. */
    struct loop *loop;
    /* The connection is established, or the whole message has succeeded. */
    void (*on_ready)(struct pg_connection *connection, PGresult *const *results, size_t n);
    /* The connection has been closed. May be called before pg_connect() or pg_send() returns. */
    void (*on_failure)(struct pg_connection *connection, const struct pg_failure *failure);
    /* Optional: another session has sent a notification. Must not send or close. */
    void (*on_notify)(struct pg_connection *connection, const char *payload);

    PGconn *conn;   /* NULL: not connected */
    bool busy;      /* a message is in flight */
    bool timed_out; /* the last failure was a timeout */

    struct pg_attempt *attempt;
    uv_poll_t *poll;
    struct loop_timer timeout;
    struct mono progress;              /* on the system clock */
    PGresult *results[PG_RESULTS_MAX]; /* of the statements that return rows */
    size_t n_results;
    struct pg_failure failure; /* of the message in flight; empty text: none */
};

void pg_connect(struct pg_connection *connection, const char *url);
/* The statements run as one transaction. */
void pg_send(struct pg_connection *connection, const char *sql);
/* No callback follows. */
void pg_close(struct pg_connection *connection);

#endif
