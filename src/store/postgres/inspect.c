/*
 * The store chooses the schema for its tables by the first rule that applies:
 *
 *  1. The schema that the key prefix specifies, or in which this process found the tables before, if it
 *     contains the tables. A process that found them in PG_OWN_SCHEMA chooses again if "public" has tables too.
 *  2. The schema to which the tables that this process used have been moved.
 *  3. The schema that the key prefix specifies. The tables will be created there.
 *  4. The first schema on the search path that contains the tables.
 *  5. Any other schema that contains the tables, if the role owns them or was granted access to them, and the
 *     URL sets no search path.
 *  6. PG_OWN_SCHEMA, if it contains the tables and the search path leads to "public".
 *  7. PG_DEFAULT_SCHEMA. The tables will be created there. If this process has used tables in "public", it
 *     creates them there again, because a restore that has dropped them is about to do the same.
 *
 * The session's search path is reset to its default first, because another client of a pooler may have
 * changed it.
 */
#include "store/postgres/inspect.h"

#include <stdio.h>

#include "base/map.h"
#include "base/mem.h"
#include "core/message_texts.h"

#define OLDEST_VERSION              130000
#define SCHEMA_PUBLICATIONS_VERSION 150000

/* clang-format off */
static const char begin_sql[] = PG_OWN_ROLE "SET LOCAL search_path TO DEFAULT; SET LOCAL jit = off;";

static const char tables_sql[] =
    "SELECT nspname, array_position(current_schemas(false), nspname) AS place,"
    " me = relowner OR me IN (SELECT grantee FROM aclexplode(relacl)),"
    " pg_has_role(relowner, 'USAGE'),"
    " EXISTS (SELECT FROM pg_class WHERE relname = '$P_epoch' AND relnamespace = n.oid),"
    " EXISTS (SELECT FROM pg_class i JOIN pg_index ON indexrelid = i.oid WHERE i.relname = '$P_version' AND indrelid = c.oid AND indisvalid),"
    " EXISTS (SELECT FROM pg_class WHERE relname = '$P_epoch' AND relnamespace = n.oid AND relpersistence = 'p'),"
    " c.oid, quote_ident(nspname)"
    " FROM to_regrole(quote_ident(current_user)) me, " PG_RECORDS_TABLES " ORDER BY place, nspname;";

static const char server_sql[] =
    "SELECT " PG_SERVER_STARTED ", (extract(epoch FROM now() - pg_postmaster_start_time()) * 1000)::int8,"
    " pg_is_in_recovery(), current_setting('transaction_read_only')::bool, pg_backend_pid(),"
    " current_setting('default_transaction_isolation') = 'serializable',"
    " coalesce(current_schema(), CASE WHEN btrim(current_setting('search_path'), '\" ') = '" PG_OWN_SCHEMA "' THEN '" PG_OWN_SCHEMA "' END),"
    " to_regnamespace('" PG_OWN_SCHEMA "') IS NULL, has_database_privilege(current_database(), 'CREATE'),"
    " (" PG_STORE_PREFIXES " AND NOT EXISTS (SELECT FROM pg_class WHERE relname = '$P_records') ORDER BY r.oid LIMIT 1),"
    " NOT has_schema_privilege(to_regnamespace('public'), 'USAGE'),"
    " EXISTS (SELECT FROM pg_class WHERE relname = '$P_records' AND relnamespace = to_regnamespace('public')),"
    " " PG_PATH_IS_PUBLIC ", " PG_DEFAULT_SCHEMA;

/*
 * The remaining columns of server_sql. They read catalogs that hardened databases revoke. The server checks
 * privileges before it evaluates any condition, so a denied column has to be left out of the text.
 */
