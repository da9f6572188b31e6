/*
 * Page tokens of list responses. A token encodes the last name on the previous page. It uses only URL-safe
 * characters (A-Z a-z 0-9 . _ -). The functions keep no state, and allocate from the caller's arena.
 *
 * If a name contains only those characters, the token is the name itself. Otherwise
 * the token is "x", followed by the name's bytes and a checksum, both in hexadecimal. If a token has that
 * form but its checksum is invalid, the decoder treats the token as a plain name.
 */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/* Returns the token for a name. The result is NUL-terminated. */
struct str page_token_of(struct str name, struct arena *arena);

/* Returns the name that a token encodes. Any other text is returned unchanged. */
struct str page_token_name(struct str token, struct arena *arena);
