/* The findings of `electctl doctor` about a PostgreSQL store. Each row of these queries is a grade and a text. */
#include "store/postgres/internal.h"
#include "store/postgres/options.h"

/* clang-format off */
static const char server_sql[] =
    "SELECT 'ok', 'PostgreSQL ' || split_part(current_setting('server_version'), ' ', 1) || ', writable primary'"
    " UNION ALL SELECT 'note', 'connected through a pooler: leader changes are detected by polling every 250 ms'"
    "  WHERE pg_backend_pid()::text <> $1"
    " UNION ALL SELECT 'note', 'replication is asynchronous: a failover must fence the old primary, and can lose a checkpoint'"
    "  WHERE current_setting('synchronous_standby_names') = '' AND EXISTS (SELECT FROM pg_stat_replication)"
    " UNION ALL SELECT 'wrong', 'no synchronous standby is connected, so commits wait; start one or change synchronous_standby_names'"
    "  WHERE current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') <> 'local'"
    "  AND NOT EXISTS (SELECT FROM pg_stat_replication)"
    " UNION ALL SELECT CASE WHEN n > 100000 THEN 'note' ELSE 'ok' END, 'the oldest snapshot is ' || n || ' transactions old'"
    "  || CASE WHEN n > 100000 THEN '; the table grows until it ends, see backend_xmin in pg_stat_activity' ELSE '' END"
    "  FROM (SELECT max(greatest(age(backend_xmin), age(backend_xid))) n FROM pg_stat_activity"
    "   WHERE datname IS NULL OR datname = current_database()) s"
    " UNION ALL SELECT 'wrong', format('role %I lacks %s on %s; have the owner run the output of \"electctl store schema ROLE\"',"
    "  current_user, string_agg(p, ', '), t) FROM unnest(ARRAY[to_regclass('$R'), to_regclass('$E')]) t,"
    "  unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) p WHERE NOT has_table_privilege(t, p) GROUP BY t"
    " UNION ALL SELECT 'wrong', 'table $E is logged, so a failover can cause split brain; run ALTER TABLE $E SET UNLOGGED'"
    "  FROM pg_class WHERE oid = to_regclass('$E') AND relpersistence <> 'u'"
    " UNION ALL SELECT CASE WHEN can THEN 'note' ELSE 'wrong' END, 'table $R does not exist' || CASE WHEN can"
    "  THEN ' yet; it is created on first use'"
    "  ELSE ' and this role cannot create it; have the owner run the output of \"electctl store schema ROLE\"' END"
    "  FROM parse_ident('$R') name, has_schema_privilege("
    "   CASE cardinality(name) WHEN 2 THEN name[1] ELSE current_schema() END, 'CREATE') can"
    "  WHERE to_regclass('$R') IS NULL";

static const char tables_sql[] =
    "SET LOCAL statement_timeout = 2000;"
    "SELECT 'ok', format('table $R has %s elections and takes %s', count(*), pg_size_pretty(pg_total_relation_size('$R')))"
    "  FROM $R WHERE key LIKE 'election/%'"
    " UNION ALL SELECT 'note', format('a crash, failover or restore was detected %s s ago; elections are held off for one term after it',"
    "  " PG_AGE_US("began") " / 1000000) FROM $E e WHERE " PG_EPOCH_IS_VALID " AND began > now() - interval '1 h'"
    " UNION ALL SELECT 'note', 'the database crashed, failed over or was restored; a hold-off begins when the next client connects'"
    "  WHERE NOT EXISTS (SELECT FROM $E e WHERE " PG_EPOCH_IS_VALID ")";
/* clang-format on */

struct examination {
    struct pg_connection connection;
    struct pg_sql sql;
    size_t sent;
    postgres_finding *report;
    void *user;
};

static void on_ready(struct pg_connection *connection, PGresult *const *results, size_t n)
{
    static const char *const queries[] = {server_sql, tables_sql};
    struct examination *x = CONTAINER_OF(connection, struct examination, connection);
    for (int row = 0; n > 0 && row < libpq.ntuples(results[0]); row++) {
        struct str grade = pg_field(results[0], row, 0);
        x->report(x->user,
                  str_eq(grade, STR("ok"))     ? POSTGRES_OK
                  : str_eq(grade, STR("note")) ? POSTGRES_NOTE
                                               : POSTGRES_WRONG,
                  pg_field(results[0], row, 1).p);
    }
    if (x->sent == ARRAY_LENGTH(queries)) {
        loop_stop(connection->loop);
        return;
    }
    char pid[16];
    (void)snprintf(pid, sizeof pid, "%d", libpq.backendPID(connection->conn));
    buf_clear(&x->sql.text);
    pg_sql_add(&x->sql, connection->conn, queries[x->sent++], str_of(pid));
    pg_send(connection, x->sql.text.p);
}

static void on_failure(struct pg_connection *connection, const struct pg_failure *failure)
{
    struct examination *x = CONTAINER_OF(connection, struct examination, connection);
    if (strcmp(failure->sqlstate, "42P01") != 0) { /* the first query reports missing tables */
        x->report(x->user, POSTGRES_WRONG, failure->text);
    }
    loop_stop(connection->loop);
}

enum err postgres_examine(const struct postgres_options *options, postgres_finding *report, void *user,
                          struct error *error)
{
    struct examination x = {
        .connection = {.on_ready = on_ready, .on_failure = on_failure}, .report = report, .user = user};
    enum err err = libpq_prepare(options->url, error);
    err = err != EA_OK ? err : pg_sql_init(&x.sql, options->prefix, error);
    err = err != EA_OK ? err : loop_new(&x.connection.loop, &(struct loop_options){0}, error);
    if (err == EA_OK) {
        pg_connect(&x.connection, options->url);
        loop_run(x.connection.loop);
        pg_close(&x.connection);
        loop_free(x.connection.loop);
        buf_fini(&x.sql.text);
    }
    return err;
}