enum { WAL_SENDERS, ACTIVITY, SETTINGS, LOGIN_SETTINGS, SYSTEM_ID, TIMELINE, DEFAULT_GRANTS, PUBLICATIONS, N_OPTIONAL };
#define WAL_COLUMNS (1U << SYSTEM_ID | 1U << TIMELINE)
static const struct {
    const char *name; /* occurs in the error, in any language */
    const char *sql;
} optional[N_OPTIONAL] = {
    [WAL_SENDERS] = {"pg_stat_get_wal_senders",
        ", current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') <> 'local'"
        " AND NOT EXISTS (SELECT FROM pg_stat_get_wal_senders())"},
    [ACTIVITY] = {"pg_stat_get_activity",
        ", (SELECT count(datid) FROM pg_stat_get_activity(NULL)) + 2 + current_setting('superuser_reserved_connections')::int"
        " > current_setting('max_connections')::int * 0.9"},
    [SETTINGS] = {"_settings", /* the view pg_settings, or its function pg_show_all_settings */
        ", (SELECT source = 'client' FROM pg_settings WHERE name = 'search_path')"},
    [LOGIN_SETTINGS] = {"_settings",
        ", (SELECT source IN ('user', 'database user', 'client') FROM pg_settings"
        " WHERE current_setting('transaction_read_only')::bool AND name = 'default_transaction_read_only')"},
    [SYSTEM_ID] = {"pg_control_system", ", (pg_control_system()).system_identifier"},
    [TIMELINE] = {"pg_walfile_name", /* a WAL file's name begins with the current timeline */
        ", ('x' || left(pg_walfile_name(CASE WHEN NOT pg_is_in_recovery() THEN '0/1'::pg_lsn END), 8))::bit(32)::int8"},
    [DEFAULT_GRANTS] = {"pg_default_acl", ", (" PG_DEFAULT_GRANTS ")"},
    [PUBLICATIONS] = {"pg_publication", ", (SELECT min(pubname::text) FROM pg_publication WHERE puballtables"},
};

static const char schema_publications_sql[] =
    " OR oid IN (SELECT pnpubid FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid"
    " WHERE nspname = coalesce(nullif($1, ''), " PG_DEFAULT_SCHEMA "))";
/* clang-format on */

enum {
    TABLE_SCHEMA,
    TABLE_PATH_POSITION,
    TABLE_GRANTED,
    TABLE_OWNED,
    TABLE_HAS_EPOCH,
    TABLE_HAS_INDEX,
    TABLE_EPOCH_IS_LOGGED,
    TABLE_OID,
    TABLE_QUOTED_SCHEMA,
};
enum {
    SERVER_STARTED,
    SERVER_UPTIME,
    SERVER_STANDBY,
    SERVER_READ_ONLY,
    SERVER_PID,
    SERVER_SERIALIZABLE,
    SERVER_SCHEMA,
    SERVER_LACKS_OWN_SCHEMA,
    SERVER_MAY_CREATE_SCHEMA,
    SERVER_OTHER_PREFIX,
    SERVER_DENIES_PUBLIC,
    SERVER_PUBLIC_HAS_NAME,
    SERVER_PATH_IS_PUBLIC,
    SERVER_DEFAULT_SCHEMA,
    SERVER_LACKS_STANDBY,
    SERVER_FEW_SLOTS_FREE,
    SERVER_PATH_FROM_CLIENT,
    SERVER_READ_ONLY_LOGIN,
    SERVER_SYSTEM_ID,
    SERVER_TIMELINE,
    SERVER_DEFAULT_GRANTS,
    SERVER_PUBLICATION,
};

/* True if missing tables are created in sql->schema, and not in the default schema. */
static bool keeps_schema(const struct pg_sql *sql)
{
    return pg_sql_prefix_has_schema(sql) || (sql->table_oid != 0 && strcmp(sql->schema, "public") == 0);
}

void pg_inspect_build(struct pg_sql *sql, const struct pg_connection *connection, unsigned denied)
{
    PGconn *conn = connection->conn;
    struct str path = buf_str(&connection->target->url.search_path);
    if (libpq.serverVersion(conn) < OLDEST_VERSION) {
        pg_sql_add(sql, conn, "SELECT 1", STR(""));
        return;
    }
    pg_sql_add(sql, conn, begin_sql, STR(""));
    pg_sql_add(sql, conn, path.n > 0 ? "SELECT set_config('search_path', $1, true);" : "", path);
    pg_sql_add(sql, conn, tables_sql, STR(""));
    pg_sql_add(sql, conn, server_sql, STR(""));
    for (unsigned i = 0; i < N_OPTIONAL; i++) {
        pg_sql_add(sql, conn, denied & 1U << i ? ", NULL" : optional[i].sql, STR(""));
    }
    if (denied & 1U << PUBLICATIONS) {
        return;
    }
    if (libpq.serverVersion(conn) >= SCHEMA_PUBLICATIONS_VERSION) {
        pg_sql_add(sql, conn, schema_publications_sql, keeps_schema(sql) ? str_of(sql->schema) : STR(""));
    }
    pg_sql_add(sql, conn, ")", STR(""));
}

