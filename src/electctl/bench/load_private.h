/*
 * Connection state shared by the load generator (load.c) and its protocols. The generator owns all of it and
 * runs on one thread.
 */
#pragma once

#include "electctl/bench/load.h"

#define FRAME_HEAD_BYTES 9
#define CONTROL_BYTES    64 /* payload bytes kept per frame; enough for PING and the start of DATA */
/*
 * How many bytes of a gRPC response are kept: the 5-byte message prefix, and 2 bytes for a boolean first
 * field such as `elected`.
 */
#define MESSAGE_BYTES 7

struct load_client {
    struct load_client *next; /* next in the idle list, or in the connection's queue */
    struct load_conn *conn;
    const struct load_request *request; /* the request in flight, or NULL */
    uint32_t stream;                    /* HTTP/2 stream ID; 0 until the request is written */
    uint8_t message[MESSAGE_BYTES];     /* start of the gRPC response, collected across frames */
    size_t message_n;
    bool is_ok;
    bool is_elected;
    int64_t due_ns;
};

struct load_conn {
    struct load_generator *load;
    int fd;
    struct ssl_st *ssl;        /* NULL without TLS */
    bool is_closing;           /* the server accepts no more requests on this connection */
    struct load_client *first; /* queue of clients with a request, oldest first */
    struct load_client **end;
    unsigned written; /* number of requests at the front of the queue that have been written */
    struct buf out;   /* output collected for the next flush */
    bool dirty;
    struct load_conn *next_dirty;
    size_t skip; /* bytes of the current body or frame still to discard */
    /* Used only for HTTP/1.1. */
    struct buf partial; /* the start of a response that could not be parsed yet */
    bool last;          /* the current response has "Connection: close" */
    /* Used only for HTTP/2. */
    bool has_settings;                              /* the server's first frame has arrived */
    uint32_t stream;                                /* stream ID of the last request */
    uint32_t unacked;                               /* DATA bytes received since the last WINDOW_UPDATE */
    uint8_t head[FRAME_HEAD_BYTES + CONTROL_BYTES]; /* start of the frame being read */
    size_t n;                                       /* bytes used in `head` */
};

/* Returns the client whose response is next in order, or NULL if no request has been written. */
static inline struct load_client *load_first(const struct load_conn *conn)
{
    return conn->written > 0 ? conn->first : NULL;
}

/*
 * Removes the client from its connection's queue and calls the on_response callback. Then sends the client's
 * next request, or adds the client to the idle list.
 */
void load_complete(struct load_client *client);

/* Ends the run with a protocol error. */
void load_fail(struct load_conn *conn, const char *reason);

/* --- the generator without sockets, also used by tests that act as the server --- */

/* Creates a generator without connecting. Requests accumulate in each connection's `out`. */
struct load_generator *load_new(const struct load_options *options, struct error *error);
struct load_conn *load_conn_of(const struct load_generator *load, unsigned index);
void load_send_idle(struct load_generator *load);             /* sends a request for every idle client */
enum err load_read(struct load_conn *conn, struct str input); /* processes bytes from the server */

/* Appends the HTTP/2 connection preface and the initial settings. */
void load_grpc_preface(struct buf *out);
/* Appends the client's request to conn->out on a new stream. */
void load_grpc_write(struct load_conn *conn, struct load_client *client);
/* These two functions parse bytes from the server, and call load_complete() for each finished response. */
void load_grpc_read(struct load_conn *conn, struct str input);
void load_http_read(struct load_conn *conn, struct str input);
