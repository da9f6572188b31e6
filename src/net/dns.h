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

struct dns_lookup;

/*
 * Starts a lookup. Starting needs memory, a file descriptor and a thread. If one of them is unavailable, sets
 * *out to NULL and returns EA_NOMEM or EA_IO.
 */
enum err dns_lookup_open(struct dns_lookup **out, const char *host, struct error *error) EA_MUST_CHECK;

/* Returns a descriptor that becomes readable when the lookup has finished. */
int dns_lookup_fd(const struct dns_lookup *lookup);

/*
 * Returns the addresses, which the caller must free with freeaddrinfo(), or NULL and an error. Call it once,
 * after dns_lookup_fd() has become readable.
 */
struct addrinfo *dns_lookup_take(struct dns_lookup *lookup, struct error *error);

/* Releases the lookup. May be called at any time, and does not block. */
void dns_lookup_close(struct dns_lookup *lookup);
