/*
 * Implements struct stream on TCP and Unix sockets. A stream is allocated from its loop's slab and frees
 * itself after on_closed. Internal to net/; use only on the loop's thread.
 */
#pragma once

#include "net/stream.h"

/*
 * Creates a stream that owns `fd`, a connected non-blocking socket. If the socket cannot be polled, closes it
 * and returns EA_IO.
 */
enum err socket_stream_new(struct stream **out, struct loop *loop, int fd, struct error *error);

/*
 * Limits how much is read from the stream per loop iteration, so that one client cannot delay the others. See
 * read_fairness.h.
 */
void socket_stream_enable_fairness(struct stream *stream, bool has_handshake);

/* Immediately closes a stream that was never started. The peer sees end of file. */
void socket_stream_discard(struct stream *stream);
