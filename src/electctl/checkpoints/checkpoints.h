/* The subcommands of `electctl checkpoints`. Each runs on the main thread, and returns the exit status. */
#pragma once

#include "electctl/command.h"

struct checkpoints_options {
    char *expected;
    int64_t drain_us;
    int64_t term_us; /* 0 unless it was given */
    bool replaces;
};

int checkpoints_set(const struct invocation *invocation);
int checkpoints_delete(const struct invocation *invocation);
int checkpoints_import(const struct invocation *invocation);

void checkpoints_write_help(struct buf *out);
