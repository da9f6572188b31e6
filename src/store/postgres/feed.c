/*
 * The change feed: the queries that poll the records table, and their schedule.
 *
 * A full poll fetches the rows that were written since the previous one. Even without rows, its response has
 * several hundred bytes, and hosted databases charge for traffic. An idle process therefore sends a quick poll,
 * which only returns whether a full poll would find a change.
 */
#include "store/postgres/internal.h"

#define POLL_US INT64_C(250000)
/* The pause between polls, as a multiple of the last poll's duration. */
#define POLL_PAUSE_FACTOR 10
/* The longest time between full polls. It limits the rows that a quick poll has to skip. */
#define FULL_POLL_MS 10000
/* After this many consecutive full polls with changes, a quick poll would only add a round trip. */
#define BUSY_POLLS 2

/* clang-format off */
#define POLLED "SELECT 0, " PG_ROW " FROM "
static const char load_sql[] = POLLED "$R r WHERE key LIKE 'election/%'";

/*
 * CHANGED selects the rows written since the snapshot $1 was taken. OFFSET 0 keeps the planner on the version
 * index instead of the primary key.
 */
#define FEED_ROWS "epoch = $I AND key NOT LIKE 'alive/%'"
#define WRITTEN_SINCE(snapshot) \
    "(SELECT * FROM $R WHERE version >= pg_snapshot_xmax(" snapshot ") UNION ALL SELECT * FROM $R" \
    " WHERE version = ANY (ARRAY(SELECT pg_snapshot_xip(" snapshot "))) OFFSET 0) r WHERE " FEED_ROWS
#define CHANGED   POLLED WRITTEN_SINCE("$1::pg_snapshot")
#define IN_ORDER  " ORDER BY written;"
static const char changed_sql[] = PG_USE_INDEXES CHANGED;
static const char all_changed_sql[] = CHANGED IN_ORDER;
static const char changed_without_index_sql[] = POLLED "$R r WHERE NOT pg_visible_in_snapshot(version, $1) AND " FEED_ROWS;

/*
 * A quick poll returns one row without columns if the feed, the epoch or the server has changed. Its $1 holds the
 * snapshot and the server's start time. A snapshot from the future means that the server has lost commits.
 */
#define SNAPSHOT "split_part($1, ' ', 1)::pg_snapshot"
#define QUICK    "SELECT WHERE " PG_SERVER_STARTED " <> split_part($1, ' ', 2)::int8" \
                 " OR pg_snapshot_xmax(pg_current_snapshot()) < pg_snapshot_xmax(" SNAPSHOT ")" \
                 " OR NOT EXISTS (SELECT FROM $E e WHERE id = $I AND " PG_EPOCH_IS_VALID ") OR EXISTS (SELECT FROM "
static const char quick_sql[] = QUICK WRITTEN_SINCE(SNAPSHOT) ");";
/* For one election, the primary key visits fewer rows than the version index. */
static const char quick_by_key_sql[] = QUICK "$R WHERE NOT pg_visible_in_snapshot(version, " SNAPSHOT ") AND " FEED_ROWS;
/* clang-format on */

static void add_scope(struct postgres *pg)
{
    if (pg->scope.n > 0) {
        pg_add(pg, " AND (key = $1", buf_str(&pg->scope));
        pg_add(pg, " OR key BETWEEN $1 AND $1 || '~')", buf_str(&pg->scope_messages));
    }
}

void pg_feed_add_poll(struct postgres *pg)
{
    /* The common case, which uses a prepared statement. */
    if (pg->snapshot != NULL && pg->server.has_index && pg->scope.n == 0) {
        pg_add(pg, PG_USE_INDEXES, STR(""));
        pg_execute(pg, all_changed_sql, str_of(pg->snapshot));
        return;
    }
    if (pg->snapshot == NULL) {
        pg_add(pg, load_sql, STR(""));
    } else {
        pg_add(pg, pg->server.has_index ? changed_sql : changed_without_index_sql, str_of(pg->snapshot));
    }
    add_scope(pg);
    pg_add(pg, IN_ORDER, STR(""));
}

void pg_feed_add_quick_poll(struct postgres *pg)
{
    struct buf position = BUF_EMPTY;
    buf_format(&position, "%s %s", pg->snapshot, pg->server.started);
    if (pg->server.has_index && pg->scope.n == 0) {
        pg_execute(pg, quick_sql, buf_str(&position));
    } else {
        pg_add(pg, quick_by_key_sql, buf_str(&position));
        add_scope(pg);
        pg_add(pg, ");", STR(""));
    }
    buf_fini(&position);
}

bool pg_feed_is_idle(const struct postgres *pg)
{
    return pg->polled && pg->busy_polls < BUSY_POLLS && pg->cas.slow_ms == 0 &&
           mono_before(loop_now(pg->cas.loop), pg->full_poll_at);
}

static void schedule_poll(struct postgres *pg, bool was_load)
{
    struct mono now = loop_now(pg->cas.loop);
    /*
     * The pause grows with this poll's duration, but is capped so that one stalled
     * poll does not delay later changes for long.
     */
    int64_t pause_us = was_load ? 0 : POLL_PAUSE_FACTOR * mono_sub(now, pg->sent_at);
    pause_us = pause_us < POLL_US ? POLL_US : pause_us > 4 * POLL_US ? 4 * POLL_US : pause_us;
    /*
     * While the database is slow, pause for at least twice the last round trip. Otherwise every second round
     * trip would be a poll, which delays renewals.
     */
    if (pg->cas.slow_ms > 0 && 2000 * pg->connection.took_ms > pause_us) {
        pause_us = 2000 * pg->connection.took_ms;
    }
    loop_timer_start(pg->cas.loop, &pg->timer, mono_add_us(now, pause_us));
}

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
    } else if (str_starts(key, STR(PG_STANDBY_STATE_PREFIX))) {
        pg->standby_state.is_current = false;
    } else if (pg->cas.options.read_only && str_eq(key, STR("store/id"))) {
        pg_load_store_id(pg); /* The first agent inserts the ID shortly after it has created the tables. */
    }
}

void pg_feed_handle_poll(struct postgres *pg, const PGresult *rows, struct str snapshot)
{
    bool load = pg->snapshot == NULL;
    mem_free(pg->snapshot);
    pg->snapshot = mem_text(snapshot);
    if (load) {
        cas_cache_load_begin(&pg->cas);
    }
    for (int row = 0; row < libpq.ntuples(rows); row++) {
        feed_row(pg, rows, row);
    }
    if (load) {
        cas_cache_load_end(&pg->cas);
    }
    pg->busy_polls = libpq.ntuples(rows) > 0 ? pg->busy_polls + 1 : 0;
    pg->full_poll_at = mono_add_ms(loop_now(pg->cas.loop), FULL_POLL_MS);
    schedule_poll(pg, load);
}

void pg_feed_handle_quick_poll(struct postgres *pg, const PGresult *rows)
{
    if (libpq.ntuples(rows) > 0) {
        pg->poll_due = true;
    } else {
        pg->busy_polls = 0;
        schedule_poll(pg, false);
    }
}
