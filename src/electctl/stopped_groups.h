/* Finds the shard groups of which only checkpoints remain, for `electctl elect shards`. Called on the main thread. */
#pragma once

#include <jansson.h>

#include "electctl/command.h"

/*
 * Returns a new array of objects with `kind`, `group` and `shards`. It omits the groups in `running`, which has such
 * objects. On failure, prints a warning and returns NULL.
 */
json_t *stopped_groups_list(const struct invocation *invocation, const json_t *running);
