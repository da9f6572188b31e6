#include "store/postgres/sql.h"

#include "store/postgres/options.h"

#define PREFIX_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-:."

/* The primary key is the only index, so that renewals are HOT updates. */
const char pg_sql_schema[] =
    "CREATE TABLE IF NOT EXISTS $R (\n"
    "  key text COLLATE \"C\" PRIMARY KEY, value text NOT NULL,\n"
    "  version xid8 NOT NULL, epoch uuid NOT NULL, written timestamptz NOT NULL\n"
    ") WITH (fillfactor = 50, vacuum_truncate = off);\n"
    "CREATE UNLOGGED TABLE IF NOT EXISTS $E (\n"
    "  one bool PRIMARY KEY CHECK (one), id uuid NOT NULL, xact xid8 NOT NULL, began timestamptz\n"
    ");\n"
    "INSERT INTO $E SELECT true, gen_random_uuid(), pg_current_xact_id(), NULL\n"
    "  WHERE NOT EXISTS (SELECT FROM $R) ON CONFLICT DO NOTHING;\n";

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
    return EA_OK;
}

static void add_table(struct pg_sql *sql, const char *suffix)
{
    const char *dot = strchr(sql->prefix, '.');
    if (dot != NULL) {
        buf_format(&sql->text, "\"%.*s\".", (int)(dot - sql->prefix), sql->prefix);
    }
    buf_format(&sql->text, "\"%s_%s\"", dot != NULL ? dot + 1 : sql->prefix, suffix);
}

static void add_literal(struct pg_sql *sql, PGconn *conn, struct str value)
{
    char *literal = libpq.escapeLiteral(conn, value.p, value.n);
    /* Out of memory: an unbound parameter makes the server reject the message. */
    buf_add_str(&sql->text, str_of(literal != NULL ? literal : "$1"));
    libpq.freemem(literal);
}

void pg_sql_add(struct pg_sql *sql, PGconn *conn, const char *template, struct str value)
{
    for (const char *mark; (mark = strchr(template, '$')) != NULL; template = mark + 2) {
        buf_add(&sql->text, template, (size_t)(mark - template));
        if (mark[1] == 'R' || mark[1] == 'E') {
            add_table(sql, mark[1] == 'R' ? "records" : "epoch");
        } else if (mark[1] == 'C') {
            buf_format(&sql->text, "%s_changes", sql->prefix);
        } else {
            add_literal(sql, conn, mark[1] == 'I' ? str_of(sql->epoch) : value);
        }
    }
    buf_add_str(&sql->text, str_of(template));
    *buf_reserve(&sql->text, 1) = '\0';
}

enum err postgres_schema(const char *prefix, const char *role, struct buf *out, struct error *error)
{
    struct pg_sql sql = {.text = BUF_EMPTY};
    if (pg_sql_init(&sql, prefix, error) != EA_OK) {
        return EA_CONFIG;
    }
    struct buf quoted = BUF_EMPTY;
    for (const char *at = role; *at != '\0'; at++) {
        buf_add_str(&quoted, *at == '"' ? STR("\"\"") : str_from(at, 1));
    }
    pg_sql_add(&sql, NULL, pg_sql_schema, STR(""));
    pg_sql_add(&sql, NULL, "GRANT SELECT, INSERT, UPDATE, DELETE ON $R, $E", STR(""));
    buf_format(out, "%s TO \"%.*s\";\n", sql.text.p, STR_ARG(quoted));
    if (strchr(prefix, '.') != NULL) {
        buf_format(out, "GRANT USAGE ON SCHEMA \"%.*s\" TO \"%.*s\";\n", (int)strcspn(prefix, "."), prefix,
                   STR_ARG(quoted));
    }
    buf_fini(&quoted);
    buf_fini(&sql.text);
    return EA_OK;
}