bool pg_inspect_omit(unsigned *denied, const struct pg_failure *failure)
{
    for (unsigned i = 0; i < N_OPTIONAL && pg_failure_is_denial(failure); i++) {
        if (!(*denied & 1U << i) && strstr(failure->text, optional[i].name) != NULL) {
            *denied |= 1U << i;
            return true;
        }
    }
    /* Services with their own storage layer, such as Aurora, remove or disable functions for the WAL. */
    static const char *const unsupported[] = {"0A000", "42883", "55000", "58P01", "XX000"};
    for (size_t i = 0; i < ARRAY_LENGTH(unsupported) && failure->cause != PG_STANDBY; i++) {
        if (strcmp(failure->sqlstate, unsupported[i]) == 0 && (*denied & WAL_COLUMNS) != WAL_COLUMNS) {
            *denied |= WAL_COLUMNS;
            return true;
        }
    }
    return false;
}

/* True if the client has set the search path. Without pg_settings, the login's options show that. */
static bool has_explicit_path(const struct pg_connection *connection, const PGresult *server)
{
    return connection->target->url.search_path.n > 0 || pg_is_true(server, 0, SERVER_PATH_FROM_CLIENT) ||
           (pg_field(server, 0, SERVER_PATH_FROM_CLIENT).n == 0 &&
            strstr(libpq.options(connection->conn), "search_path") != NULL);
}

static uint64_t table_oid(const PGresult *tables, int row)
{
    uint64_t oid;
    return str_to_u64(pg_field(tables, row, TABLE_OID), &oid) ? oid : 0;
}

static int find_schema(const PGresult *tables, const char *schema)
{
    int row = libpq.ntuples(tables) - 1;
    while (row >= 0 && !str_eq(pg_field(tables, row, TABLE_SCHEMA), str_of(schema))) {
        row--;
    }
    return row;
}

/*
 * Chooses existing tables by the rules above. `tables` has one row for each schema that contains a records
 * table. Sets *chosen to the index of the chosen row, or to -1 if no row qualifies. Returns false if several
 * rows qualify under rule 5.
 */
static bool choose_tables(const struct pg_sql *sql, const PGresult *tables, const PGresult *server,
                          bool path_is_explicit, int *chosen, struct pg_failure *failure)
{
    int n = libpq.ntuples(tables);
    *chosen = find_schema(tables, sql->schema);
    for (int row = 0; row < n && *chosen < 0; row++) {
        *chosen = table_oid(tables, row) == sql->table_oid ? row : -1;
    }
    int own = find_schema(tables, PG_OWN_SCHEMA);
    bool may_be_superseded = *chosen == own && find_schema(tables, "public") >= 0;
    if (pg_sql_prefix_has_schema(sql) || (*chosen >= 0 && !may_be_superseded)) {
        return true;
    }
    *chosen = -1;
    if (n > 0 && pg_field(tables, 0, TABLE_PATH_POSITION).n > 0) {
        *chosen = 0;
        return true;
    }
    for (int row = 0; row < n && !path_is_explicit; row++) {
        if (pg_is_true(tables, row, TABLE_GRANTED) && *chosen >= 0) {
            pg_failure_set(
                failure, PG_PERMANENT,
                "table %s_records exists in schemas \"%s\" and \"%s\", and neither is on the search path; "
                "select one with the key prefix SCHEMA.%s",
                sql->prefix, pg_field(tables, *chosen, TABLE_SCHEMA).p, pg_field(tables, row, TABLE_SCHEMA).p,
                sql->prefix);
            return false;
        }
        if (pg_is_true(tables, row, TABLE_GRANTED)) {
            *chosen = row;
        }
    }
    if (*chosen < 0 && pg_is_true(server, 0, SERVER_PATH_IS_PUBLIC)) {
        *chosen = own;
    }
    return true;
}

