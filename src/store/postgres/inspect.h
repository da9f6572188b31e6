/*
 * The first message on a connection, which finds the role of the server and the schema of the tables. It
 * writes nothing. The functions run on the connection's thread and fill in the caller's structs.
 */
#pragma once

#include "store/postgres/connection.h"
#include "store/postgres/sql.h"

struct pg_server {
    char started[40]; /* the server's start time, which identifies it under any address */
    int64_t uptime_ms;
    bool standby;
    bool read_only;     /* the server is a standby, or has default_transaction_read_only set */
    bool lacks_standby; /* commits wait for a synchronous standby, and none is connected */
    bool pooled;
    bool few_slots_free;
    bool has_tables;
    bool has_index;
    bool owns_tables;
    /* a publication that would include newly created tables; empty if there is none */
    char publication[PG_SCHEMA_BYTES];
};

void pg_inspect_build(struct pg_sql *sql, const struct pg_connection *connection);

/*
 * This and the following functions return false and set `failure` if the server cannot be used. This one also
 * sets sql->schema.
 */
bool pg_inspect_read(struct pg_sql *sql, const struct pg_connection *connection, PGresult *const *results,
                     size_t n, struct pg_server *server, struct pg_failure *failure) EA_MUST_CHECK;
/*
 * If the URL has no other server, a primary that seems to lack its synchronous standby is accepted, and the
 * first write tests it.
 */
bool pg_server_is_primary(const struct pg_server *server, bool has_alternative,
                          struct pg_failure *failure) EA_MUST_CHECK;
bool pg_server_can_create(const struct pg_server *server, const struct pg_sql *sql,
                          struct pg_failure *failure) EA_MUST_CHECK;
