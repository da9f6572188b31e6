/*
 * Converts text files from the encodings and line endings that editors and shells produce. Pure logic on the
 * caller's buffer.
 */
#pragma once

#include "base/buf.h"

/*
 * Converts the text in place to UTF-8 with \n line endings and no byte order mark. UTF-16 is detected with or
 * without a mark. Invalid UTF-8 is left unchanged, and invalid UTF-16 becomes U+FFFD.
 */
void text_normalize(struct buf *text);

/* Returns the line number, starting at 1, of the byte at `offset`. */
unsigned text_line_of(struct str text, size_t offset);
