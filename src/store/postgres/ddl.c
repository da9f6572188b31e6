/* Creates or upgrades the tables, while other processes may be doing the same. */
#include "base/log.h"
#include "core/message_texts.h"
#include "store/postgres/internal.h"

/* clang-format off */
/* Serializes DDL, because concurrent CREATE ... IF NOT EXISTS statements can fail. */
static const char lock_sql[] = "SELECT pg_advisory_xact_lock(hashtext(" PG_DDL_LOCK "));";

/*
 * Repeats the inspection's check under the lock. The invalid cast aborts the transaction without procedural code,
 * which the role may not be allowed to run.
 */
#define LOST_RACE_STATE "22P02"
static const char no_conflict_sql[] =
    "SELECT ('another process has created the tables in schema ' || nspname)::int FROM " PG_CONFLICTING_TABLES
    " AND to_regclass($r) IS NULL;";
/* The schema belongs to the role that has won the race. Another role may use its tables, but may not create any. */
static const char no_winner_sql[] =
    "SELECT ('another process has created the table ' || relname)::int FROM pg_class WHERE relname = '$P_records'"
    " AND relnamespace = to_regnamespace('" PG_OWN_SCHEMA "') AND NOT has_schema_privilege(relnamespace, 'CREATE');";

/* The second column is the key prefix of another store in this database, preferably one in the same schema. */
static const char is_new_sql[] =
    "SELECT to_regclass($r) IS NULL, (" PG_STORE_PREFIXES " ORDER BY nspname <> $S, r.oid LIMIT 1);";
/* clang-format on */

void pg_ddl_add(struct postgres *pg, enum pg_message message, struct str grants)
{
    pg_add(pg, lock_sql, STR(""));
    if (message == PG_CREATE_TABLES) {
        pg_add(pg, no_conflict_sql, STR(""));
        pg_add(pg, pg->server.lacks_schema ? no_winner_sql : "", STR(""));
        pg_add(pg, pg->server.lacks_schema ? "CREATE SCHEMA IF NOT EXISTS " PG_OWN_SCHEMA ";" : "", STR(""));
        pg_add(pg, is_new_sql, STR(""));
        pg_add(pg, pg_sql_schema, STR(""));
        buf_add_str(&pg->sql.text, grants);
        /*
         * pg_sql_schema inserts an epoch row that declares the store new, so that no hold-off is needed. That
         * is wrong if this process has seen an epoch before, because then the tables existed and were lost.
         * Delete the row in that case. The next poll finds it missing and starts a hold-off.
         */
        pg_add(pg, pg->sql.epoch[0] != '\0' ? "DELETE FROM $E;" : "", STR(""));
    }
    pg_add(pg, pg_sql_upgrade, STR(""));
}

void pg_ddl_report_creation(const struct postgres *pg, PGresult *const *results, size_t n)
{
    if (!pg_is_true(results[n - 1], 0, 0)) {
        return;
    }
    struct str existing = pg_field(results[n - 1], 0, 1);
    if (!pg_sql_prefix_has_schema(&pg->sql) && strcmp(pg->sql.schema, "public") == 0) {
        log_warning("postgres",
                    "tables created in schema public, where migration tools can reject or drop them; "
                    "move them to schema " PG_OWN_SCHEMA " (docs/stores/postgresql.md#moving-the-tables)",
                    LOG_TEXT("prefix", pg->sql.prefix));
    } else if (existing.n > 0) {
        log_warning("postgres",
                    "tables created beside another store; check the key prefix and the schema, because "
                    "candidates in different stores cause " SPLIT_BRAIN_TEXT,
                    LOG_TEXT("prefix", pg->sql.prefix), LOG_TEXT("schema", pg->sql.schema),
                    LOG_STR("existing", existing));
    }
}

bool pg_ddl_lost_race(const struct pg_failure *failure)
{
    return strcmp(failure->sqlstate, LOST_RACE_STATE) == 0;
}
