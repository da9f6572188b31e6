/*
 * The sequence of messages on the connection. Steps in brackets run only when needed.
 *
 *  connect -> inspect -> [create tables] -> probe -> [upgrade] -> poll -> [new epoch -> poll]
 *          -> batches and polls
 *
 * The probe is a test write. It comes before the first poll, so that the store never loads records from a
 * server that cannot commit, such as a former primary.
 *
 * Every poll and batch ends by reading the epoch row, which shows whether the database has lost commits. Any
 * error starts the sequence again, after an SQL error on the same session (see connection.h).
 */
#include <inttypes.h>

#include "base/log.h"
#include "base/map.h"
#include "store/postgres/internal.h"

#define YIELD_MAX_MS 30000
/*
 * How long a session that has worked is retried after an SQL error. Afterward a new login comes first, because
 * a load balancer may lead it to a new primary.
 */
#define RETRY_SESSION_MS 5000
#define POLL_US          INT64_C(250000)
/* The pause between polls, as a multiple of the last poll's duration. */
#define POLL_PAUSE_FACTOR 10

/* clang-format off */
/*
 * Each transaction applies its own settings, because poolers lose session settings.
 *
 * The tables change too fast for the planner's statistics, which leads to bad plans. Sequential scans are
 * therefore disabled, and each prepared statement keeps one generic plan.
 */
#define SETTINGS PG_OWN_ROLE "SET LOCAL client_min_messages = warning; SET LOCAL jit = off;" \
                 "SET LOCAL plan_cache_mode = force_generic_plan;"
#define USE_INDEXES "SET LOCAL enable_seqscan = off;"

static const char begin_sql[] =
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;" SETTINGS USE_INDEXES "SET LOCAL statement_timeout = $1;";

static const char poll_sql[] =
    "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;" SETTINGS "SET LOCAL lock_timeout = $1;";

#define POLLED "SELECT 0, " PG_ROW " FROM "
static const char load_sql[] = POLLED "$R r WHERE key LIKE 'election/%'";

/*
 * CHANGED selects the rows written since the snapshot $1 was taken. OFFSET 0 keeps the planner on the version
 * index instead of the primary key.
 */
#define FEED_ROWS "epoch = $I AND key NOT LIKE 'alive/%'"
#define CHANGED   POLLED "(SELECT * FROM $R WHERE version >= pg_snapshot_xmax($1::pg_snapshot) UNION ALL SELECT * FROM $R" \
                  " WHERE version = ANY (ARRAY(SELECT pg_snapshot_xip($1::pg_snapshot))) OFFSET 0) r WHERE " FEED_ROWS
#define IN_ORDER  " ORDER BY written;"
static const char changed_sql[] = USE_INDEXES CHANGED;
static const char all_changed_sql[] = CHANGED IN_ORDER;
static const char changed_without_index_sql[] = POLLED "$R r WHERE NOT pg_visible_in_snapshot(version, $1) AND " FEED_ROWS;

/*
 * Serializes DDL, because concurrent CREATE ... IF NOT EXISTS statements can fail. Earlier releases take one of the
 * last two locks, which they name after their key prefix ($1).
 */
#define LOCK(name) "pg_advisory_xact_lock(hashtext(" name "))"
static const char lock_sql[] = "SELECT " LOCK("'election-agent DDL'") ", " LOCK("'$P_changes'") ", " LOCK("$1 || '_changes'") ";";

/*
 * Repeats the inspection's check under the lock. The invalid cast aborts the transaction without procedural code,
 * which the role may not be allowed to run.
 */
#define LOST_RACE_STATE "22P02"
static const char no_rival_sql[] =
    "SELECT ('another process has created the tables in schema ' || nspname)::int FROM " PG_RIVAL_TABLES
    " AND to_regclass($r) IS NULL;";
static const char is_new_sql[] = "SELECT to_regclass($r) IS NULL;";

static const char new_epoch_sql[] =
    "INSERT INTO $E AS e VALUES (true, gen_random_uuid(), pg_current_xact_id(), clock_timestamp())"
    " ON CONFLICT (one) DO UPDATE SET id = excluded.id, xact = excluded.xact, began = excluded.began"
    " WHERE NOT " PG_EPOCH_IS_VALID " OR e.id::text = $1;";

