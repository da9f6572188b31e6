/*
 * The tokens of lists that come in pages: the last name of the page before, out of characters that no URL and no
 * client changes (A-Z a-z 0-9 . _ -). Deciding code.
 *
 * A name of such characters alone is its own token, which every version understands. Any other is written as "x", its
 * bytes and a check of them, all in hexadecimal digits; what only looks like that is a name.
 */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/* Terminated. */
struct str page_token_of(struct str name, struct arena *arena);

/* The name behind a token; any other text is the name itself, as clients of earlier versions have it. */
struct str page_token_name(struct str token, struct arena *arena);
