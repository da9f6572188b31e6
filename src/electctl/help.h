/*
 * What --help says.
 */
#pragma once

#include "base/buf.h"
#include "electctl/command.h"

/* Of one command; NULL: the list of all. */
void help_write(const struct command *command, struct buf *out);

/* The commands that begin with this word; false: there are none. */
bool help_write_group(const char *first, struct buf *out);