/*
 * SERVER differs for every copy of the tables, even if the epoch row was copied too. The start time is read with
 * each message, because a connection to a pooler can outlive the server.
 */
#define SERVER "concat(id, current_database(), " PG_SERVER_STARTED ")"
static const char epoch_sql[] =
    "SELECT id, " PG_AGE_US("began") ", pg_current_snapshot(), " PG_SERVER_STARTED ", " SERVER
    " FROM $E e WHERE " PG_EPOCH_IS_VALID ";";
/* clang-format on */
enum { EPOCH_ID, EPOCH_AGE, EPOCH_SNAPSHOT, EPOCH_SERVER_STARTED, EPOCH_SERVER };

/*
 * True if the store is connected but its tables do not exist. This happens only to a read-only store, because
 * a writable one creates them.
 */
static bool is_up_without_tables(const struct postgres *pg)
{
    return pg->verified && !pg->server.has_tables;
}

void pg_session_report(struct postgres *pg)
{
    pg->cas.is_feed_live = pg->failure.text[0] == '\0';
    struct store_status status = {.state = pg->cas.is_feed_live ? STORE_UP : STORE_DOWN,
                                  .permanent = pg->failure.cause == PG_PERMANENT && !pg->was_ever_up};
    if (is_up_without_tables(pg)) {
        (void)snprintf(
            status.reason, sizeof status.reason,
            "nothing is stored under key prefix \"%s\": table %s_records does not exist in this database",
            pg->sql.prefix, pg->sql.prefix);
    } else {
        (void)snprintf(status.reason, sizeof status.reason, "%s", pg->failure.text);
    }
    cas_set_status(&pg->cas, &status);
}

/* --- sending --- */

/*
 * Appends the statements that begin a transaction. The server's timeout is set 1 s below the client's, so
 * that the server's more specific error arrives first.
 */
static void begin(struct postgres *pg, const char *template)
{
    char limit[24];
    (void)snprintf(limit, sizeof limit, "%" PRId64, pg->connection.response_ms - 1000);
    pg_add(pg, template, str_of(limit));
}

static void send_message(struct postgres *pg, enum pg_message message)
{
    pg->message = message;
    pg->sent_at = loop_now(pg->cas.loop);
    if (message == PG_POLL || message == PG_BATCH) {
        pg_execute(pg, epoch_sql, STR(""));
    }
    pg_search_schedule(pg);
    pg_send(&pg->connection, pg->sql.text.p);
    buf_clear(&pg->sql.text);
}

static void send_inspect(struct postgres *pg)
{
    buf_clear(&pg->sql.text); /* a kept session can resume while a failed pg_send() is still returning */
    /* The failed message may have prepared only some of its statements. */
    pg_add(pg, pg->connection.resumed && !pg->pooled ? "DEALLOCATE ALL;" : "", STR(""));
    pg_inspect_build(&pg->sql, &pg->connection, pg->denied_catalogs);
    send_message(pg, PG_INSPECT);
}

static void send_ddl(struct postgres *pg, enum pg_message message)
{
    begin(pg, begin_sql);
    pg_add(pg, lock_sql, str_of(pg->sql.prefix));
    if (message == PG_CREATE_TABLES) {
        pg_add(pg, no_rival_sql, STR(""));
        pg_add(pg, pg->server.lacks_schema ? "CREATE SCHEMA IF NOT EXISTS " PG_OWN_SCHEMA ";" : "", STR(""));
        pg_add(pg, is_new_sql, STR(""));
        pg_add(pg, pg_sql_schema, STR(""));
        /*
         * pg_sql_schema inserts an epoch row that declares the store new, so that no hold-off is needed. That
         * is wrong if this process has seen an epoch before, because then the tables existed and were lost.
         * Delete the row in that case. The next poll finds it missing and starts a hold-off.
         */
        pg_add(pg, pg->sql.epoch[0] != '\0' ? "DELETE FROM $E;" : "", STR(""));
    }
    pg_add(pg, pg_sql_upgrade, STR(""));
    send_message(pg, message);
}

/*
 * Sends a test write, which must commit before the store is reported as up. A read would prove too little: it
 * succeeds even without write privileges, free disk space or a synchronous standby.
 */
