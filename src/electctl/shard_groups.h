/* `electctl elect shards` without an argument, which lists the shard groups. Called on the main thread. */
#pragma once

#include "electctl/command.h"

/* Prints one row per group that has a member or a checkpoint, and returns the exit status. */
int shard_groups_list(const struct invocation *invocation);
