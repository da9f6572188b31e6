/*
 * Text files as editors and shells save them.
 */
#pragma once

#include "base/buf.h"

/*
 * Makes a whole file plain, in place: UTF-16 (with a byte order mark or recognisable without) becomes UTF-8, the
 * mark of either goes, and lines end in \n alone. What was broken UTF-8 stays so; what was broken UTF-16 becomes
 * U+FFFD.
 */
void text_normalise(struct buf *text);

/* The number, from 1, of the line that has this byte. */
unsigned text_line_of(struct str text, size_t offset);
