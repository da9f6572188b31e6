/*
 * Masks passwords in URLs before the URLs are printed or logged.
 *
 * A user may put a password in the wrong part of a URL, so masking only the password field is not enough.
 * Only these parts are shown: the scheme, the host, the port, the database, and a user name that is followed
 * by a password. Everything else is replaced with SECRET_MASK.
 *
 * The caller owns all buffers, and any thread may call these functions.
 */
#pragma once

#include "base/buf.h"

#define SECRET_MASK "***"

/*
 * Appends `url` to `out`, with its secrets masked. `url` does not have to be well-formed. The output is
 * printable ASCII without spaces. The only commas in the output are those that separate the hosts of a
 * PostgreSQL URL.
 */
void secret_add_url(struct buf *out, struct str url);

/*
 * Sets *url to the first store URL in the list *rest, and advances *rest past that URL. Returns false if no
 * URL is left.
 *
 * URLs are separated by a comma, semicolon or space. A password can contain these characters too, so they
 * count as a separator only when another URL follows.
 */
bool secret_next_url(struct str *rest, struct str *url);

/*
 * Returns true if the text may contain a password: it looks like a URL, user:password@host or a connection
 * string.
 */
bool secret_is_likely(struct str text);

/*
 * Returns true if the text contains a parameter such as "password=" or "Pwd =". A field that does has usually
 * swallowed the rest of a connection string with the wrong separators, so a message must not quote it.
 */
bool secret_has_parameter(struct str text);

/* Returns true if the text contains something like user:password@host. */
bool secret_has_credentials(struct str text);

/*
 * Returns true if `url` looks like output of secret_add_url() in which a secret was masked. Such a URL has
 * lost its password.
 */
bool secret_is_masked(struct str url);

/*
 * Masks passwords and the value of --bearer in `argv`, which every local user can read in the process list.
 * Returns a copy of the original arguments, which is never freed. Call it once, at the start of main().
 */
char **secret_hide_arguments(int argc, char **argv);