static void send_probe(struct postgres *pg)
{
    begin(pg, begin_sql);
    if (!pg->pooled) {
        pg_add(pg, pg->server.uses_plain_channel ? "LISTEN $C; LISTEN \"$P_changes\";" : "LISTEN $C;",
               STR(""));
    }
    pg_probe_build(pg);
    send_message(pg, PG_PROBE);
}

/*
 * Starts a new epoch (a period without lost commits) by writing the epoch row. The write takes effect only if
 * the current row is missing, is invalid, or has the ID in `rejected`. A valid row that another process has
 * just written is therefore kept.
 */
static void send_new_epoch(struct postgres *pg, struct str rejected)
{
    begin(pg, begin_sql);
    pg_add(pg, new_epoch_sql, rejected);
    send_message(pg, PG_NEW_EPOCH);
}

static void add_poll_query(struct postgres *pg)
{
    /* The common case, which uses a prepared statement. */
    if (pg->snapshot != NULL && pg->server.has_index && pg->scope.n == 0) {
        pg_add(pg, USE_INDEXES, STR(""));
        pg_execute(pg, all_changed_sql, str_of(pg->snapshot));
        return;
    }
    if (pg->snapshot == NULL) {
        pg_add(pg, load_sql, STR(""));
    } else {
        pg_add(pg, pg->server.has_index ? changed_sql : changed_without_index_sql, str_of(pg->snapshot));
    }
    if (pg->scope.n > 0) {
        pg_add(pg, " AND (key = $1", buf_str(&pg->scope));
        pg_add(pg, " OR key BETWEEN $1 AND $1 || '~')", buf_str(&pg->scope_messages));
    }
    pg_add(pg, IN_ORDER, STR(""));
}

static void send_poll(struct postgres *pg)
{
    pg->poll_due = false;
    begin(pg, poll_sql);
    add_poll_query(pg);
    send_message(pg, PG_POLL);
}

static void send_batch(struct postgres *pg)
{
    begin(pg, begin_sql);
    pg_batch_build(pg);
    send_message(pg, PG_BATCH);
}

static void send_next(struct loop *loop, struct loop_task *task)
{
    struct postgres *pg = CONTAINER_OF(task, struct postgres, send_task);
    if (pg->cas.closing || pg->failure.text[0] != '\0') {
        pg_queue_complete_unsent(pg, pg->cas.closing ? CAS_CLOSING_TEXT : pg->failure.text);
    } else if (is_up_without_tables(pg)) {
        pg_queue_complete_unsent(pg, NULL);
    }
    bool has_batch = pg->n_queued > 0;
    if (pg->connection.conn != NULL && !pg->connection.busy && !is_up_without_tables(pg)) {
        if (!pg->polled || (pg->poll_due && !(has_batch && pg->message == PG_POLL))) {
            send_poll(pg);
        } else if (has_batch) {
            send_batch(pg);
        }
    }
    pg->cas.n_in_progress--;
}

void pg_session_wake(struct postgres *pg)
{
    if (!pg->send_task.queued) {
        /* A queued task cannot be canceled, so count it as work that closing the store must wait for. */
        pg->cas.n_in_progress++;
        loop_at_end(pg->cas.loop, LOOP_STAGE_STORE, &pg->send_task);
    }
}

/* --- the change feed --- */

static void feed_row(struct postgres *pg, const PGresult *rows, int row)
{
    struct str key = pg_field(rows, row, PG_KEY);
    struct election_id id;
    if (pg_key_read(key, &id)) {
        struct cas_record record;
        pg_row_read(pg, rows, row, &record);
        cas_cache_update(&pg->cas, key.p, &id, &record);
        cas_record_fini(&record);
    } else if (str_starts(key, STR("message/")) && pg->cas.options.on_message != NULL) {
        struct buf text = BUF_EMPTY;
        pg->cas.options.on_message(pg->cas.options.user, pg_unescape(pg_field(rows, row, PG_VALUE), &text));
        buf_fini(&text);
    }
}

static struct mono epoch_began(const struct postgres *pg, const PGresult *epoch)
{
    return mono_add_us(loop_now(pg->cas.loop), -pg_age_us(epoch, 0, EPOCH_AGE));
}