/* Selects the schema for new tables, and records what could prevent their creation. */
static void plan_tables(struct pg_sql *sql, const PGresult *tables, const PGresult *row,
                        struct pg_server *server)
{
    if (!keeps_schema(sql)) {
        bool has_default = pg_field(row, 0, SERVER_DEFAULT_SCHEMA).n > 0;
        (void)snprintf(sql->schema, sizeof sql->schema, "%s",
                       pg_field(row, 0, has_default ? SERVER_DEFAULT_SCHEMA : SERVER_SCHEMA).p);
    }
    bool is_own = strcmp(sql->schema, PG_OWN_SCHEMA) == 0;
    int conflict = is_own && libpq.ntuples(tables) > 0 ? 0 : find_schema(tables, PG_OWN_SCHEMA);
    if (conflict >= 0 && find_schema(tables, sql->schema) < 0) {
        (void)snprintf(server->conflicting_schema, sizeof server->conflicting_schema, "%s",
                       pg_field(tables, conflict, TABLE_QUOTED_SCHEMA).p);
    }
    (void)str_escape(pg_field(row, 0, SERVER_OTHER_PREFIX), server->other_prefix,
                     sizeof server->other_prefix);
    server->lacks_schema = is_own && pg_is_true(row, 0, SERVER_LACKS_OWN_SCHEMA);
    server->may_create_schema = pg_is_true(row, 0, SERVER_MAY_CREATE_SCHEMA);
    (void)snprintf(server->publication, sizeof server->publication, "%s",
                   pg_field(row, 0, SERVER_PUBLICATION).p);
}

bool pg_inspect_read(struct pg_sql *sql, const struct pg_connection *connection, PGresult *const *results,
                     size_t n, struct pg_server *server, struct pg_failure *failure)
{
    if (n < 2 || libpq.ntuples(results[n - 1]) != 1) {
        pg_failure_set(failure, PG_PERMANENT, "the server is older than version 13; upgrade it");
        return false;
    }
    const PGresult *tables = results[n - 2];
    const PGresult *row = results[n - 1];
    int64_t pid = 0;
    int chosen;
    *server = (struct pg_server){
        .standby = pg_is_true(row, 0, SERVER_STANDBY),
        .read_only = pg_is_true(row, 0, SERVER_READ_ONLY),
        .has_read_only_login = pg_is_true(row, 0, SERVER_READ_ONLY_LOGIN),
        .lacks_standby = pg_is_true(row, 0, SERVER_LACKS_STANDBY),
        .is_serializable = pg_is_true(row, 0, SERVER_SERIALIZABLE),
        .pooled =
            !str_to_i64(pg_field(row, 0, SERVER_PID), &pid) || pid != libpq.backendPID(connection->conn),
        .few_slots_free = pg_is_true(row, 0, SERVER_FEW_SLOTS_FREE),
    };
    if (!str_to_i64(pg_field(row, 0, SERVER_UPTIME), &server->uptime_ms) || server->uptime_ms < 0) {
        server->uptime_ms = INT64_MAX;
    }
    uint64_t timeline;
    if (pg_field(row, 0, SERVER_SYSTEM_ID).n > 0 &&
        str_to_u64(pg_field(row, 0, SERVER_TIMELINE), &timeline)) {
        server->system_id = str_hash(pg_field(row, 0, SERVER_SYSTEM_ID), 0);
        server->timeline = (uint32_t)timeline;
    }
    (void)snprintf(server->started, sizeof server->started, "%s", pg_field(row, 0, SERVER_STARTED).p);
    if (!choose_tables(sql, tables, row, has_explicit_path(connection, row), &chosen, failure)) {
        return false;
    }
    if (chosen < 0) {
        plan_tables(sql, tables, row, server);
        return true;
    }
    /* If only the epoch table is missing, no publication prevents its creation, because it is unlogged. */
    server->has_tables = pg_is_true(tables, chosen, TABLE_HAS_EPOCH);
    server->has_index = pg_is_true(tables, chosen, TABLE_HAS_INDEX);
    server->epoch_is_logged = pg_is_true(tables, chosen, TABLE_EPOCH_IS_LOGGED);
    server->owns_tables = pg_is_true(tables, chosen, TABLE_OWNED);
    sql->table_oid = table_oid(tables, chosen);
    (void)snprintf(sql->schema, sizeof sql->schema, "%s", pg_field(tables, chosen, TABLE_SCHEMA).p);
    bool is_own = strcmp(sql->schema, PG_OWN_SCHEMA) == 0;
    server->has_second_set = is_own && find_schema(tables, "public") >= 0;
    int own = find_schema(tables, PG_OWN_SCHEMA);
    server->hides_own_set =
        strcmp(sql->schema, "public") == 0 && own >= 0 && pg_is_true(tables, own, TABLE_HAS_EPOCH);
    /* An unrelated relation in "public" can still be replaced by restored tables, so the watch continues. */
    bool needs_catalog =
        pg_is_true(row, 0, SERVER_DENIES_PUBLIC) || pg_is_true(row, 0, SERVER_PUBLIC_HAS_NAME);
    sql->watch = !is_own || server->has_second_set ? PG_WATCH_NOTHING
                 : needs_catalog                   ? PG_WATCH_CATALOG
                                                   : PG_WATCH_NAME;
    return true;
}

