/*
 * The keys of an election, and where they lie (DESIGN.md, "Keys"). No I/O.
 *
 *              flat, default kind   flat, other kinds       kind, shared
 *   lease      p/NAME               p/lease/KIND/NAME       p/lease/KIND/NAME
 *   others     p/tenure/KIND/NAME, p/fence/..., p/meta/..., p/candidates/...
 *
 * In cluster mode NAME is {NAME}, so that one election's keys share a slot. In the layout `shared` the lease has no tag,
 * since other election agents write none; the others have a number that falls into its slot: p/tenure/{TAG}/KIND/NAME.
 *
 * In sharding mode an election lives on the shard that the hash of kind and name picks; in the layout `shared`, as with other
 * agents, on that of the lease key's CRC16.
 *
 * Of a node (cluster: of a slot of
 * a node) there are p/info/node, a hash of marker, floor, ceiling and max_term, and p/info/shards; in cluster
 * mode p/info/node/{TAG} with the least number TAG that falls into the slot.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "core/names.h"
#include "store/redis/options.h"

#define REDIS_SLOTS            16384
#define REDIS_PREFIX_BYTES_MAX 200

/* KEY(NAME, word) */
#define REDIS_KEYS(KEY)                \
    KEY(LEASE, "lease")                \
    KEY(GRANT, "tenure")               \
    KEY(FENCE, "fence")                \
    KEY(CHECKPOINT, "info/checkpoint") \
    KEY(META, "meta")                  \
    KEY(CANDIDATES, "candidates")

enum redis_key {
#define KEY(name, segment) REDIS_KEY_##name,
    REDIS_KEYS(KEY)
#undef KEY
        REDIS_KEY_COUNT
};

#define REDIS_KEY_BYTES_MAX (REDIS_PREFIX_BYTES_MAX + KIND_BYTES_MAX + NAME_BYTES_MAX + 32)

struct redis_keys {
    struct str prefix;
    enum redis_layout layout;
    bool tags;                 /* cluster mode */
    const uint32_t *slot_tags; /* cluster mode, SHARED: see redis_slot_tags() */
};

/* EA_CONFIG: empty, too long, or with bytes that would change what the keys mean. */
enum err redis_keys_check_prefix(struct str prefix, bool tags, struct error *error) EA_MUST_CHECK;

/* EA_INVALID for names that this layout can't keep apart from its own keys; the message says why. */
enum err redis_keys_check_name(const struct redis_keys *keys, struct str kind, struct str election,
                               struct error *error) EA_MUST_CHECK;

/* Writes a key (REDIS_KEY_BYTES_MAX suffice); returns its length. */
size_t redis_key_write(const struct redis_keys *keys, enum redis_key which, struct str kind,
                       struct str election, char *out);

/* Like redis_key_write(), but returns the key as a slice of `out`. */
static inline struct str redis_key_str(const struct redis_keys *keys, enum redis_key which, struct str kind,
                                       struct str election, char *out)
{
    return (struct str){out, redis_key_write(keys, which, kind, election, out)};
}

/* The key of a node's facts. `tag`: see redis_slot_tag(); not looked at without tags. */
size_t redis_key_write_node(const struct redis_keys *keys, uint32_t tag, char *out);

/* A key where nothing ever is, in the same slot. */
size_t redis_key_write_probe(const struct redis_keys *keys, uint32_t tag, char *out);

/* Patterns for SCAN MATCH: of every key below the prefix; of keys that name all elections with a leader, and few others. */
#define REDIS_PATTERN_BYTES_MAX (2 * REDIS_KEY_BYTES_MAX)
size_t redis_key_write_any(const struct redis_keys *keys, char *out);
size_t redis_key_write_names_pattern(const struct redis_keys *keys, char *out);

/* What a key of the latter pattern names; false: nothing. */
bool redis_key_names(const struct redis_keys *keys, struct str key, struct str *kind, struct str *election);

/* The same two functions for the keys of checkpoints. */
size_t redis_key_write_checkpoints_pattern(const struct redis_keys *keys, char *out);
bool redis_key_checkpoint_names(const struct redis_keys *keys, struct str key, struct str *kind,
                                struct str *election);

/* CRC16 (XMODEM) of the hash tag, or of all of the key where there is none, modulo 16384. */
unsigned redis_slot(struct str key);
unsigned redis_slot_of(const struct redis_keys *keys, struct str kind, struct str election);

/* For each slot the least number whose decimal digits fall into it. `tags` has REDIS_SLOTS. */
void redis_slot_tags(uint32_t *tags);

/* The same in every agent and release. */
uint64_t redis_hash(struct str kind, struct str election);

/* Which of n shards an election lives on: the same in every agent and release. */
unsigned redis_shard_of(const struct redis_keys *keys, struct str kind, struct str election, unsigned n);
