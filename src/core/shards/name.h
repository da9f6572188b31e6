/*
 * The names of the elections in a shard group: GROUP.I-of-N for a shard, and GROUP.member-K for the slot
 * that a member holds. Pure logic, for any thread. Parsed names point into the caller's text.
 */
#pragma once

#include "base/arena.h"
#include "base/error.h"

#define SHARDS_MAX      256
#define SLOTS_MAX       256
#define GROUP_BYTES_MAX 230 /* leaves room in the election name for the longest suffix */
#define SLOT_PREFIX     "member-"

struct shard_name {
    struct str group;
    bool is_slot;
    int index;  /* the number of the shard or slot, starting at 0 */
    int shards; /* the group's shard count (N in GROUP.I-of-N), or 0 for a slot */
};

/*
 * Parses an election name as a shard or slot name. Returns false if it is neither. Numbers with leading zeros
 * are rejected, so that each shard and slot has only one name.
 */
bool shard_name_parse(struct str election, struct shard_name *out);

struct str shard_name_format(const struct shard_name *name, struct arena *arena);

/* Parses the shard count in a slot's metadata. Returns 0 if it is malformed. */
int shard_count_parse(struct str text);

/* Validates a group name. Fails with EA_INVALID. */
enum err shard_group_check(struct str group, struct error *error);

/*
 * Returns the cursor (`after`) for the next OP_LIST or ListLeaders request that lists a group's elections.
 * The cursor skips names that cannot belong to the group. Returns an empty string when the listing is
 * complete.
 *
 * `last` is the last name on the previous page, or empty for the first page. The result points into `last` or
 * into the arena.
 */
struct str shard_group_next_page(struct str group, struct str last, struct arena *arena);
