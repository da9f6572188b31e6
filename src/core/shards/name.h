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
    int index;  /* of the shard or slot, from 0 */
    int shards; /* the count in a shard's name; 0 for a slot */
};

/* Returns false if the election is neither a shard nor a slot. Each has exactly one valid spelling. */
bool shard_name_parse(struct str election, struct shard_name *out);

struct str shard_name_format(const struct shard_name *name, struct arena *arena);

/* Parses the shard count in a slot's metadata. Returns 0 if it is malformed. */
int shard_count_parse(struct str text);

/* Validates a group name. Fails with EA_INVALID. */
enum err shard_group_check(struct str group, struct error *error) EA_MUST_CHECK;

/*
 * Paging through a group with OP_LIST or ListLeaders. Returns the `after` of the next page, given the last
 * name of the previous one (empty for the first page). It skips ranges that can only hold other elections,
 * and is empty when the group is complete. The result is in the arena, or is `last`.
 */
struct str shard_group_next_page(struct str group, struct str last, struct arena *arena);
