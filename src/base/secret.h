/*
 * Showing what may hold a secret. Users put passwords where they belong, and also where they don't; so only what can
 * be nothing else (a scheme, a user before a password, a host, a port, the number of a database) is shown, and the
 * rest is SECRET_MASK.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"

#define SECRET_MASK "***"

/* Adds a URL, or what was meant to be one, without its secrets. What is added is printable ASCII without spaces. It
 * has commas only between the hosts of a PostgreSQL URL. */
void secret_add_url(struct buf *out, struct str url);

/*
 * Takes the first store URL off a list; false when it is exhausted. Passwords may have commas and semicolons, so one
 * of these, or a space, ends a URL only where the next one begins.
 */
bool secret_next_url(struct str *rest, struct str *url);

/* The text may contain a password: it looks like a URL, user:password@host or a connection string. */
bool secret_is_likely(struct str text);

/* It is what secret_add_url() makes of a URL with a secret: the secret itself is lost. */
bool secret_is_masked(struct str url);
