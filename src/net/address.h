/* A socket's address as people read it. */
#pragma once

#include <stddef.h>

struct sockaddr;

/* "1.2.3.4:80", "[::1]:80", "unix"; out is terminated. Returns the length. */
size_t address_text(const struct sockaddr *address, char *out, size_t cap);
