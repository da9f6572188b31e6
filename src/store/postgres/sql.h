/* Builds SQL messages from templates. */
#ifndef EA_STORE_POSTGRES_SQL_H
#define EA_STORE_POSTGRES_SQL_H

#include "base/buf.h"
#include "store/postgres/libpq.h"

#define PG_PREFIX_BYTES_MAX 50 /* with a suffix, within PostgreSQL's 63 bytes for a name */
#define PG_UUID_BYTES       37

struct pg_sql {
    char prefix[PG_PREFIX_BYTES_MAX + 1];
    char epoch[PG_UUID_BYTES]; /* empty: not known yet */
    struct buf text;           /* terminated */
};

enum err pg_sql_init(struct pg_sql *sql, const char *prefix, struct error *error) EA_MUST_CHECK;

/*
 * Appends a template, in which $R and $E are the records and epoch tables, $C is the channel, $I is the epoch ID, and $1 is `value`
 * as a literal. `conn` is needed for the last two only.
 */
void pg_sql_add(struct pg_sql *sql, PGconn *conn, const char *template, struct str value);

/* Creates the tables. The database's first epoch has no hold-off. */
extern const char pg_sql_schema[];

/* A restored dump copies `xact` but not `xmin`. A crash or promotion empties the unlogged table. */
#define PG_EPOCH_IS_VALID "e.xmin = e.xact::xid"
#define PG_AGE_US(column) "(extract(epoch FROM clock_timestamp() - " column ") * 1000000)::int8"

#endif
