/*
 * Builds SQL messages from templates. The caller keeps one `struct pg_sql` per connection, and uses it only
 * on the connection's thread. The caller must free the `text` buffer.
 */
#pragma once

#include "base/buf.h"
#include "store/postgres/libpq.h"

/*
 * The maximum length of the key prefix. It leaves space for a suffix within PostgreSQL's limit of 63 bytes
 * per name.
 */
#define PG_PREFIX_BYTES_MAX 50
#define PG_UUID_BYTES       37
#define PG_SCHEMA_BYTES     256 /* fits a name of 63 characters in any client encoding */
#define PG_PREPARED_MAX     24
/* The only schema that is created on demand. Any other must exist, so that a typo creates no second store. */
#define PG_OWN_SCHEMA "election"
/* The name of the advisory lock under which tables are created, as an SQL literal. */
#define PG_DDL_LOCK "'election-agent DDL'"

/* clang-format off */
/*
 * An SQL condition that is true if the search path leads to "public", even if that schema is missing or unusable.
 * Such a path is no choice of a schema, because it is PostgreSQL's default and frameworks add it to every URL.
 */
#define PG_PATH_IS_PUBLIC \
    "coalesce(current_schema() = 'public', ' ' || translate(current_setting('search_path'), '\",', '  ') LIKE '% public')"
/*
 * The schema for new tables if the key prefix names none. Migration tools reject or drop unknown tables in "public",
 * so PG_OWN_SCHEMA takes its place if the role can create them there, and if no other tables forbid that.
 */
#define PG_DEFAULT_SCHEMA \
    "CASE WHEN " PG_PATH_IS_PUBLIC \
    "\n  AND NOT EXISTS (SELECT FROM pg_class WHERE relname = '$P_records' AND relpersistence <> 't')" \
    "\n  AND coalesce(has_schema_privilege(to_regnamespace('" PG_OWN_SCHEMA "'), 'CREATE')" \
    " AND has_schema_privilege(to_regnamespace('" PG_OWN_SCHEMA "'), 'USAGE')," \
    "\n    has_database_privilege(current_database(), 'CREATE'))" \
    "\n  THEN '" PG_OWN_SCHEMA "' ELSE current_schema() END"
/*
 * Selects statements that give other roles, such as that of a backup, the access to new tables in PG_OWN_SCHEMA that
 * they would have had in "public". It omits the two roles as which Supabase serves its REST API.
 */
#define PG_DEFAULT_GRANTS \
    "SELECT string_agg(format('GRANT USAGE ON SCHEMA " PG_OWN_SCHEMA " TO %s;" \
    " GRANT %s ON " PG_OWN_SCHEMA ".%I, " PG_OWN_SCHEMA ".%I TO %s;'," \
    "\n    who, what, '$P_records', '$P_epoch', who), '')" \
    "\n  FROM (SELECT coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') who, string_agg(privilege_type, ', ') what" \
    "\n    FROM pg_default_acl, aclexplode(defaclacl)" \
    "\n    WHERE defaclobjtype = 'r' AND defaclrole = to_regrole(quote_ident(current_user))" \
    "\n    AND defaclnamespace IN (0, to_regnamespace('public')) AND grantee <> defaclrole GROUP BY grantee) grants" \
    "\n  WHERE who NOT IN ('anon', 'authenticated')"
/*
 * An SQL condition that is true if the relation `c` is a table beside an epoch table. That excludes a view and a table
 * of the application. It avoids pg_attribute, which a database can revoke.
 */
#define PG_IS_RECORDS_TABLE \
    "(c.relkind IN ('r', 'p', 'f') AND EXISTS (SELECT FROM pg_class e WHERE e.relnamespace = c.relnamespace" \
    "\n    AND e.relname = (left(c.relname, -length('records')) || 'epoch')::name))"
/* Selects the records tables `c` and their schemas `n`. An unrelated relation in "public" does not hide PG_OWN_SCHEMA. */
#define PG_RECORDS_TABLES \
    "pg_class c JOIN pg_namespace n ON n.oid = relnamespace" \
    "\n  WHERE relname = '$P_records' AND relpersistence <> 't'" \
    "\n  AND (nspname <> 'public' OR " PG_IS_RECORDS_TABLE \
    "\n  OR NOT EXISTS (SELECT FROM pg_class WHERE relname = '$P_records' AND relnamespace = to_regnamespace('" PG_OWN_SCHEMA "')))"
