#include "store/postgres/sql.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/map.h"
#include "store/postgres/options.h"

#define PREFIX_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-:."

const char pg_sql_schema[] =
    "CREATE TABLE IF NOT EXISTS $R (\n"
    "  key text COLLATE \"C\" PRIMARY KEY, value text NOT NULL,\n"
    "  version xid8 NOT NULL, epoch uuid NOT NULL, written timestamptz NOT NULL\n"
    ") WITH (fillfactor = 50);\n"
    "CREATE UNLOGGED TABLE IF NOT EXISTS $E (\n"
    "  one bool PRIMARY KEY CHECK (one), id uuid NOT NULL, xact xid8 NOT NULL, began timestamptz\n"
    ");\n"
    "INSERT INTO $E SELECT true, gen_random_uuid(), pg_current_xact_id(), NULL\n"
    "  WHERE NOT EXISTS (SELECT FROM $R) ON CONFLICT DO NOTHING;\n";

/*
 * The index on `version` lets a poll visit only the rows written since the previous poll, however many dead
 * rows the table has.
 */
const char pg_sql_upgrade[] = "CREATE INDEX IF NOT EXISTS \"$P_version\" ON $R (version);\n"
                              "ALTER TABLE $R RESET (vacuum_truncate);\n";

/* clang-format off */
/*
 * The setup script is one block, because psql continues after an error. It applies the rule of
 * PG_CONFLICTING_TABLES. The variable `target` is the schema of the key prefix, or NULL.
 */
static const char script_begin[] =
    "  path text := current_setting('search_path');\n"
    "  used name[];\n"
    "  grants text;\n"
    "BEGIN\n"
    "PERFORM pg_advisory_xact_lock(hashtext(" PG_DDL_LOCK "));\n"
    "used := ARRAY(SELECT nspname FROM " PG_RECORDS_TABLES ");\n";

static const char script_default_target[] =
    "target := (SELECT s FROM unnest(current_schemas(false)) WITH ORDINALITY p(s, place)\n"
    "  WHERE s = ANY (used) ORDER BY place LIMIT 1);\n"
    "IF target IS NULL AND '" PG_OWN_SCHEMA "' = ANY (used) AND " PG_PATH_IS_PUBLIC " THEN\n"
    "  target := '" PG_OWN_SCHEMA "';\n"
    "ELSIF target IS NULL THEN\n"
    "  target := " PG_DEFAULT_SCHEMA ";\n"
    "  IF target IS DISTINCT FROM current_schema() AND has_table_privilege('pg_default_acl', 'SELECT') THEN\n"
    "    grants := (" PG_DEFAULT_GRANTS ");\n"
    "  END IF;\n"
    "END IF;\n";

/* CREATE SCHEMA IF NOT EXISTS would need a privilege on the database even if the schema exists. */
static const char script_enter_target[] =
    "IF target <> ALL (used) AND '" PG_OWN_SCHEMA "' = ANY (used) THEN\n"
    "  RAISE 'the tables exist in schema " PG_OWN_SCHEMA "; add the key prefix " PG_OWN_SCHEMA ".$P after the role';\n"
    "ELSIF target <> ALL (used) AND target = '" PG_OWN_SCHEMA "' AND used <> '{}' THEN\n"
    "  RAISE 'the tables exist in another schema; move them (docs/stores/postgresql.md#moving-the-tables)';\n"
    "ELSIF target = '" PG_OWN_SCHEMA "' AND to_regnamespace('" PG_OWN_SCHEMA "') IS NULL THEN\n"
    "  CREATE SCHEMA " PG_OWN_SCHEMA ";\n"
    "END IF;\n"
    "PERFORM set_config('search_path', quote_ident(target), true);\n";

/* A migration can run the script in a transaction that continues with its own tables. */
static const char script_end[] =
    "EXECUTE coalesce(grants, '');\n"
    "PERFORM set_config('search_path', path, true);\n"
    "END";

/*
 * Restoring a dump can add tables to "public". The invalid cast fails the message, as in ddl.c, and the store then
 * chooses its tables again. The argument is the key prefix without its schema.
 */
#define WATCH_NAME " AND (to_regclass('public.\"%s_records\"') || ' is in public')::int IS NULL"
#define WATCH_CATALOG \
    " AND (SELECT (relname || ' is in public')::int FROM pg_class c" \
    " WHERE relname = '%s_records' AND relnamespace = to_regnamespace('public') AND " PG_IS_RECORDS_TABLE ") IS NULL"