static void mark_available(struct postgres *pg)
{
    if (!pg->verified) {
        const struct pg_host *host = pg->connection.host;
        pg->verified = true;
        pg_close_kept(&pg->connection);
        pg_timeline_record(pg);
        /* Without a new epoch, a quick failover would cause no other warning. */
        if (pg->was_ever_up && pg->server.epoch_is_logged &&
            strcmp(pg->last_started, pg->server.started) != 0) {
            log_warning("postgres", "PostgreSQL has restarted or failed over", LOG_TEXT("host", host->label));
        }
        memcpy(pg->last_started, pg->server.started, sizeof pg->last_started);
        pg_reconnect_succeeded(pg);
        log_info("postgres", "connected to PostgreSQL", LOG_TEXT("host", host->name),
                 LOG_TEXT("port", host->port), LOG_TEXT("schema", pg->sql.schema),
                 LOG_TEXT("feed", pg->pooled ? "polling" : "notifications"));
        pg_load_store_id(pg);
        pg_session_report(pg);
    }
}

static void begin_epoch(struct postgres *pg, const PGresult *epoch)
{
    bool first = pg->sql.epoch[0] == '\0';
    (void)snprintf(pg->sql.epoch, sizeof pg->sql.epoch, "%.*s", STR_ARG(pg_field(epoch, 0, EPOCH_ID)));
    if (!first) {
        pg->epoch_changes++;
        log_warning("postgres",
                    "database may have lost commits; no new leader is elected until the hold-off ends",
                    LOG_TEXT("epoch", pg->sql.epoch));
    }
    cas_cache_begin_epoch(&pg->cas, (struct cas_epoch){
                                        .follows_loss = pg_field(epoch, 0, EPOCH_AGE).n > 0,
                                        .began = epoch_began(pg, epoch),
                                        .holdoff_ms = pg->holdoff_ms,
                                    });
}

static void handle_poll(struct postgres *pg, const PGresult *rows, const PGresult *epoch)
{
    struct mono now = loop_now(pg->cas.loop);
    bool load = pg->snapshot == NULL;
    pg->polled = true;
    pg->server_id = str_hash(pg_field(epoch, 0, EPOCH_SERVER), 0);
    mem_free(pg->snapshot);
    pg->snapshot = mem_text(pg_field(epoch, 0, EPOCH_SNAPSHOT));
    if (load) {
        cas_cache_load_begin(&pg->cas);
    }
    for (int row = 0; row < libpq.ntuples(rows); row++) {
        feed_row(pg, rows, row);
    }
    if (load) {
        cas_cache_load_end(&pg->cas);
    }
    /*
     * Schedule the next poll. The pause grows with this poll's duration, but is capped so that one stalled
     * poll does not delay later changes for long.
     */
    int64_t pause_us = load ? 0 : POLL_PAUSE_FACTOR * mono_sub(now, pg->sent_at);
    pause_us = pause_us < POLL_US ? POLL_US : pause_us > 4 * POLL_US ? 4 * POLL_US : pause_us;
    /*
     * While the database is slow, pause for at least twice the last round trip. Otherwise every second round
     * trip would be a poll, which delays renewals.
     */
    if (pg->cas.slow_ms > 0 && 2000 * pg->connection.took_ms > pause_us) {
        pause_us = 2000 * pg->connection.took_ms;
    }
    loop_timer_start(pg->cas.loop, &pg->timer, mono_add_us(now, pause_us));
    mark_available(pg);
}

/* --- responses --- */

