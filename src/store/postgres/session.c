/*
 * The sequence of messages on the connection:
 *
 *   connect -> [create tables] -> poll -> [new epoch -> poll] -> first write -> batches and polls
 *
 * Every message ends by reading the epoch row. Any error closes the connection and starts the sequence again.
 */
#include "base/log.h"
#include "store/postgres/internal.h"

#define POLL_US        INT64_C(250000)
#define POLL_REST      10   /* times the duration of the last poll */
#define STABLE_MS      2000 /* a failure after this long without one is retried immediately */
#define BACKOFF_MIN_MS 50
#define BACKOFF_MAX_MS 1000

/* clang-format off */
/* Poolers lose session settings. The tables' statistics change too quickly for the planner, and every key has an index. */
static const char begin_sql[] =
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = 2000;"
    "SET LOCAL client_min_messages = warning; SET LOCAL enable_seqscan = off; SET LOCAL jit = off;";

static const char poll_sql[] =
    "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = 2000;"
    "SELECT 0, " PG_ROW " FROM $R r WHERE ";

static const char new_epoch_sql[] =
    "INSERT INTO $E AS e VALUES (true, gen_random_uuid(), pg_current_xact_id(), clock_timestamp())"
    " ON CONFLICT (one) DO UPDATE SET id = excluded.id, xact = excluded.xact, began = excluded.began"
    " WHERE NOT " PG_EPOCH_IS_VALID " OR e.id::text = $1;";

static const char epoch_sql[] =
    "SELECT id, " PG_AGE_US("began") ", pg_current_snapshot(), pg_backend_pid() FROM $E e WHERE " PG_EPOCH_IS_VALID;
/* clang-format on */
enum { EPOCH_ID, EPOCH_AGE, EPOCH_SNAPSHOT, EPOCH_PID };

static void report_status(struct postgres *pg)
{
    pg->cas.current = pg->failure.text[0] == '\0';
    struct store_status status = {.state = pg->cas.current ? STORE_UP : STORE_DOWN,
                                  .permanent = pg->failure.permanent};
    (void)snprintf(status.why, sizeof status.why, "%s", pg->failure.text);
    cas_set_status(&pg->cas, &status);
}

/* --- sending --- */

static void send_message(struct postgres *pg, enum pg_message message)
{
    pg->message = message;
    pg->sent_at = loop_now(pg->cas.loop);
    pg_add(pg, epoch_sql, STR(""));
    pg_send(&pg->connection, pg->sql.text.p);
    buf_clear(&pg->sql.text);
}

static void send_create_tables(struct postgres *pg)
{
    pg_add(pg, begin_sql, STR(""));
    pg_add(pg, "SELECT pg_advisory_xact_lock(hashtext('$C'));",
           STR("")); /* IF NOT EXISTS fails when run concurrently */
    pg_add(pg, pg_sql_schema, STR(""));
    if (pg->cas.synced) {
        pg_add(pg, "DELETE FROM $E;", STR("")); /* the tables were lost, so this is not a new store */
    }
    send_message(pg, PG_CREATE_TABLES);
}

/* Replaces the epoch row if it is missing, is invalid or has the ID `rejected`. */
static void send_new_epoch(struct postgres *pg, struct str rejected)
{
    pg_add(pg, begin_sql, STR(""));
    pg_add(pg, new_epoch_sql, rejected);
    send_message(pg, PG_NEW_EPOCH);
}

static void send_poll(struct postgres *pg)
{
    pg->poll_due = false;
    pg_add(pg, poll_sql, STR(""));
    if (pg->snapshot == NULL) {
        pg_add(pg, "key LIKE 'election/%'", STR(""));
    } else {
        pg_add(pg, "NOT pg_visible_in_snapshot(version, $1) AND epoch = $I AND key NOT LIKE 'alive/%'",
               str_of(pg->snapshot));
    }
    if (pg->scope.n > 0) {
        pg_add(pg, " AND (key = $1", buf_str(&pg->scope));
        pg_add(pg, " OR key BETWEEN $1 AND $1 || '~')", buf_str(&pg->scope_messages));
    }
    pg_add(pg, " ORDER BY written;", STR(""));
    send_message(pg, PG_POLL);
}