/* clang-format on */

enum err pg_sql_init(struct pg_sql *sql, const char *prefix, struct error *error)
{
    size_t n = str_of(prefix).n;
    if (n == 0 || n > PG_PREFIX_BYTES_MAX || strspn(prefix, PREFIX_CHARACTERS) != n || prefix[0] == '.' ||
        prefix[n - 1] == '.' || strchr(prefix, '.') != strrchr(prefix, '.')) {
        return error_set_str(error, EA_CONFIG,
                             "key prefix for PostgreSQL must be PREFIX or SCHEMA.PREFIX, at most 50 "
                             "characters of A-Z a-z 0-9 _ - :, got",
                             str_of(prefix));
    }
    *sql = (struct pg_sql){.text = BUF_EMPTY};
    memcpy(sql->prefix, prefix, n);
    memcpy(sql->schema, prefix, strchr(prefix, '.') != NULL ? strcspn(prefix, ".") : 0);
    return EA_OK;
}

const char *pg_sql_base(const struct pg_sql *sql)
{
    const char *dot = strchr(sql->prefix, '.');
    return dot != NULL ? dot + 1 : sql->prefix;
}

static void add_identifier(struct buf *out, const char *name)
{
    buf_add_str(out, STR("\""));
    for (const char *at = name; *at != '\0'; at++) {
        buf_add_str(out, *at == '"' ? STR("\"\"") : str_from(at, 1));
    }
    buf_add_str(out, STR("\""));
}

static void add_table(struct buf *out, const struct pg_sql *sql, bool records)
{
    if (sql->schema[0] != '\0') {
        add_identifier(out, sql->schema);
        buf_add_str(out, STR("."));
    }
    buf_format(out, "\"%s_%s\"", pg_sql_base(sql), records ? "records" : "epoch");
}

static void add_literal(struct pg_sql *sql, PGconn *conn, struct str value)
{
    char *literal = libpq.escapeLiteral(conn, value.p, value.n);
    /*
     * If escaping failed for lack of memory, append an unbound "$1", which makes the server reject the
     * message.
     */
    buf_add_str(&sql->text, str_of(literal != NULL ? literal : "$1"));
    libpq.freemem(literal);
}

static void add_watch(struct pg_sql *sql)
{
    if (sql->watch == PG_WATCH_NAME) {
        buf_format(&sql->text, WATCH_NAME, pg_sql_base(sql));
    } else if (sql->watch == PG_WATCH_CATALOG) {
        buf_format(&sql->text, WATCH_CATALOG, pg_sql_base(sql));
    }
}

/*
 * Appends `template` with the placeholders of pg_sql_add() replaced. If `value` is NULL, $1 and $I become the
 * parameters of a prepared statement instead of literals.
 */
static void expand(struct pg_sql *sql, PGconn *conn, const char *template, const struct str *value)
{
    for (const char *mark; (mark = strchr(template, '$')) != NULL; template = mark + 2) {
        buf_add(&sql->text, template, (size_t)(mark - template));
        if (mark[1] == 'R' || mark[1] == 'E') {
            add_table(&sql->text, sql, mark[1] == 'R');
        } else if (mark[1] == 'r' || mark[1] == 'e') {
            struct buf name = BUF_EMPTY;
            add_table(&name, sql, mark[1] == 'r');
            add_literal(sql, conn, buf_str(&name));
            buf_fini(&name);
        } else if (mark[1] == 'P') {
            buf_add_str(&sql->text, str_of(pg_sql_base(sql)));
        } else if (mark[1] == 'C' || mark[1] == 'c') {
            char channel[sizeof sql->schema + sizeof sql->prefix + sizeof "._changes"];
            (void)snprintf(channel, sizeof channel, "%s.%s_changes", sql->schema, pg_sql_base(sql));
            if (mark[1] == 'C') {
                add_identifier(&sql->text, channel);
            } else {
                add_literal(sql, conn, str_of(channel));
            }
        } else if (mark[1] == 'W') {
            add_watch(sql);
        } else if (mark[1] == 'S') {
            add_literal(sql, conn, str_of(sql->schema));
        } else if (value == NULL) {
            buf_add_str(&sql->text, mark[1] == 'I' ? STR("$2") : STR("$1"));
        } else {
            add_literal(sql, conn, mark[1] == 'I' ? str_of(sql->epoch) : *value);
        }
    }
    buf_add_str(&sql->text, str_of(template));
    *buf_reserve(&sql->text, 1) = '\0';
}

