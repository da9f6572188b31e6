/*
 * Listening sockets. Each loop has a listener of its own on the same address (SO_REUSEPORT), and the kernel
 * spreads connections. For a unix socket, loops share the one socket.
 */
#pragma once

#include "base/error.h"
#include "net/loop.h"
#include "net/stream.h"

struct listener;
struct identity;

struct listener_options {
    struct str address; /* "::" (dual stack), "0.0.0.0", "127.0.0.1" or "localhost", "::1", or "unix:/path" */
    uint16_t port;      /* 0: the kernel chooses; see listener_port(). Unused for unix. */
    /* A listening socket that was passed to this process, and stays open elsewhere: its copy is used, and address and port are
     * its own. Who comes waits until listener_begin(). 0: none. */
    int passed;
    struct identity *tls; /* NULL: plain. Must outlive the listener. */
    /* A listener of another loop whose address, port and (unix) socket this one shares; address and port
     * above are then not looked at. NULL: this is the first, and nobody else, not even another process of
     * this user that would share, may have the address. Needed during listener_open() only; that listener
     * must not be closed meanwhile. */
    const struct listener *sibling;
    /* Whether this connection, which is plain yet, may be had; on_accept follows at once. False: it is closed. NULL: always. */
    bool (*admit)(void *user, const struct stream *stream);
    /* A connection; the callee calls stream_start() before it returns. With TLS it comes before the
     * handshake. */
    void (*on_accept)(struct stream *stream, void *user);
    void *user;
};

/* EA_BUSY (in use), EA_CONFIG (no such address, too long a path) or EA_IO (all else), with an error that
 * names the address and the cure. A stale unix socket (nobody accepts there) is
 * replaced. */
enum err listener_open(struct listener **out, struct loop *loop, const struct listener_options *options,
                       struct error *error) EA_MUST_CHECK;

/* Accepts from now on. Only passed sockets need it. */
void listener_begin(struct listener *listener);

uint16_t listener_port(const struct listener *listener); /* 0 for unix */

/* The IP address that the socket is bound to, or "unix". For a passed socket it can differ from the options. */
#define LISTENER_HOST_BYTES 46
void listener_host(const struct listener *listener, char out[LISTENER_HOST_BYTES]);

/* Whether it is on a loopback address or a Unix socket. */
bool listener_is_local(const struct listener *listener);

/* Takes the connections that wait already, which the kernel would reset, before listener_close(). */
void listener_take_last(struct listener *listener);

/* Stops accepting; the listener's memory goes at the end of the turn. Accepted streams live on. The first
 * of siblings removes a unix socket from the file system. */
void listener_close(struct listener *listener);
