/*
 * A client of HTTP/1.1: requests with JSON, and streams of server-sent events, to one of several servers that are as good as
 * each other. Loop thread.
 *
 * A server is kept until it fails: it cannot be reached, breaks, or is too late. Then the next one is asked. A request that no
 * server took (connections failed) goes on to the others by itself, as long as its deadline lasts; one that was sent is never
 * sent again by the client, since it may have been carried out: the caller knows what a second one would do.
 *
 * A request that may be carried out twice uses the connection of the one before, if that was one, too: where the server
 * closes it at that moment, it is sent anew. Others, and streams, have a connection of their own.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "http/sse.h"
#include "net/loop.h"

#define HTTP_CLIENT_SERVERS_MAX 16
#define HTTP_CLIENT_BODY_MAX    ((size_t)256 * 1024)

struct http_client;
struct http_transfer;
struct tls_options;

struct http_client_options {
    struct loop *loop;
    /* Separated by commas: host:port, http://host:port, https://host:port, unix:/path. An IPv6 address stands in brackets. */
    struct str servers;
    uint16_t port;                 /* of a host without scheme and port; 0: it must say one */
    const char *name;              /* User-Agent; outlives the client */
    const struct tls_options *tls; /* whom https:// trusts, and who we are; NULL: the system's authorities */
    bool always_tls;               /* also for servers without https://, such as a Unix socket */
    struct str server_name;        /* in certificates; empty: the host */
    struct str token;              /* is shown as bearer token, and never told in words; empty: none */
    const char *token_file; /* instead of `token`; reloaded when it changes, like the TLS files. NULL: none */
};

/* EA_CONFIG: a bearer token is printable ASCII without spaces. The words do not show it. */
enum err http_check_token(struct str token, struct error *error) EA_MUST_CHECK;

/* EA_CONFIG: which server is none, and why. But for the loop and the name everything is copied. */
enum err http_client_open(struct http_client **out, const struct http_client_options *options,
                          struct error *error) EA_MUST_CHECK;

/* Its requests are over or cancelled. */
void http_client_close(struct http_client *client);

unsigned http_client_servers(const struct http_client *client); /* how many there are */

/* Adds one's address: "host:port", "[::1]:port" or "unix:/path". */
void http_client_endpoint(const struct http_client *client, unsigned server, struct buf *out);

/* The caller's memory from http_send() until `done` or http_cancel(). Both may be followed by http_send() again. */
struct http_request {
    /* --- the question --- */
    const char *method;
    struct str path; /* and query, escaped; this and the body are copied */
    struct str json; /* the body; empty: none */
    /* Of the whole answer. Of a stream: of its head. */
    struct mono deadline;
    /* Not NULL: a stream of events is wanted, and each is told. Valid during the call. */
    void (*event)(struct http_request *request, const struct sse_event *event);
    int64_t
        silence_ms;   /* a stream that says nothing for so long is broken; its server should send comments */
    bool status_only; /* over as soon as the status is known */
    bool again;       /* carried out twice it does no more than once */
    /* The answer, or why there is none; `body` is valid during the call. Not called inside http_send(). */
    void (*done)(struct http_request *request);
    void *user;

    /* --- the answer --- */
    enum err err; /* EA_OK: there is one, whatever its status. A stream that ends has an error, too. */
    struct error error;
    int status;
    struct str body; /* of a stream: empty, unless it was refused */
    bool sent;       /* it may have been carried out, whatever `err` says */
    unsigned server; /* that was asked last, counted from 0 */

    struct http_transfer *transfer; /* the client's; not NULL: under way */
};

void http_send(struct http_client *client, struct http_request *request);

/* Harmless if it is not under way. */
void http_cancel(struct http_request *request);

/* The server that gave this answer cannot help, as the answer says: the next request asks another. Inside `done`. */
void http_client_avoid(struct http_client *client, const struct http_request *request);

/* Adds a text as a part of a path. */
void http_escape(struct buf *out, struct str text);
