/*
 * The PostgreSQL store: the record engine (store/record/DESIGN.md) on two tables. Everything here runs on lane 0.
 *
 *   postgres.c    the store's operations and the engine's back end
 *   session.c     which message is sent next, epochs, the change feed
 *   reconnect.c   the choice of a server, backoff and time limits
 *   batch.c       queued reads and writes as one transaction
 *   peers.c       messages, heartbeats and the memo
 */
#pragma once

#include "base/mem.h"
#include "store/postgres/codec.h"
#include "store/postgres/connection.h"
#include "store/postgres/inspect.h"
#include "store/postgres/sql.h"
#include "store/record/backend.h"

#define PG_BATCH_MAX 100

/* Transaction IDs repeat after lost commits, so a version includes its epoch. */
#define PG_VERSION "r.version::text || '@' || r.epoch"

/* The columns of every statement that reads records, after PG_TAG. */
#define PG_ROW "r.key, r.value, " PG_VERSION ", " PG_AGE_US("r.written")
enum { PG_TAG, PG_KEY, PG_VALUE, PG_ROW_VERSION, PG_AGE };

/* In the order of execution. Only the first two wait for locks, and in key order, so batches cannot deadlock. */
enum pg_write { PG_INSERT, PG_PUT, PG_UPDATE, PG_DELETE, PG_NO_WRITE };

struct postgres;

struct pg_op {
    struct list link;
    enum pg_write write;
    struct buf key;
    struct buf value;
    char version[CAS_VERSION_BYTES]; /* the expected version, then the written one */
    bool notify;
    struct cas_record record; /* that `value` encodes, if it is an election */
    size_t read_bytes; /* 0: no read; key.n: the key; less: the keys with this prefix, after the write */
    void (*done)(struct postgres *pg, struct pg_op *op); /* NULL: nobody waits */
    void *user;

    bool sent;
    enum cas_outcome outcome;
    const char *reason;
    const PGresult *rows; /* valid during `done` */
    int first_row;
    int n_rows;
};

enum pg_message {
    PG_CONNECT,
    PG_INSPECT,
    PG_CREATE_TABLES,
    PG_PROBE,
    PG_UPGRADE,
    PG_NEW_EPOCH,
    PG_POLL,
    PG_BATCH
};

struct postgres {
    struct cas_store cas;
    struct pg_target target;
    int64_t holdoff_ms;
    struct buf scope;          /* the only key that is polled; empty: all */
    struct buf scope_messages; /* the key prefix of that election's messages */
    char process[20];          /* random, decimal */
    unsigned published;

    struct pg_connection connection;
    struct pg_sql sql;
    enum pg_message message; /* in flight, or sent last */
    struct mono sent_at;
    struct loop_task next;
    struct loop_timer timer; /* the next poll or connection attempt */
    struct pg_server server;
    bool upgrade_tried;
    bool polled;   /* on this connection, and the epoch has not changed since */
    bool verified; /* a write and a poll have succeeded on this connection */
    bool poll_due;
    char *snapshot; /* of the last poll; NULL: the next one loads everything */
    struct mono sweep_at;

    struct pg_failure failure; /* why the store is down; empty text: it is not */
    struct pg_failure round;   /* the failures of the hosts tried since the last pause; empty text: none */
    struct pg_failure host_failure; /* the most specific failure among the current host's addresses */
    size_t host;
    size_t hosts_tried;
    bool ever_up;
    struct mono failed_at;
    struct mono slow_at; /* when a time limit was last needed, or last lowered */
    int64_t backoff_ms;

    struct list urgent;
    struct list queue;
    size_t n_queued;
    struct pg_op *batch[PG_BATCH_MAX];
    size_t n_batch;

    _Atomic bool pooled; /* LISTEN would deliver nothing */
    _Atomic uint64_t epoch_changes;
};

static inline struct postgres *postgres_of(struct store *store)
{
    return CONTAINER_OF(store, struct postgres, cas.store);
}

/* The URL leads to more than the address in use. */
static inline bool pg_has_alternative(const struct postgres *pg)
{
    return pg->target.n_hosts > 1 || pg->connection.n_addresses > 1;
}

static inline void pg_add(struct postgres *pg, const char *template, struct str value)
{
    pg_sql_add(&pg->sql, pg->connection.conn, template, value);
}

static inline void pg_execute(struct postgres *pg, const char *template, struct str value)
{
    pg_sql_execute(&pg->sql, pg->connection.conn, template, value);
}

/* 0 if the age is negative or NULL. */
static inline int64_t pg_age_us(const PGresult *rows, int row, int column)
{
    int64_t us;
    return str_to_i64(pg_field(rows, row, column), &us) && us > 0 ? us : 0;
}

/* postgres.c. Release `out` with cas_record_fini(). */
void pg_row_read(const struct postgres *pg, const PGresult *rows, int row, struct cas_record *out);

/* session.c */
void pg_session_open(struct postgres *pg);
void pg_session_close(struct postgres *pg);
void pg_session_wake(struct postgres *pg);
/* Publishes pg->failure as the store's status. */
void pg_session_report(struct postgres *pg);

/* reconnect.c */
void pg_reconnect_init(struct postgres *pg);
void pg_reconnect(struct postgres *pg);
/* Chooses the next attempt after the connection has failed. */
void pg_reconnect_after(struct postgres *pg, const struct pg_failure *failure);
void pg_reconnect_succeeded(struct postgres *pg);
/* Adapts the time limits to the response that has just arrived. */
void pg_limits_observe(struct postgres *pg);

/* batch.c */
/* Queues an operation, which the caller fills in before the turn ends. It is freed after `done`. */
struct pg_op *pg_op_queue(struct postgres *pg, enum pg_write write, bool urgent);
void pg_op_cancel(struct postgres *pg, struct pg_op *op);
/* Takes the next operations from the queues and appends their statements. */
void pg_batch_build(struct postgres *pg);
void pg_batch_complete(struct postgres *pg, PGresult *const *results, size_t n);
/* Ends the writes in flight with an unknown outcome, and queues the reads again. */
void pg_batch_abort(struct postgres *pg, const char *reason);
/* Ends the queued operations without sending them. If `reason` is NULL, reads succeed and find nothing. */
void pg_queue_end(struct postgres *pg, const char *reason);
/* Appends a write that must be committed and replicated, but does not depend on the epoch. */
void pg_probe_build(struct postgres *pg);

/* peers.c: hooks of struct store_ops */
void pg_publish(struct store *store, unsigned worker, struct str kind, struct str election, struct str text);
void pg_heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *heartbeat);
void pg_standby_state(struct store *store, struct standby_state_request *standby_state);
/* peers.c: hooks of struct cas_backend */
void pg_share_candidate(struct cas_store *cas, const struct cas_candidate *candidate);
void pg_load_candidates(struct cas_store *cas, struct str kind, struct str election);
/* peers.c: queues the read of the store ID, which the first writer creates. */
void pg_identify(struct postgres *pg);
