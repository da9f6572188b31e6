/*
 * A connection to one Redis server. It performs the handshake, matches replies to calls, detects timeouts and
 * reconnects indefinitely. Loop thread only.
 *
 *     WAITING ──backoff──► CONNECTING ──stream──► GREETING ──facts──► PREPARING ──scripts──► READY
 *        ▲                     │                     │                    │                    │
 *        └─────────────────────┴──── CLOSING ◄───────┴────────────────────┴────────────────────┘
 *
 * A connection to a Sentinel skips PREPARING, and only polls for the primary's address.
 *
 * A call is written once and never repeated. If the connection ends, its outcome is unknown.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/sm.h"
#include "net/connect.h"
#include "net/loop.h"
#include "net/tls/identity.h"
#include "store/redis/conn/errors.h"
#include "store/redis/conn/lineage.h"
#include "store/redis/conn/resp.h"
#include "store/redis/conn/script.h"
#include "store/redis/conn/url.h"
#include "store/redis/quorum/quorum.h"

struct redis_conn;
struct redis_resolver;

/* The caller's memory, from conn_sent() until the last reply or `lost`, exactly one of which is the last call.
 */
struct redis_call {
    struct redis_call *next;
    unsigned replies; /* still to come */
    /* One reply; call->replies says how many follow. EA_PROTOCOL: it does not fit, and the connection ends. */
    enum err (*reply)(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value);
    void (*lost)(struct redis_conn *conn, struct redis_call *call);
};

struct redis_conn_options {
    struct loop *loop;
    const struct redis_address *address;
    const struct redis_url *url;   /* user, password, database */
    struct identity *tls;          /* NULL: plain */
    struct str server_name;        /* TLS; empty: the host */
    int64_t timeout_ms;            /* redis.operation_timeout */
    bool cluster;                  /* what the server must be */
    bool old;                      /* treat it as one before 7.0 */
    struct str shard_position_key; /* where `shards` is kept, if any */
    struct str shards;             /* "2 of 3"; another one there is refused */
    bool read_only;                /* and nothing is written there */
    struct str channel;            /* listens there, and does nothing else; empty: carries commands */
    int64_t
        probe_interval_ms; /* asks who is there, tells `admit`, ends, and comes again after so long; 0: stays */
    /* A message on the channel, valid during the call. */
    void (*message)(struct redis_conn *conn, struct str text);
    /* The server has said who it is, at the greeting and with each look: an error says why it can't be used all the same. NULL:
     * it can. */
    enum err (*admit)(struct redis_conn *conn, struct error *error);
    /* Shared by all connections to this address, so that all of them leave a former primary. May be NULL. */
    struct redis_lineage *lineage;
    uv_mutex_t *lineage_lock;
    /* Sentinel URLs: supplies the address to connect to, instead of `address`. */
    struct redis_resolver *resolver;
    /* Set if the peer is a Sentinel. Receives each address that it reports, and frees it. */
    void (*on_primary)(struct redis_conn *conn, struct redis_address *primary);
    /* READY. Commands may be sent. */
    void (*up)(struct redis_conn *conn);
    /* conn->hello has another replication_id, and nothing else is new. NULL: not wanted. */
    void (*replication_changed)(struct redis_conn *conn);
    /* It ended, or could not be had; `reason` is printable. All calls were handed back. */
    void (*down)(struct redis_conn *conn, const char *reason);
    void *user;
};

struct redis_conn {
    struct redis_conn_options options;
    struct sm sm;
    struct stream *stream;
    struct connect *connect;
    struct loop_timer timer; /* backoff, then the greeting's end, then silence */
    struct mono timer_at;
    struct mono last_received; /* the last byte, or when the first of the unanswered calls was sent */
    int64_t backoff_ms;
    struct resp_reader reader;
    struct buf output;              /* of this turn */
    QUEUE(struct redis_call) calls; /* sent and awaiting a reply, oldest first */
    struct redis_call handshake;
    struct redis_call loading;
    struct redis_call ping;
    struct redis_call recheck;
    struct mono rechecked;    /* or greeted */
    struct mono info_sent_at; /* who it is, the last time: not the turn's time, but the very moment */
    bool loading_sent;
    bool ping_sent;
    bool recheck_sent;
    bool closed;
    bool permanent; /* retrying cannot fix the failure that `down` reports */
    char reason[sizeof((struct error *)0)->text];

    /* With a resolver. */
    struct redis_address *primary; /* of the current or last attempt; NULL if none was known */
    struct loop_timer follow_timer;
    unsigned primary_version;

    /* Of the server, valid from PREPARING on. */
    enum redis_edition edition;
    struct quorum_hello hello;
    struct lineage_server server;
    bool replicated; /* it has or had replicas */

    /* The last connection that carried commands, to be killed by the next. */
    uint64_t current_client_id; /* of this one */
    uint64_t client_id;
    char client_run_id[QUORUM_ID_BYTES];
};

/* Begins to connect in the next turn. */
void conn_init(struct redis_conn *conn, const struct redis_conn_options *options);

/* Ends; calls are handed back, `down` is called if it was READY. conn_is_closed() some turns later. */
void conn_close(struct redis_conn *conn);
bool conn_is_closed(const struct redis_conn *conn);
void conn_fini(struct redis_conn *conn);

bool conn_is_ready(const struct redis_conn *conn);

/* It has never been READY, and has not failed yet. */
bool conn_is_first_attempt(const struct redis_conn *conn);

/* Prefixes an error with the peer's role and address, unless the node's name already identifies the peer. */
void conn_name_peer(const struct redis_conn *conn, struct error *error);

/* While READY: commands are appended to conn->output, each followed by this. */
void conn_sent(struct redis_conn *conn, struct redis_call *call);

/* Hands what was appended to the stream, once a turn. */
void conn_flush(struct redis_conn *conn);

/* Bytes that the server has not taken yet. */
size_t conn_backlog(const struct redis_conn *conn);

/* NOSCRIPT was answered: loads them all again. While READY. */
void conn_load_scripts(struct redis_conn *conn);

/*
 * Something says that the server is no longer what it said at the greeting: master or replica, and of which data. It is
 * asked, and if so the connection is made anew. That is also done by itself now and then.
 */
void conn_recheck(struct redis_conn *conn);

/*
 * What is appended next depends on what the server is: if that was not asked just now, it is asked ahead of it. Where it
 * has changed the connection ends with that answer, and no later one is taken for an answer of the server that was known.
 */
void conn_recheck_first(struct redis_conn *conn);

/* The server knows PEXPIRETIME and does not let us use it, as where it was upgraded and kept the rights of 6.2: the next
 * connection speaks to it as to one before 7.0. While READY. */
void conn_use_edition_6(struct redis_conn *conn);

/* The connection must end: for a reply that does not fit. Counted. */
void conn_abort(struct redis_conn *conn, const char *reason);
