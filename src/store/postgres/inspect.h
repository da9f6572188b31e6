/* The first message on a connection: the role of the server, and the schema that holds the tables. It writes nothing. */
#pragma once

#include "store/postgres/connection.h"
#include "store/postgres/sql.h"

struct pg_server {
    char started[40]; /* distinguishes servers, whatever address leads to them */
    int64_t uptime_ms;
    bool standby;
    bool read_only;     /* by default_transaction_read_only, or as a standby */
    bool lacks_standby; /* commits wait for a synchronous standby, and none is connected */
    bool pooled;
    bool few_slots_free; /* few connection slots are free */
    bool has_tables;
    bool has_index;
    bool owns_tables;
    char publication[PG_SCHEMA_BYTES]; /* that would include new tables; empty: none */
};

void pg_inspect_build(struct pg_sql *sql, const struct pg_connection *connection);

/* These return false and set `failure` if the server cannot be used. The first also sets sql->schema. */
bool pg_inspect_read(struct pg_sql *sql, const struct pg_connection *connection, PGresult *const *results,
                     size_t n, struct pg_server *server, struct pg_failure *failure) EA_MUST_CHECK;
/* Without `has_alternative`, a primary that seems to lack its standby is accepted, and the first write decides. */
bool pg_server_is_primary(const struct pg_server *server, bool has_alternative,
                          struct pg_failure *failure) EA_MUST_CHECK;
bool pg_server_can_create(const struct pg_server *server, const struct pg_sql *sql,
                          struct pg_failure *failure) EA_MUST_CHECK;
