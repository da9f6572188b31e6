/* Generates the text of --help. */
#pragma once

#include "base/buf.h"
#include "electctl/command.h"

/* Appends the help for `command`, or the overview of all commands if it is NULL. */
void help_write(const struct command *command, struct buf *out);

/* Appends the commands of the group `first`, such as "elect". Returns false if there is no such group. */
bool help_write_group(const char *first, struct buf *out);
