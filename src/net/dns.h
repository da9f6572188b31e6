/*
 * Asynchronous DNS lookups.
 *
 * getaddrinfo() can block for half a minute when DNS is unreachable, and it cannot be canceled. Each lookup
 * therefore runs on its own detached thread. libuv's thread pool is unsuitable: a loop cannot close while a
 * job is running, the pool aborts the process if it cannot create its threads, and those threads never exit.
 *
 * Call these functions on the loop's thread. A lookup is allocated with calloc() and reference counted,
 * because its thread can outlive the caller.
 */
#pragma once

#include <netdb.h>

#include "base/error.h"

struct lookup;

/*
 * Starts a lookup. Returns EA_NOMEM or EA_IO, and sets *out to NULL, if memory, a file descriptor or a thread
 * is not available.
 */
enum err lookup_open(struct lookup **out, const char *host, struct error *error) EA_MUST_CHECK;

/* Returns a descriptor that becomes readable when the lookup has finished. */
int lookup_fd(const struct lookup *lookup);

/*
 * Returns the addresses, which the caller must free with freeaddrinfo(), or NULL and an error. Call it once,
 * after lookup_fd() has become readable.
 */
struct addrinfo *lookup_take(struct lookup *lookup, struct error *error);

/* Releases the lookup. May be called at any time, and does not block. */
void lookup_close(struct lookup *lookup);