struct str pg_inspect_grants(const struct pg_sql *sql, PGresult *const *results, size_t n)
{
    const PGresult *row = results[n - 1];
    bool replaces_public = !pg_sql_prefix_has_schema(sql) && strcmp(sql->schema, PG_OWN_SCHEMA) == 0 &&
                           pg_is_true(row, 0, SERVER_PATH_IS_PUBLIC);
    return replaces_public && libpq.ntuples(results[n - 2]) == 0 ? pg_field(row, 0, SERVER_DEFAULT_GRANTS)
                                                                 : STR("");
}

bool pg_server_has_one_store(const struct pg_server *server, const struct pg_sql *sql,
                             struct pg_failure *failure)
{
    if (server->has_second_set) {
        pg_failure_set(
            failure, PG_PERMANENT,
            "tables exist in two schemas: %s_records is in " PG_OWN_SCHEMA " and in public, so candidates "
            "can use different ones and cause " SPLIT_BRAIN_TEXT "; stop all candidates, and drop one set "
            "(docs/stores/postgresql.md#two-sets-of-tables)",
            pg_sql_base(sql));
    }
    return !server->has_second_set;
}

bool pg_server_is_primary(const struct pg_server *server, bool has_alternative, bool only_reads,
                          struct pg_failure *failure)
{
    if (server->standby || (server->read_only && !(only_reads && server->has_read_only_login))) {
        pg_failure_set(
            failure, PG_STANDBY,
            "session is read-only (%s); connect to a writable primary, or list all servers in the URL",
            server->standby ? "standby" : "default_transaction_read_only");
        return false;
    }
    if (server->lacks_standby && has_alternative) {
        pg_failure_set(failure, PG_TRANSIENT, "no synchronous standby is connected, so commits wait");
        return false;
    }
    return true;
}

bool pg_server_can_create(const struct pg_server *server, const struct pg_sql *sql,
                          struct pg_failure *failure)
{
    if (sql->schema[0] == '\0') {
        pg_failure_set(
            failure, PG_PERMANENT,
            "no schema on the search path exists and is usable by this role; create the schema, or select "
            "another one with the key prefix SCHEMA.PREFIX");
        return false;
    }
    const char *base = pg_sql_base(sql);
    if (strcmp(server->conflicting_schema, PG_OWN_SCHEMA) == 0) {
        pg_failure_set(failure, PG_PERMANENT,
                       "tables not created: %s_records exists in schema " PG_OWN_SCHEMA
                       "; select it with the key prefix " PG_OWN_SCHEMA
                       ".%s, or choose another prefix than %s for a separate store",
                       base, base, base);
        return false;
    }
    if (server->conflicting_schema[0] != '\0') {
        pg_failure_set(failure, PG_PERMANENT,
                       "tables not created: they exist in schema %s; read "
                       "docs/stores/postgresql.md#moving-the-tables, then move them in one transaction: %s"
                       "ALTER TABLE %s.\"%s_records\" SET SCHEMA " PG_OWN_SCHEMA "; "
                       "ALTER TABLE %s.\"%s_epoch\" SET SCHEMA " PG_OWN_SCHEMA ";",
                       server->conflicting_schema,
                       server->lacks_schema ? "CREATE SCHEMA " PG_OWN_SCHEMA "; " : "",
                       server->conflicting_schema, base, server->conflicting_schema, base);
        return false;
    }
    if (server->lacks_schema && !server->may_create_schema) {
        pg_failure_set(failure, PG_PERMANENT,
                       "permission denied to create schema " PG_OWN_SCHEMA
                       ": the role lacks CREATE on the database; have the database owner run the output of "
                       "\"electctl store schema ROLE " PG_OWN_SCHEMA ".%s\"",
                       base);
        return false;
    }
    if (server->publication[0] != '\0') {
        pg_failure_set(
            failure, PG_PERMANENT,
            "tables not created: publication \"%s\" would include %s_records, which stops subscribers that "
            "lack the table; run the output of \"electctl store schema ROLE %s.%s\" on each subscriber, then "
            "here",
            server->publication, sql->prefix, sql->schema, base);
        return false;
    }
    return true;
}