/* clang-format on */

/* How a process that uses PG_OWN_SCHEMA detects tables in "public", which processes that start would prefer. */
enum pg_watch {
    PG_WATCH_NOTHING,
    PG_WATCH_NAME,    /* costs almost nothing, but needs USAGE on "public", and matches any relation */
    PG_WATCH_CATALOG, /* has to be planned with each message behind a pooler */
};

struct pg_sql {
    char prefix[PG_PREFIX_BYTES_MAX + 1];
    /* the schema of the tables; while it is empty, table names are unqualified */
    char schema[PG_SCHEMA_BYTES];
    uint64_t table_oid; /* of the records table, which keeps it in another schema; 0 until it is found */
    enum pg_watch watch;
    /* the ID of the epoch (a period without lost commits); empty until the first poll */
    char epoch[PG_UUID_BYTES];
    struct buf text;  /* the message being built, NUL-terminated */
    bool can_prepare; /* false behind a pooler, where each transaction can run in a different session */
    const char *prepared[PG_PREPARED_MAX]; /* the templates that the session has prepared */
    size_t n_prepared;
};

enum err pg_sql_init(struct pg_sql *sql, const char *prefix, struct error *error);

/* The prefix without its schema. */
const char *pg_sql_base(const struct pg_sql *sql);

static inline bool pg_sql_prefix_has_schema(const struct pg_sql *sql)
{
    return pg_sql_base(sql) != sql->prefix;
}

/*
 * Appends `template` to sql->text, and replaces these placeholders. `conn` is needed only to escape string
 * literals.
 *
 *  $R, $E  the names of the records table and the epoch table, as identifiers
 *  $r, $e  the same two names, as string literals
 *  $P      the key prefix without its schema
 *  $S      the schema, as a string literal
 *  $C, $c  the NOTIFY channel that includes the schema, as an identifier and as a string literal
 *  $W      a further condition for `watch`, which fails the message if "public" has a records table
 *  $I      the epoch ID, as a string literal
 *  $1      `value`, as a string literal
 */
void pg_sql_add(struct pg_sql *sql, PGconn *conn, const char *template, struct str value);

/*
 * Like pg_sql_add(), but uses a prepared statement if possible, because parsing and planning cost the server
 * more than running a small batch. `template` must be a single statement in static storage, and its $1 has
 * the type text.
 */
void pg_sql_execute(struct pg_sql *sql, PGconn *conn, const char *template, struct str value);

/* Forgets the prepared statements of the previous connection. */
void pg_sql_begin_session(struct pg_sql *sql, bool can_prepare);

/*
 * SQL that creates the tables. If the records table is empty, it also inserts an epoch row that declares the
 * store new. A new store has lost no commits, so it needs no hold-off.
 */
extern const char pg_sql_schema[];
/*
 * SQL that runs after pg_sql_schema to add the version index. It also brings the tables of an earlier release
 * up to date.
 */
extern const char pg_sql_upgrade[];

/*
 * The first statement of a transaction. It resets the role, because a pooler can reuse a session in which
 * another client has run SET ROLE.
 */
#define PG_OWN_ROLE    "SET LOCAL role TO DEFAULT;"
#define PG_USE_INDEXES "SET LOCAL enable_seqscan = off;"

/*
 * An SQL condition that is false if the epoch row `e` was restored from a dump. The `xact` column holds the
 * ID of the transaction that wrote the row, so it normally equals `xmin`. A restore keeps `xact` but assigns
 * a new `xmin`.
 *
 * A crash or promotion needs no such check. The epoch table is unlogged, so it is empty afterward. An operator
 * who makes the table logged declares that those events lose no acknowledged commit (R9).
 */
#define PG_EPOCH_IS_VALID "e.xmin = e.xact::xid"
/* The server's start time, which identifies it. The text depends on no session setting. */
#define PG_SERVER_STARTED "(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8"
#define PG_AGE_US(column) "(extract(epoch FROM clock_timestamp() - " column ") * 1000000)::int8"