void pg_sql_add(struct pg_sql *sql, PGconn *conn, const char *template, struct str value)
{
    expand(sql, conn, template, &value);
}

void pg_sql_begin_session(struct pg_sql *sql, bool can_prepare)
{
    sql->can_prepare = can_prepare;
    sql->n_prepared = 0;
}

void pg_sql_execute(struct pg_sql *sql, PGconn *conn, const char *template, struct str value)
{
    if (!sql->can_prepare) {
        pg_sql_add(sql, conn, template, value);
        return;
    }
    /*
     * A pooler can hand the session to another process. The name depends on the text and the tables, so that
     * it cannot mean different SQL there.
     */
    uint64_t tables = str_hash(str_of(sql->prefix), str_hash(str_of(sql->schema), sql->watch));
    uint64_t name = str_hash(str_of(template), tables);
    size_t i = 0;
    while (i < sql->n_prepared && sql->prepared[i] != template) {
        i++;
    }
    /*
     * This connection has not prepared the template yet. It is safe to add the template to sql->prepared
     * before PREPARE has succeeded, because any error starts the session again, which clears that list.
     */
    if (i == sql->n_prepared) {
        assert(i < PG_PREPARED_MAX);
        sql->prepared[sql->n_prepared++] = template;
        buf_format(&sql->text, "PREPARE election_%" PRIx64 "(text, uuid) AS ", name);
        expand(sql, conn, template, NULL);
    }
    buf_format(&sql->text, "EXECUTE election_%" PRIx64, name);
    bool has_epoch = sql->epoch[0] != '\0' && strstr(template, "$I") != NULL;
    pg_sql_add(sql, conn, has_epoch ? "($1, $I);" : "($1, NULL);", value);
}

/* Appends the body of the setup script's block to sql->text. */
static void add_script(struct pg_sql *sql, const char *role)
{
    bool has_schema = pg_sql_prefix_has_schema(sql);
    /* A key prefix contains no quotes. */
    buf_format(&sql->text, "DECLARE\n  target name%s%s%s;\n", has_schema ? " := '" : "", sql->schema,
               has_schema ? "'" : "");
    pg_sql_add(sql, NULL, script_begin, STR(""));
    pg_sql_add(sql, NULL, has_schema ? "" : script_default_target, STR(""));
    pg_sql_add(sql, NULL, script_enter_target, STR(""));
    pg_sql_add(sql, NULL, pg_sql_schema, STR(""));
    pg_sql_add(sql, NULL, pg_sql_upgrade, STR(""));
    pg_sql_add(sql, NULL, "GRANT SELECT, INSERT, UPDATE, DELETE ON $R, $E TO ", STR(""));
    add_identifier(&sql->text, role);
    if (has_schema) {
        buf_format(&sql->text, ";\nGRANT USAGE ON SCHEMA \"%s\" TO ", sql->schema);
    } else {
        buf_add_str(&sql->text, STR(";\nIF target = '" PG_OWN_SCHEMA "' THEN\n"
                                    "  GRANT USAGE ON SCHEMA " PG_OWN_SCHEMA " TO "));
    }
    add_identifier(&sql->text, role);
    buf_add_str(&sql->text, has_schema ? STR(";\n") : STR(";\nEND IF;\n"));
    pg_sql_add(sql, NULL, script_end, STR(""));
}

enum err postgres_schema(const char *prefix, const char *role, struct buf *out, struct error *error)
{
    struct pg_sql sql = {.text = BUF_EMPTY};
    if (pg_sql_init(&sql, prefix, error) != EA_OK) {
        return EA_CONFIG;
    }
    add_script(&sql, role);
    /* The role's name must not contain the quote that ends the block. */
    char quote[24] = "$$";
    for (unsigned i = 0; strstr(role, quote) != NULL; i++) {
        (void)snprintf(quote, sizeof quote, "$q%u$", i);
    }
    buf_format(out, "DO %s%s%s;\n", quote, sql.text.p, quote);
    buf_fini(&sql.text);
    return EA_OK;
}
