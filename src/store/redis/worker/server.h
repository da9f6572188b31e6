/*
 * One worker's connection to one Redis server, with the queue of commands for it (server.c) and the check that it
 * accepts writes (write_probe.c). The topology creates and frees servers. Use them only on their worker's thread.
 */
#pragma once

#include "store/redis/worker/state.h"

struct redis_member;

/* A FIFO queue of quorum commands. A zeroed queue is empty. */
struct redis_queue {
    struct quorum_command *head;
    struct quorum_command *tail;
};

static inline void queue_put(struct redis_queue *queue, struct quorum_command *command)
{
    QUEUE_PUSH(queue, command, next);
}

/*
 * Empties the queue and returns its commands, linked by `next`. Completing a command can queue new ones, so
 * callers iterate over this detached list.
 */
static inline struct quorum_command *queue_take(struct redis_queue *queue)
{
    struct quorum_command *first = queue->head;
    queue->head = NULL;
    return first;
}

/* A second connection, which receives the server's notices. catalog/feed.c opens it, and it closes with the server. */
struct redis_feed {
    struct redis_conn conn;
    struct redis_server *server;
    struct mono subscribed_at;  /* 0 while the subscription is down */
    struct mono complete_until; /* every notice that was published before this time has arrived */
    struct mono ping_sent_at;
    bool ping_pending;
    bool ping_again; /* another PING was requested while one was pending */
};

struct redis_server {
    struct redis_worker *worker;
    unsigned node;     /* the index of its URL */
    unsigned position; /* its shard in sharding mode, and otherwise 0 */
    struct redis_address *address;
    struct redis_conn conn;
    struct redis_member *members; /* the group members that use this server */

    struct redis_queue queue; /* commands that are not encoded yet */
    struct mono queued;       /* when the first of them was queued */
    struct loop_task flush;
    struct loop_timer retry; /* flushes again while the server is not reading its input */
    struct slab calls;
    struct wire_partial partial; /* the replies received so far for a call that has several */
    char last_error[REDIS_MESSAGE_BYTES];

    const struct redis_error *rejection; /* the last rejection that was logged, or NULL */
    const char *rejected_command;
    struct loop_timer probe_timer;
    bool probing;
    bool rejects_writes; /* the last write probe failed */

    struct mono scanned;     /* when the catalog's last complete scan of this server began, or 0 */
    struct redis_feed *feed; /* NULL until the catalog needs it */

    /* The remaining fields are used only in cluster mode. */
    struct redis_server *next; /* the next server of the same cluster */
    bool owns_address;         /* the server was discovered and is not a seed, so its address must be freed */
    bool leaving;              /* it has left the cluster, and is freed once its connections have closed */
    struct mono named_at;      /* when a slot map or a redirect last named it */
};

/* Returns the options that all of the store's connections to a server share. The caller adds the callbacks. */
struct redis_conn_options redis_conn_options(const struct redis_worker *worker, unsigned node,
                                             const struct redis_address *address);

/* Creates a server and starts connecting to it. */
struct redis_server *server_new(struct redis_worker *worker, unsigned node, unsigned position,
                                struct redis_address *address);

/* Closing takes several loop iterations. Call server_free() only once server_is_closed() returns true. */
void server_close(struct redis_server *server);
bool server_is_closed(const struct redis_server *server);
void server_free(struct redis_server *server);

static inline const char *server_name(const struct redis_server *server)
{
    return redis_url_name(server->conn.options.url, server->address);
}

/* Queues a quorum command. It is sent at the end of the loop iteration. */
void server_queue(struct redis_server *server, struct quorum_command *command);

/*
 * Completes the member's queued commands with QUORUM_DROPPED, and those already sent with QUORUM_LOST. Returns true
 * if there were any.
 */
bool server_drop_commands(struct redis_server *server, struct redis_member *member);

/* Follows an ASK redirect by sending ASKING and then the command. The connection must be ready. */
void server_send_redirected(struct redis_server *server, struct quorum_command *command);

/*
 * Sends a command that is not part of the quorum protocol, as redis_command() does, at the end of the loop
 * iteration. If `server` is NULL or not connected, this returns false and never calls the callback.
 */
bool server_command(struct redis_server *server, struct resp_argv argv, redis_reply_fn *callback, void *user);

/* Like server_command(), but the caller encodes the command into the returned buffer, unless that is NULL. */
struct buf *server_begin_command(struct redis_server *server, redis_reply_fn *callback, void *user);

/* Registers a call with several replies, and returns the buffer for its commands. The connection must be ready. */
struct buf *server_call(struct redis_server *server, struct redis_call *call);

/* Start and stop the periodic write probe when the connection comes up and goes down. */
void write_probe_start(struct redis_server *server);
void write_probe_stop(struct redis_server *server);

/*
 * Record that the server rejected or accepted a command, and log the change. A rejection that is not transient
 * also triggers a probe. `command_name` must be a static string, because names are compared by address.
 */
void write_probe_note_rejected(struct redis_server *server, const char *command_name,
                               const struct redis_error *failure, const char *message);
void write_probe_note_accepted(struct redis_server *server, const char *command_name);

/* Like write_probe_note_rejected(), for the text of an error reply. */
void write_probe_note_error(struct redis_server *server, const char *command_name, struct str error);
