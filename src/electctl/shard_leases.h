/* Reads the leases of one shard group for `electctl elect shards`. Called on the main thread. */
#pragma once

#include "core/shards/plan.h"
#include "electctl/session.h"

/* Appends the group's rows of ListLeaders to the JSON array `leaders`, and prints the error if that fails. */
enum outcome shard_leases_list(struct ctl_session *session, struct str group, json_t *leaders,
                               struct arena *arena);

/* The plan is allocated from the arena, and points into `leaders`. */
const struct shard_plan *shard_leases_plan(struct str group, const json_t *leaders, struct arena *arena);
