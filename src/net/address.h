/* Formats socket addresses for logs and error messages. Stateless; any thread. */
#pragma once

#include <stddef.h>

struct sockaddr;

/* Writes "1.2.3.4:80", "[::1]:80" or "unix" to `out`, NUL-terminated. Returns the length. */
size_t address_text(const struct sockaddr *address, char *out, size_t cap);
