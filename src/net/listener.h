/*
 * Listening sockets. For TCP, each loop has its own socket on the same address (SO_REUSEPORT), and the kernel
 * distributes connections among them. For a Unix socket, all loops share one socket.
 *
 * The caller owns a listener from listener_open() until listener_close(), and uses it on its loop's thread.
 */
#pragma once

#include "base/error.h"
#include "net/loop.h"
#include "net/stream.h"

struct listener;
struct tls_identity;

struct listener_options {
    struct str address; /* "::" (dual stack), "0.0.0.0", "127.0.0.1" or "localhost", "::1", or "unix:/path" */
    uint16_t port;      /* If 0, the kernel chooses a port; see listener_port(). Unused for a Unix socket. */
    const char *port_setting; /* Optional. The setting that error messages name for changing `port`. */
    /*
     * The descriptor of an inherited listening socket, or 0 to open a new socket. If it is set, the listener
     * duplicates the descriptor and ignores `address` and `port`. Connections then wait in the kernel's queue
     * until listener_start() is called.
     */
    int inherited_fd;
    struct tls_identity *tls; /* NULL for plaintext. Must outlive the listener. */
    /*
     * Optional. An open listener on another loop. The new listener shares the sibling's address, and ignores
     * `address` and `port`. The sibling must stay open until listener_open() returns.
     *
     * Pass NULL for the first listener on an address. listener_open() then fails if any other socket uses
     * that address, even a socket with SO_REUSEPORT.
     */
    const struct listener *sibling;
    /*
     * Optional. Decides whether to accept a connection, before TLS is set up. If it returns true, on_accept
     * is called immediately. Otherwise the connection is closed.
     */
    bool (*admit)(void *user, const struct stream *stream);
    /*
     * Receives a new connection, before any TLS handshake. The callback must call stream_start() before it
     * returns.
     */
    void (*on_accept)(struct stream *stream, void *user);
    void *user;
};

/*
 * Opens a listener. An existing Unix socket file is replaced if no process is listening on it. Returns
 * EA_BUSY if the address is in use. Returns EA_CONFIG if the address is invalid or not assigned to this host.
 * Returns EA_IO for other failures.
 */
enum err listener_open(struct listener **out, struct loop *loop, const struct listener_options *options,
                       struct error *error);

/* Starts accepting connections on an inherited socket. Other listeners start automatically. */
void listener_start(struct listener *listener);

uint16_t listener_port(const struct listener *listener); /* Returns 0 for a Unix socket. */

/*
 * listener_host() writes the IP address that the socket is bound to, or "unix" for a Unix socket. For an
 * inherited socket, this can differ from `address` in the listener's options.
 */
#define LISTENER_HOST_BYTES 46
void listener_host(const struct listener *listener, char out[LISTENER_HOST_BYTES]);

/* Returns true if the listener is bound to a loopback address or a Unix socket. */
bool listener_is_local(const struct listener *listener);

/*
 * Accepts all connections in the kernel's queue. Call this before listener_close(), because the kernel resets
 * queued connections when the socket closes. Does nothing for an inherited socket, which stays open in
 * another process.
 */
void listener_accept_queued(struct listener *listener);

/*
 * Stops accepting, and frees the listener at the end of the loop iteration. Accepted streams stay open. The
 * listener that created a Unix socket file also removes it.
 */
void listener_close(struct listener *listener);