static void handle_inspection(struct postgres *pg, PGresult *const *results, size_t n)
{
    struct pg_server *server = &pg->server;
    struct pg_failure failure;
    bool read_only = pg->cas.options.read_only;
    /*
     * Connection slots can be scarce just after a database restart, and leaders must reconnect before their
     * leases expire. During such a shortage, a process frees its slot if it serves only one election
     * (libelection) and holds no lease.
     */
    bool may_yield_slot = pg->scope.n > 0 && pg->was_ever_up && !cas_holds_lease(&pg->cas);
    if (!pg_inspect_read(&pg->sql, &pg->connection, results, n, server, &failure) ||
        !pg_server_is_primary(server, pg_has_alternative(pg), &failure) ||
        !pg_timeline_admits(pg, &pg->connection, server, &failure) ||
        (!server->has_tables && !read_only && !pg_server_can_create(server, &pg->sql, &failure))) {
        pg_fail(&pg->connection, &failure);
        return;
    }
    if (server->epoch_is_logged) {
        /*
         * The server may have crashed or been replaced without a new epoch. It then reuses transaction IDs
         * that the last snapshot counts as finished, so a poll would miss their rows (R9).
         */
        mem_free(pg->snapshot);
        pg->snapshot = NULL;
    }
    server->pooled = server->pooled || pg->session_is_shared;
    pg->pooled = server->pooled;
    pg_sql_begin_session(&pg->sql, !server->pooled);
    if (may_yield_slot && server->few_slots_free && !server->pooled && server->uptime_ms < pg->cas.term_ms &&
        server->uptime_ms < YIELD_MAX_MS) {
        pg_failure_set(&failure, PG_NO_SLOT,
                       "few connection slots are free after a restart; leaders reconnect first");
        pg_fail(&pg->connection, &failure);
    } else if (read_only && !server->has_tables) {
        cas_cache_load_begin(&pg->cas);
        cas_cache_load_end(&pg->cas);
        mark_available(pg);
    } else if (!server->has_tables) {
        send_ddl(pg, PG_CREATE_TABLES);
    } else if (!read_only) {
        send_probe(pg);
    }
}

/*
 * Returns true if the database's epoch row must be replaced, because it hides a loss of data. Call this
 * function for a row whose ID differs from the epoch that this process knows.
 */
static bool is_stale_epoch(const struct postgres *pg, const PGresult *epoch)
{
    /*
     * A row without an age declares the store new. This process has seen an earlier epoch, so in fact the
     * tables were lost and another process recreated them. A row that is older than the known epoch means
     * that the database was restored from a file copy.
     */
    return pg->sql.epoch[0] != '\0' &&
           (pg_field(epoch, 0, EPOCH_AGE).n == 0 || mono_before(epoch_began(pg, epoch), pg->cas.epoch.began));
}

static void handle_other_epoch(struct postgres *pg, const PGresult *rows, const PGresult *epoch)
{
    bool loaded = pg->message == PG_POLL && pg->snapshot == NULL;
    mem_free(pg->snapshot);
    pg->snapshot = NULL;
    pg->polled = false;
    pg_batch_abort(pg, "the database failed over or was restored during the request");
    if (libpq.ntuples(epoch) == 0) {
        send_new_epoch(pg, STR(""));
    } else if (is_stale_epoch(pg, epoch)) {
        send_new_epoch(pg, pg_field(epoch, 0, EPOCH_ID));
    } else if (loaded) {
        begin_epoch(pg, epoch);
        handle_poll(pg, rows, epoch);
    }
}

static void handle_rows(struct postgres *pg, PGresult *const *results, size_t n)
{
    const PGresult *epoch = results[n - 1];
    if (libpq.ntuples(epoch) > 0 &&
        !str_eq(pg_field(epoch, 0, EPOCH_SERVER_STARTED), str_of(pg->server.started))) {
        /* A pooler has kept the connection open. The new server may be a standby, so start over. */
        struct pg_failure failure;
        pg_failure_set(&failure, PG_TRANSIENT, "the server behind the pooler was restarted or replaced");
        pg_fail(&pg->connection, &failure);
    } else if (libpq.ntuples(epoch) == 0 || !str_eq(pg_field(epoch, 0, EPOCH_ID), str_of(pg->sql.epoch))) {
        handle_other_epoch(pg, results[0], epoch);
    } else if (pg->message == PG_POLL) {
        handle_poll(pg, results[0], epoch);
    } else {
        pg_batch_complete(pg, results, n);
    }
}

