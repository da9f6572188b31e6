/*
 * Masks passwords in URLs before they are printed or logged. Users also put passwords in the wrong part of a
 * URL, so only parts that cannot be a secret are shown: the scheme, a user name that precedes a password, the
 * host, the port and the database. Everything else becomes SECRET_MASK. The caller owns all buffers, and any
 * thread may call these functions.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"

#define SECRET_MASK "***"

/*
 * Appends `url`, which may be malformed, with its secrets masked. The result is printable ASCII without
 * spaces. It has commas only between the hosts of a PostgreSQL URL.
 */
void secret_add_url(struct buf *out, struct str url);

/*
 * Removes the first store URL from the list in *rest. Returns false if the list is exhausted. Passwords may
 * contain commas and semicolons, so a comma, semicolon or space is a separator only if another URL follows
 * it.
 */
bool secret_next_url(struct str *rest, struct str *url);

/*
 * Returns true if the text may contain a password: it looks like a URL, user:password@host or a connection
 * string.
 */
bool secret_is_likely(struct str text);

/*
 * Returns true if `url` looks like output of secret_add_url() in which a secret was masked. Such a URL has
 * lost its password.
 */
bool secret_is_masked(struct str url);
