/*
 * The names of the elections in a shard group: GROUP.I-of-N for a shard, and GROUP.member-K for the slot
 * that a member holds. Pure logic, for any thread. Parsed names point into the caller's text.
 */
#pragma once

#include "base/arena.h"
#include "base/error.h"

#define SHARDS_MAX      256
#define SLOTS_MAX       256
#define GROUP_BYTES_MAX 230 /* leaves space for the longest suffix */
#define SLOT_PREFIX     "member-"

struct shard_name {
    struct str group;
    bool is_slot;
    int index;  /* the number of the shard or slot, starting at 0 */
    int shards; /* N in the name of a shard, or 0 for a slot */
};

/* Returns false if the election is neither a shard nor a slot. Each has exactly one valid spelling. */
bool shard_name_parse(struct str election, struct shard_name *out);

struct str shard_name_format(const struct shard_name *name, struct arena *arena);

/* Parses the shard count in a slot's metadata. Returns 0 if it is malformed. */
int shard_count_parse(struct str text);

/* Validates a group name. Fails with EA_INVALID. */
enum err shard_group_check(struct str group, struct error *error) EA_MUST_CHECK;

/*
 * Helps to list a group page by page with OP_LIST or ListLeaders. Given the last name of the previous page
 * (empty for the first page), returns the `after` of the next one. It skips ranges of names that cannot
 * belong to the group, and returns an empty string when the group is complete. The result is `last` or is in
 * the arena.
 */
struct str shard_group_next_page(struct str group, struct str last, struct arena *arena);
