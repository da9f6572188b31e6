/*
 * Builds SQL messages from templates. The owner of a connection keeps one `struct pg_sql`, uses it on the
 * connection's thread and frees `text`.
 */
#pragma once

#include "base/buf.h"
#include "store/postgres/libpq.h"

#define PG_PREFIX_BYTES_MAX 50 /* leaves space for a suffix within PostgreSQL's limit of 63 bytes per name */
#define PG_UUID_BYTES       37
#define PG_SCHEMA_BYTES     256 /* fits a name of 63 characters in any client encoding */
#define PG_PREPARED_MAX     16

struct pg_sql {
    char prefix[PG_PREFIX_BYTES_MAX + 1];
    /* the schema of the tables; while it is empty, table names are unqualified */
    char schema[PG_SCHEMA_BYTES];
    char epoch[PG_UUID_BYTES]; /* the epoch ID; empty until the first poll */
    struct buf text;           /* the message being built, NUL-terminated */
    bool can_prepare;          /* false through a pooler, where each transaction can get another session */
    const char *prepared[PG_PREPARED_MAX]; /* the templates that the session has prepared */
    size_t n_prepared;
};

enum err pg_sql_init(struct pg_sql *sql, const char *prefix, struct error *error) EA_MUST_CHECK;

/* The prefix without its schema. */
const char *pg_sql_base(const struct pg_sql *sql);

/*
 * Appends a template with these placeholders. `conn` is needed for the literals only.
 *
 *   $R, $E   the records and epoch tables       $r, $e   the same as literals
 *   $P       the prefix without its schema      $S       the schema as a literal
 *   $C       the channel                        $I       the epoch ID as a literal
 *   $1       `value` as a literal
 */
void pg_sql_add(struct pg_sql *sql, PGconn *conn, const char *template, struct str value);

/*
 * Like pg_sql_add(), for a static template of one frequent statement, in which $1 has the type text. If possible, the
 * statement is prepared on first use, because parsing and planning cost the server more than a small batch does.
 */
void pg_sql_execute(struct pg_sql *sql, PGconn *conn, const char *template, struct str value);

/* Forgets the prepared statements of the previous connection. */
void pg_sql_begin_session(struct pg_sql *sql, bool can_prepare);

/* Creates the tables. The database's first epoch has no hold-off. */
extern const char pg_sql_schema[];
/* Follows pg_sql_schema, and also brings the tables of an earlier release up to date. */
extern const char pg_sql_upgrade[];

/* Begins every transaction, because another client of a pooler may have left its SET ROLE on the session. */
#define PG_OWN_ROLE "SET LOCAL role TO DEFAULT;"

/* A restored dump copies `xact` but not `xmin`. A crash or promotion empties the unlogged table. */
#define PG_EPOCH_IS_VALID "e.xmin = e.xact::xid"
#define PG_AGE_US(column) "(extract(epoch FROM clock_timestamp() - " column ") * 1000000)::int8"
