/* Shell completion from the table of commands. The shell scripts call `electctl completion words`. */
#pragma once

#include "base/buf.h"

/*
 * Appends one line of the form "match\tdescription" for each possible completion. `args` are the words after
 * "electctl". The last one is being typed and may be empty. If nothing matches, the shell offers file names.
 */
void completion_add(char *const *args, struct buf *out);