static void on_ready(struct pg_connection *connection, PGresult *const *results, size_t n)
{
    struct postgres *pg = CONTAINER_OF(connection, struct postgres, connection);
    struct pg_server *server = &pg->server;
    pg_session_wake(pg);
    pg_record_response_time(pg);
    switch (pg->message) {
    case PG_CONNECT:
        send_inspect(pg);
        break;
    case PG_INSPECT:
        handle_inspection(pg, results, n);
        break;
    case PG_CREATE_TABLES:
        if (pg_is_true(results[n - 1], 0, 0) && !pg_sql_prefix_has_schema(&pg->sql) &&
            strcmp(pg->sql.schema, "public") == 0) {
            log_warning("postgres",
                        "tables created in schema public, where migration tools can reject or drop them; "
                        "move them to schema " PG_OWN_SCHEMA,
                        LOG_TEXT("prefix", pg->sql.prefix));
        }
        /* Inspect the new tables, so that this process recognizes them if they are moved. */
        pg_inspect_build(&pg->sql, &pg->connection, pg->denied_catalogs);
        send_message(pg, PG_INSPECT);
        break;
    case PG_PROBE:
        /*
         * Tables from an earlier release lack the version index. Building the index blocks renewals, so each
         * process makes only one attempt. A store that serves a single election makes none.
         */
        if (!server->has_index && server->owns_tables && pg->scope.n == 0 && !pg->upgrade_tried) {
            pg->upgrade_tried = true;
            send_ddl(pg, PG_UPGRADE);
        }
        break;
    case PG_UPGRADE:
        server->has_index = true;
        break;
    case PG_POLL:
    case PG_BATCH:
        if (n > 0) {
            handle_rows(pg, results, n);
        }
        break;
    default:
        break;
    }
}

static void on_notify(struct pg_connection *connection, const char *key)
{
    struct postgres *pg = CONTAINER_OF(connection, struct postgres, connection);
    if (pg->scope.n == 0 || str_eq(buf_str(&pg->scope), str_of(key)) ||
        str_starts(str_of(key), buf_str(&pg->scope_messages))) {
        pg->poll_due = true;
        pg_session_wake(pg);
    }
}

/* --- connecting --- */

static void on_failure(struct pg_connection *connection, const struct pg_failure *failure)
{
    struct postgres *pg = CONTAINER_OF(connection, struct postgres, connection);
    struct pg_failure with_host;
    pg_failure_set(&with_host, failure->cause, "PostgreSQL at %s: %s", connection->host->label,
                   failure->text);
    if (pg->verified) {
        pg_timeline_record(pg);
        connection->kept.preferred_until = mono_add_ms(loop_now(pg->cas.loop), RETRY_SESSION_MS);
    }
    pg->polled = false;
    pg_batch_abort(pg, with_host.text);
    pg_session_wake(pg);
    if (pg->message == PG_UPGRADE) {
        log_warning("postgres", "cannot add the index of the records table; polls read the whole table",
                    LOG_TEXT("why", with_host.text));
        pg_reconnect(pg);
    } else if ((pg->message == PG_INSPECT && pg_inspect_omit(&pg->denied_catalogs, failure)) ||
               (pg->message == PG_CREATE_TABLES && strcmp(failure->sqlstate, LOST_RACE_STATE) == 0)) {
        pg_reconnect(pg);
    } else if (failure->cause == PG_SHARED && !pg->session_is_shared) {
        log_info("postgres", "a pooler shares the session; statements are no longer prepared",
                 LOG_TEXT("why", with_host.text));
        pg->session_is_shared = true;
        pg_reconnect(pg);
    } else {
        pg_reconnect_after(pg, &with_host);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct postgres *pg = CONTAINER_OF(timer, struct postgres, timer);
    if (pg->connection.conn == NULL) {
        pg_reconnect(pg);
    } else {
        pg->poll_due = true;
        pg_session_wake(pg);
    }
}

void pg_session_open(struct postgres *pg)
{
    pg->connection = (struct pg_connection){.loop = pg->cas.loop,
                                            .target = &pg->target,
                                            .keeps_session = true,
                                            .on_ready = on_ready,
                                            .on_failure = on_failure,
                                            .on_notify = on_notify};
    pg->send_task.run = send_next;
    pg->timer.fire = on_timer;
    pg_reconnect_init(pg);
    list_init(&pg->urgent);
    list_init(&pg->queue);
    /* The first attempt starts from a timer, so that no callback runs before the store is open. */
    loop_timer_start(pg->cas.loop, &pg->timer, mono_add_ms(loop_now(pg->cas.loop), -1));
}

void pg_session_close(struct postgres *pg)
{
    loop_timer_stop(pg->cas.loop, &pg->timer);
    pg_close(&pg->connection);
    pg_search_fini(pg);
    pg_batch_abort(pg, CAS_CLOSING_TEXT);
    /*
     * Schedule send_next(), which fails the operations that are still queued. It runs inside cas_close(),
     * after the reads and writes of elections have been canceled.
     */
    pg_session_wake(pg);
    mem_free(pg->snapshot);
}
