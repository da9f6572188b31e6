/*
 * The store chooses the schema for its tables by the first rule that applies:
 *
 *  1. The schema that the key prefix specifies.
 *  2. The schema in which this process found the tables before, if they are still there.
 *  3. The first schema on the search path that contains the tables.
 *  4. Any other schema that contains the tables, if the role owns them or was granted access to them.
 *     This rule is skipped if the URL sets the search path.
 *  5. The first schema on the search path. The tables will be created there.
 *
 * The session's search path is reset to its default first, because another client of a pooler may have
 * changed it.
 */
#include "store/postgres/inspect.h"

#include <stdio.h>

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
    " EXISTS (SELECT FROM pg_class WHERE relname = '$P_epoch' AND relnamespace = n.oid AND relpersistence = 'p')"
    " FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace CROSS JOIN to_regrole(quote_ident(current_user)) me"
    " WHERE relname = '$P_records' AND relpersistence <> 't' ORDER BY place, nspname;";

static const char server_sql[] =
    "SELECT " PG_SERVER_STARTED ", (extract(epoch FROM now() - pg_postmaster_start_time()) * 1000)::int8,"
    " pg_is_in_recovery(), current_setting('transaction_read_only')::bool, pg_backend_pid(), current_schema()";

/*
 * The remaining columns of server_sql. They read catalogs that hardened databases revoke. The server checks
 * privileges before it evaluates any condition, so a denied column has to be left out of the text.
 */
enum { WAL_SENDERS, ACTIVITY, SETTINGS, PUBLICATIONS, N_OPTIONAL };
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
    [PUBLICATIONS] = {"pg_publication", ", (SELECT min(pubname::text) FROM pg_publication WHERE puballtables"},
};

static const char schema_publications_sql[] =
    " OR oid IN (SELECT pnpubid FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid"
    " WHERE nspname = coalesce(nullif($1, ''), current_schema()))";
/* clang-format on */

enum {
    TABLE_SCHEMA,
    TABLE_PATH_POSITION,
    TABLE_GRANTED,
    TABLE_OWNED,
    TABLE_HAS_EPOCH,
    TABLE_HAS_INDEX,
    TABLE_EPOCH_IS_LOGGED
};
enum {
    SERVER_STARTED,
    SERVER_UPTIME,
    SERVER_STANDBY,
    SERVER_READ_ONLY,
    SERVER_PID,
    SERVER_SCHEMA,
    SERVER_LACKS_STANDBY,
    SERVER_FEW_SLOTS_FREE,
    SERVER_PATH_FROM_CLIENT,
    SERVER_PUBLICATION,
};

static bool prefix_has_schema(const struct pg_sql *sql)
{
    return pg_sql_base(sql) != sql->prefix;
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
        pg_sql_add(sql, conn, schema_publications_sql,
                   prefix_has_schema(sql) ? str_of(sql->schema) : STR(""));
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
    return false;
}

/* True if the client has set the search path. Without pg_settings, the login's options show that. */
static bool has_explicit_path(const struct pg_connection *connection, const PGresult *server)
{
    return connection->target->url.search_path.n > 0 || pg_is_true(server, 0, SERVER_PATH_FROM_CLIENT) ||
           (pg_field(server, 0, SERVER_PATH_FROM_CLIENT).n == 0 &&
            strstr(libpq.options(connection->conn), "search_path") != NULL);
}

/*
 * Chooses a schema by rules 1 to 4 above. `tables` has one row for each schema that contains a records table.
 * Sets *chosen to the index of the chosen row, or to -1 if no row qualifies. Returns false if several rows
 * qualify under rule 4.
 */
static bool choose_tables(const struct pg_sql *sql, const PGresult *tables, bool path_is_explicit,
                          int *chosen, struct pg_failure *failure)
{
    int n = libpq.ntuples(tables);
    for (*chosen = 0; *chosen < n; ++*chosen) {
        if (str_eq(pg_field(tables, *chosen, TABLE_SCHEMA), str_of(sql->schema))) {
            return true;
        }
    }
    *chosen = !prefix_has_schema(sql) && n > 0 && pg_field(tables, 0, TABLE_PATH_POSITION).n > 0 ? 0 : -1;
    if (*chosen == 0 || prefix_has_schema(sql) || path_is_explicit) {
        return true;
    }
    for (int row = 0; row < n; row++) {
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
    return true;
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
        .lacks_standby = pg_is_true(row, 0, SERVER_LACKS_STANDBY),
        .pooled =
            !str_to_i64(pg_field(row, 0, SERVER_PID), &pid) || pid != libpq.backendPID(connection->conn),
        .few_slots_free = pg_is_true(row, 0, SERVER_FEW_SLOTS_FREE),
    };
    if (!str_to_i64(pg_field(row, 0, SERVER_UPTIME), &server->uptime_ms) || server->uptime_ms < 0) {
        server->uptime_ms = INT64_MAX;
    }
    (void)snprintf(server->started, sizeof server->started, "%s", pg_field(row, 0, SERVER_STARTED).p);
    (void)snprintf(server->publication, sizeof server->publication, "%s",
                   pg_field(row, 0, SERVER_PUBLICATION).p);
    if (!choose_tables(sql, tables, has_explicit_path(connection, row), &chosen, failure)) {
        return false;
    }
    if (chosen >= 0) {
        server->has_tables = pg_is_true(tables, chosen, TABLE_HAS_EPOCH);
        server->has_index = pg_is_true(tables, chosen, TABLE_HAS_INDEX);
        server->epoch_is_logged = pg_is_true(tables, chosen, TABLE_EPOCH_IS_LOGGED);
        server->owns_tables = pg_is_true(tables, chosen, TABLE_OWNED);
        /*
         * server->publication matters only if creating the tables would add one to that publication. That
         * cannot happen here. The records table already exists, and a new epoch table is unlogged, so it is
         * not published.
         */
        server->publication[0] = '\0';
    }
    if (!prefix_has_schema(sql)) {
        struct str schema =
            chosen >= 0 ? pg_field(tables, chosen, TABLE_SCHEMA) : pg_field(row, 0, SERVER_SCHEMA);
        (void)snprintf(sql->schema, sizeof sql->schema, "%.*s", STR_ARG(schema));
    }
    return true;
}

bool pg_server_is_primary(const struct pg_server *server, bool has_alternative, struct pg_failure *failure)
{
    if (server->read_only) {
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
    if (server->publication[0] != '\0') {
        pg_failure_set(
            failure, PG_PERMANENT,
            "tables not created: publication \"%s\" would include %s_records, which stops subscribers that "
            "lack the table; run the output of \"electctl store schema ROLE\" on each subscriber, then here",
            server->publication, sql->prefix);
        return false;
    }
    return true;
}
