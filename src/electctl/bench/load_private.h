/* Connection state shared by the load generator and its protocols. */
#pragma once

#include "electctl/bench/load.h"

#define FRAME_HEAD_BYTES 9
#define CONTROL_BYTES    64 /* of a frame that is looked into: PING, the head of DATA */
#define MESSAGE_BYTES \
    7 /* of a message that is looked into: its head of 5, and whether its first field is true */

struct load_client {
    struct load_client *next; /* idle, or on its connection */
    struct load_conn *conn;
    const struct load_request *request; /* under way; NULL: none */
    uint32_t stream;                    /* HTTP/2; 0 as long as it is not written */
    uint8_t message[MESSAGE_BYTES];     /* HTTP/2; it may come in pieces */
    size_t message_n;
    bool good;
    bool yes;
    int64_t due_ns;
};

struct load_conn {
    struct load *load;
    int fd;
    struct ssl_st *ssl;        /* NULL: plain text */
    bool is_closing;           /* the server takes nothing more here */
    struct load_client *first; /* under way, in the order in which they asked */
    struct load_client **end;
    unsigned written; /* of them, from the first on */
    struct buf out;   /* of this turn */
    bool dirty;
    struct load_conn *next_dirty;
    size_t skip; /* of a body or frame, still to come */
    /* HTTP/1.1 */
    struct buf partial; /* of a head that has not arrived whole */
    bool last;          /* the answer that arrives says that the server closes behind it */
    /* HTTP/2 */
    bool has_settings;                              /* the server's first frame has come */
    uint32_t stream;                                /* of the last request */
    uint32_t unacked;                               /* bytes of DATA since the window was last opened */
    uint8_t head[FRAME_HEAD_BYTES + CONTROL_BYTES]; /* of the frame that arrives */
    size_t n;                                       /* of head */
};

/* Whose answer is the next in order; NULL: nothing is under way. */
static inline struct load_client *load_first(const struct load_conn *conn)
{
    return conn->written > 0 ? conn->first : NULL;
}

/* A client has its whole answer: takes it off the connection, and lets it ask the next. */
void load_complete(struct load_client *client);

/* What answers there can't be measured so: the run ends with these words. */
void load_fail(struct load_conn *conn, const char *reason);

/* --- A load without a network, for who plays the server itself --- */

/* All but the connections: what is asked stands in their `out`. */
struct load *load_new(const struct load_options *options, struct error *error);
struct load_conn *load_conn_of(const struct load *load, unsigned index);
void load_send_idle(struct load *load);                       /* every client that is idle */
enum err load_read(struct load_conn *conn, struct str input); /* what has arrived there */

/* What a connection begins with. */
void load_grpc_preface(struct buf *out);
/* The client's request goes out as this connection's next. */
void load_grpc_write(struct load_conn *conn, struct load_client *client);
/* What has arrived. */
void load_grpc_read(struct load_conn *conn, struct str input);
void load_http_read(struct load_conn *conn, struct str input);
