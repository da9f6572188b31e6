/*
 * Builds and parses the Redis keys of an election, and maps elections to shards and slots (DESIGN.md,
 * "Keys"). The functions do no I/O, keep no state and write only to the caller's buffers. With the prefix p,
 * the keys are:
 *
 *             flat, default kind   flat, other kinds       kind, shared
 *   lease     p/NAME               p/lease/KIND/NAME       p/lease/KIND/NAME
 *   others    `p/tenure/KIND/NAME` (the grant key), p/fence/..., p/meta/..., p/candidates/...
 *
 * In cluster mode, NAME is written as the hash tag {NAME}, so that the keys of one election share a slot. In
 * the shared layout the lease key has no tag, because other election agents write none. The other keys then
 * get a numeric tag in the lease's slot, as in p/fence/{TAG}/KIND/NAME.
 *
 * In sharding mode, the hash of kind and name selects the shard. The shared layout uses the CRC16 of the
 * lease key instead, as other election agents do.
 *
 * Each server also has the node key p/info/node, a hash with its recovery state, and p/info/shards. In
 * cluster mode each slot has its own node key, p/info/node/{TAG}, where TAG is the lowest number that hashes
 * to the slot.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "core/names.h"
#include "store/redis/options.h"

#define REDIS_SLOTS            16384
#define REDIS_PREFIX_BYTES_MAX 200

/*
 * The Redis keys of one election, as KEY(NAME, path segment). LEASE holds the leader's name. GRANT holds the
 * lease's fencing token, the ID of the operation that last wrote it, and the leader's name. FENCE holds the
 * highest token so far.
 */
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
    bool is_cluster; /* true in cluster mode, where keys have hash tags */
    /* a hash tag for each cluster slot, from redis_slot_tags(); needed only with REDIS_SHARED */
    const uint32_t *slot_tags;
};

/* Returns EA_CONFIG if the prefix is empty, too long or contains characters that are not allowed. */
enum err redis_keys_check_prefix(struct str prefix, bool is_cluster, struct error *error);

/*
 * Returns EA_INVALID for an election name that would collide with the store's own keys or break their hash
 * tag.
 */
enum err redis_keys_check_name(const struct redis_keys *keys, struct str kind, struct str election,
                               struct error *error);

/* Writes a key to `out`, which must hold REDIS_KEY_BYTES_MAX bytes, and returns its length. */
size_t redis_key_write(const struct redis_keys *keys, enum redis_key which, struct str kind,
                       struct str election, char *out);

/* Like redis_key_write(), but returns the key as a slice of `out`. */
static inline struct str redis_key_str(const struct redis_keys *keys, enum redis_key which, struct str kind,
                                       struct str election, char *out)
{
    return (struct str){out, redis_key_write(keys, which, kind, election, out)};
}

/*
 * Writes the name of the node key, PREFIX/info/node, which holds a server's recovery state. In cluster mode,
 * `tag` is the slot's hash tag from redis_slot_tags(). Otherwise it is ignored.
 */
size_t redis_key_write_node(const struct redis_keys *keys, uint32_t tag, char *out);

/*
 * Writes the name of a key that never exists, on which write_probe.c tries out write commands. In cluster
 * mode, `tag` selects its slot.
 */
size_t redis_key_write_probe(const struct redis_keys *keys, uint32_t tag, char *out);

/* Writes the name of the key that marks a running copy (worker/copy.c). In cluster mode, `tag` selects its slot. */
size_t redis_key_write_copy_lock(const struct redis_keys *keys, uint32_t tag, char *out);

/* Writes the name of the key that marks a cluster primary as complete (topology/copy_stamp.c). */
size_t redis_key_write_copy_stamp(const struct redis_keys *keys, uint32_t tag, char *out);

/* Returns true if `key` is that key of some election. `which` must not be REDIS_KEY_LEASE. */
bool redis_key_is(const struct redis_keys *keys, enum redis_key which, struct str key);

/*
 * Given the key `from` of an election, writes its key `to`. Neither may be REDIS_KEY_LEASE. The result is empty if
 * it would exceed REDIS_KEY_BYTES_MAX.
 */
struct str redis_key_convert(const struct redis_keys *keys, enum redis_key from, struct str key,
                             enum redis_key to, char *out);

/*
 * Patterns for SCAN MATCH. The prefix pattern matches every key under the prefix. The names pattern matches
 * at least one key of each election that has a leader, and few other keys.
 */
#define REDIS_PATTERN_BYTES_MAX (2 * REDIS_KEY_BYTES_MAX)
size_t redis_key_write_prefix_pattern(const struct redis_keys *keys, char *out);
size_t redis_key_write_names_pattern(const struct redis_keys *keys, char *out);

/*
 * Extracts the kind and election from a key that matched redis_key_write_names_pattern(). Returns false if
 * the key does not identify an election.
 */
bool redis_key_parse_names(const struct redis_keys *keys, struct str key, struct str *kind,
                           struct str *election);

/* The SCAN pattern for checkpoint keys, and the parser for the keys that match it. */
size_t redis_key_write_checkpoints_pattern(const struct redis_keys *keys, char *out);
bool redis_key_parse_checkpoint(const struct redis_keys *keys, struct str key, struct str *kind,
                                struct str *election);

/*
 * Returns the cluster slot of a key: the CRC16 (XMODEM) of its hash tag, or of the whole key if it has none,
 * modulo 16384.
 */
unsigned redis_slot(struct str key);
unsigned redis_slot_of(const struct redis_keys *keys, struct str kind, struct str election);

/*
 * Computes a hash tag for every cluster slot, so that a key can be placed in any chosen slot. tags[slot]
 * becomes the lowest number whose decimal form hashes to that slot. `tags` must have REDIS_SLOTS elements.
 */
void redis_slot_tags(uint32_t *tags);

/* Hashes the name of an election. All agents and releases must compute the same value. */
uint64_t redis_hash(struct str kind, struct str election);

/*
 * Returns the shard, out of n, that holds an election. All agents and releases must compute the same value.
 */
unsigned redis_shard_of(const struct redis_keys *keys, struct str kind, struct str election, unsigned n);
