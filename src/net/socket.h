/* Streams over the kernel's sockets (TCP, unix). Internal to net/. */
#pragma once

#include "net/stream.h"

/* Takes over a connected, non-blocking stream socket, and closes it at the end. EA_IO (and the socket is
 * closed) if the kernel does not watch it. */
enum err socket_stream_new(struct stream **out, struct loop *loop, int fd, struct error *error) EA_MUST_CHECK;

/* It is one of many clients: little of it is read at a time, and one that sends more waits for its turn. */
void socket_stream_enable_fairness(struct stream *stream);

/* Closes one that was not started, without a word: its peer sees an end. */
void socket_stream_discard(struct stream *stream);
