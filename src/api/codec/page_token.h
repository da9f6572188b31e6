/*
 * Page tokens of list responses. A token encodes the last name of the previous page, using only characters
 * that URLs and clients leave unchanged (A-Z a-z 0-9 . _ -). The functions keep no state, and allocate from
 * the caller's arena.
 *
 * A name that consists of those characters is its own token, as in earlier releases. Any other name becomes
 * "x" followed by its bytes and a checksum in hexadecimal. A token that looks encoded but has an invalid
 * checksum is treated as a plain name.
 */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/* Returns the token for a name. The result is NUL-terminated. */
struct str page_token_of(struct str name, struct arena *arena);

/*
 * Returns the name that a token encodes. Any other text is returned unchanged, because earlier versions used
 * names as tokens.
 */
struct str page_token_name(struct str token, struct arena *arena);