static void send_batch(struct postgres *pg)
{
    pg_add(pg, begin_sql, STR(""));
    if (!pg->verified) {
        /* The store is up only if a write commits: reads also work without privileges, disk space or a standby. */
        buf_format(&pg_op_queue(pg, PG_PUT, true)->key, "alive/%s", pg->process);
        pg_add(pg, pg->pooled ? "" : "LISTEN \"$C\";", STR(""));
    }
    pg_batch_build(pg);
    send_message(pg, PG_BATCH);
}

static void send_next(struct loop *loop, struct loop_task *task)
{
    struct postgres *pg = CONTAINER_OF(task, struct postgres, next);
    if (pg->cas.closing || pg->failure.text[0] != '\0') {
        pg_queue_fail(pg, pg->cas.closing ? CAS_CLOSING_TEXT : pg->failure.text);
    }
    bool has_batch = pg->n_queued > 0 || !pg->verified;
    if (pg->connection.conn != NULL && !pg->connection.busy) {
        if (pg->tables_missing) {
            send_create_tables(pg);
        } else if (!pg->polled || (pg->poll_due && !(has_batch && pg->message == PG_POLL))) {
            send_poll(pg);
        } else if (has_batch) {
            send_batch(pg);
        }
    }
    pg->cas.open--;
}

void pg_session_wake(struct postgres *pg)
{
    if (!pg->next.queued) {
        pg->cas.open++; /* a queued task cannot be withdrawn */
        loop_at_end(pg->cas.loop, LOOP_STAGE_STORE, &pg->next);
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
        cas_cache_see(&pg->cas, key.p, &id, &record);
        cas_record_fini(&record);
    } else if (str_starts(key, STR("message/")) && pg->cas.options.on_say != NULL) {
        struct buf text = BUF_EMPTY;
        pg->cas.options.on_say(pg->cas.options.user, pg_unescape(pg_field(rows, row, PG_VALUE), &text));
        buf_fini(&text);
    }
}

static void begin_epoch(struct postgres *pg, const PGresult *epoch)
{
    (void)snprintf(pg->sql.epoch, sizeof pg->sql.epoch, "%.*s", STR_ARG(pg_field(epoch, 0, EPOCH_ID)));
    if (pg->cas.synced) {
        pg->epoch_changes++;
        log_warning("postgres",
                    "database may have lost commits; no new leader is elected until the hold-off ends",
                    LOG_TEXT("epoch", pg->sql.epoch));
    }
    cas_cache_begin_epoch(&pg->cas,
                          (struct cas_epoch){
                              .follows_loss = pg_field(epoch, 0, EPOCH_AGE).n > 0,
                              .began = mono_add_us(loop_now(pg->cas.loop), -pg_age_us(epoch, 0, EPOCH_AGE)),
                              .holdoff_ms = pg->holdoff_ms,
                          });
}

static void take_poll(struct postgres *pg, const PGresult *rows, const PGresult *epoch)
{
    struct mono now = loop_now(pg->cas.loop);
    bool load = pg->snapshot == NULL;
    int64_t pid = 0;
    pg->pooled =
        !str_to_i64(pg_field(epoch, 0, EPOCH_PID), &pid) || pid != libpq.backendPID(pg->connection.conn);
    pg->polled = true;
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
    /* The cap keeps one stalled poll from silencing the feed. */
    int64_t rest_us = load ? 0 : POLL_REST * mono_sub(now, pg->sent_at);
    rest_us = rest_us < POLL_US ? POLL_US : rest_us > 4 * POLL_US ? 4 * POLL_US : rest_us;
    loop_timer_start(pg->cas.loop, &pg->timer, mono_add_us(now, rest_us));
}

/* --- responses --- */

static void take_batch(struct postgres *pg, PGresult *const *results, size_t n)
{
    pg_batch_complete(pg, results, n);
    if (!pg->verified) {
        PGconn *conn = pg->connection.conn;
        pg->verified = true;
        pg->failure = (struct pg_failure){.permanent = false};
        log_info("postgres", "connected to PostgreSQL", LOG_TEXT("host", libpq.host(conn)),
                 LOG_TEXT("port", libpq.port(conn)),
                 LOG_TEXT("feed", pg->pooled ? "polling" : "notifications"));
        report_status(pg);
    }
}

