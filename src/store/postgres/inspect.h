/*
 * The first query on each connection. It determines whether the server is a usable primary, and which schema
 * holds the tables. It writes nothing. The functions run on the connection's thread and fill in the caller's
 * structs.
 */
#pragma once

#include "core/message_texts.h"
#include "store/postgres/connection.h"
#include "store/postgres/sql.h"

/*
 * Selects the records tables that forbid creating one in the selected schema. Tables in PG_OWN_SCHEMA exclude
 * all others with the same prefix, so that a rolling change to or from that schema cannot split an election.
 */
#define PG_CONFLICTING_TABLES                                                           \
    "pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = '$P_records'" \
    " AND relpersistence <> 't' AND nspname <> $S AND '" PG_OWN_SCHEMA "' IN (nspname, $S)"

/* Selects the key prefix, with the schema, of every store in the database. */
#define PG_STORE_PREFIXES                                                                                \
    "SELECT nspname || '.' || left(r.relname, -8) FROM pg_class r JOIN pg_namespace n ON n.oid = "       \
    "r.relnamespace"                                                                                     \
    " JOIN pg_class e ON e.relnamespace = n.oid AND e.relname = (left(r.relname, -8) || '_epoch')::name" \
    " WHERE right(r.relname, 8) = '_records'"

/* Reports pg_server.hides_own_set. */
#define PG_HIDDEN_SET_TEXT                                                                                 \
    "tables exist in two schemas: using those in public, so a candidate that uses those in " PG_OWN_SCHEMA \
    " causes " SPLIT_BRAIN_TEXT "; stop all candidates, and drop one set "                                 \
    "(docs/stores/postgresql.md#two-sets-of-tables)"

struct pg_server {
    char started[40]; /* the server's start time; used to recognize one server under several addresses */
    int64_t uptime_ms;
    uint64_t system_id; /* a hash of the system identifier, which a primary shares with its standbys */
    uint32_t timeline;  /* 0 on a standby, or if the server does not reveal it */
    bool standby;
    bool read_only;           /* the server is a standby, or has default_transaction_read_only set */
    bool has_read_only_login; /* the role or the URL sets default_transaction_read_only, not the server */
    bool lacks_standby;       /* commits wait for a synchronous standby, and none is connected */
    bool is_serializable;     /* the default isolation level is serializable */
    bool pooled;
    bool few_slots_free;
    bool has_tables;
    bool has_index;
    bool epoch_is_logged; /* a crash or failover starts no new epoch */
    bool owns_tables;
    bool has_second_set; /* the chosen tables are in PG_OWN_SCHEMA, and "public" has some too */
    bool hides_own_set;  /* the chosen tables are in "public", and PG_OWN_SCHEMA has some too */
    bool lacks_schema;   /* PG_OWN_SCHEMA is selected and does not exist yet */
    bool may_create_schema;
    /* a schema whose tables forbid creating new ones (see PG_CONFLICTING_TABLES), as an SQL identifier; or empty */
    char conflicting_schema[PG_SCHEMA_BYTES];
    /* if no schema has tables with this key prefix, that of another store in the database; or empty */
    char other_prefix[2 * PG_SCHEMA_BYTES];
    /*
     * Some logical replication publications automatically include new tables. If one would include this
     * store's tables, this is its name. Otherwise the string is empty.
     */
    char publication[PG_SCHEMA_BYTES];
};

/* `denied` is the set of system catalogs to leave out. It starts as 0, and pg_inspect_omit() extends it. */
void pg_inspect_build(struct pg_sql *sql, const struct pg_connection *connection, unsigned denied);

/*
 * If `failure` says that the role cannot read a catalog that the inspection can do without, adds the catalog
 * to *denied and returns true. The caller then repeats the inspection.
 */
bool pg_inspect_omit(unsigned *denied, const struct pg_failure *failure);

/*
 * Parses the response to pg_inspect_build() into `server`, and sets sql->schema. Returns false and sets
 * `failure` if the server cannot be used.
 */
[[nodiscard]] bool pg_inspect_read(struct pg_sql *sql, const struct pg_connection *connection,
                                   PGresult *const *results, size_t n, struct pg_server *server,
                                   struct pg_failure *failure);
/* Returns the GRANT statements that follow the creation of the tables. The text belongs to `results`. */
struct str pg_inspect_grants(const struct pg_sql *sql, PGresult *const *results, size_t n);
/* Returns false and sets `failure` if other processes may use other tables, so that this one must not write. */
[[nodiscard]] bool pg_server_has_one_store(const struct pg_server *server, const struct pg_sql *sql,
                                           struct pg_failure *failure);
/*
 * Returns true if the server is usable as the primary. Otherwise sets `failure` and returns false. A
 * read-only server is always rejected. A read-only login is accepted if the caller `only_reads`.
 *
 * A server that seems to lack its synchronous standby is rejected only if `has_alternative` is true, meaning
 * that there is another server to try. If there is none, the server is accepted, and the first write shows
 * whether commits work.
 */
[[nodiscard]] bool pg_server_is_primary(const struct pg_server *server, bool has_alternative, bool only_reads,
                                        struct pg_failure *failure);
/* Returns false and sets `failure` if the tables cannot safely be created. */
[[nodiscard]] bool pg_server_can_create(const struct pg_server *server, const struct pg_sql *sql,
                                        struct pg_failure *failure);
