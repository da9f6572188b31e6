/* What may be typed next, from the table of commands: shells ask for it through `electctl completion words`. */
#pragma once

#include "base/buf.h"

/* `args` are typed behind "electctl"; the last one is being typed, and may be empty. Adds lines "word\twhat it is". Nothing fits:
 * the shell offers files. */
void completion_add(char *const *args, struct buf *out);