static void take_other_epoch(struct postgres *pg, const PGresult *rows, const PGresult *epoch)
{
    bool loaded = pg->message == PG_POLL && pg->snapshot == NULL;
    mem_free(pg->snapshot);
    pg->snapshot = NULL;
    pg->polled = false;
    pg_batch_abort(pg, "the database failed over or was restored during the request");
    if (libpq.ntuples(epoch) == 0) {
        send_new_epoch(pg, STR(""));
    } else if (pg->cas.synced && pg_field(epoch, 0, EPOCH_AGE).n == 0) {
        send_new_epoch(pg,
                       pg_field(epoch, 0, EPOCH_ID)); /* another process took lost tables for a new store */
    } else if (loaded) {
        begin_epoch(pg, epoch);
        take_poll(pg, rows, epoch);
    }
}

static void on_ready(struct pg_connection *connection, PGresult *const *results, size_t n)
{
    struct postgres *pg = CONTAINER_OF(connection, struct postgres, connection);
    pg_session_wake(pg);
    if (pg->message == PG_CREATE_TABLES) {
        pg->tables_missing = false;
    }
    if (n == 0 || (pg->message != PG_POLL && pg->message != PG_BATCH)) {
        return;
    }
    const PGresult *epoch = results[n - 1];
    if (libpq.ntuples(epoch) == 0 || !str_eq(pg_field(epoch, 0, EPOCH_ID), str_of(pg->sql.epoch))) {
        take_other_epoch(pg, results[0], epoch);
    } else if (pg->message == PG_POLL) {
        take_poll(pg, results[0], epoch);
    } else {
        take_batch(pg, results, n);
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

static void reconnect(struct postgres *pg)
{
    loop_timer_stop(pg->cas.loop, &pg->timer);
    pg->message = PG_CONNECT;
    pg_connect(&pg->connection, pg->url);
}

static void go_down(struct postgres *pg, const struct pg_failure *failure)
{
    struct loop *loop = pg->cas.loop;
    if (strcmp(pg->failure.text, failure->text) != 0) {
        log_warning("postgres", "PostgreSQL is unavailable; leases cannot be granted or renewed",
                    LOG_TEXT("why", failure->text));
    }
    pg->failure = *failure;
    report_status(pg);
    loop_timer_start(
        loop, &pg->timer,
        mono_add_ms(loop_now(loop), rng_range(loop_rng(loop), pg->backoff_ms / 2, pg->backoff_ms)));
    pg->backoff_ms = pg->backoff_ms < BACKOFF_MAX_MS / 2 ? 2 * pg->backoff_ms : BACKOFF_MAX_MS;
}

static void on_failure(struct pg_connection *connection, const struct pg_failure *failure)
{
    struct postgres *pg = CONTAINER_OF(connection, struct postgres, connection);
    struct mono now = loop_now(pg->cas.loop);
    bool isolated = pg->verified && !mono_before(now, mono_add_ms(pg->failed_at, STABLE_MS));
    pg->tables_missing = strcmp(failure->sqlstate, "42P01") == 0 && pg->message == PG_POLL;
    pg->failed_at = now;
    pg->polled = false;
    pg->verified = false;
    pg->backoff_ms = isolated ? BACKOFF_MIN_MS : pg->backoff_ms;
    pg_batch_abort(pg, failure->text);
    if (pg->tables_missing || (isolated && !connection->timed_out)) {
        log_debug("postgres", "reconnecting to PostgreSQL", LOG_TEXT("why", failure->text));
        reconnect(pg); /* requests stay queued meanwhile */
    } else {
        go_down(pg, failure);
    }
    pg_session_wake(pg);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct postgres *pg = CONTAINER_OF(timer, struct postgres, timer);
    if (pg->connection.conn == NULL) {
        reconnect(pg);
    } else {
        pg->poll_due = true;
        pg_session_wake(pg);
    }
}

void pg_session_open(struct postgres *pg)
{
    pg->connection = (struct pg_connection){
        .loop = pg->cas.loop, .on_ready = on_ready, .on_failure = on_failure, .on_notify = on_notify};
    pg->next.run = send_next;
    pg->timer.fire = on_timer;
    pg->backoff_ms = BACKOFF_MIN_MS;
    list_init(&pg->urgent);
    list_init(&pg->queue);
    /* From the loop, so that no callback runs before the store is open. */
    loop_timer_start(pg->cas.loop, &pg->timer, mono_add_ms(loop_now(pg->cas.loop), -1));
}

void pg_session_close(struct postgres *pg)
{
    loop_timer_stop(pg->cas.loop, &pg->timer);
    pg_close(&pg->connection);
    pg_batch_abort(pg, CAS_CLOSING_TEXT);
    pg_session_wake(pg); /* fails what remains queued after the engine has canceled its calls */
    mem_free(pg->snapshot);
}
