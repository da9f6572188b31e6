#include "store/redis/schema/keys.h"

#include <assert.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SEPARATOR '/'

static const struct str segments[] = {
#define KEY(name, segment) STR_INIT(segment),
    REDIS_KEYS(KEY)
#undef KEY
};

static const struct str reserved[] = {
#define KEY(name, segment) STR_INIT(segment "/"),
    REDIS_KEYS(KEY)
#undef KEY
        STR_INIT("info/"),
};

/* --- Validating prefixes and names --- */

enum err redis_keys_check_prefix(struct str prefix, bool is_cluster, struct error *error)
{
    if (prefix.n == 0 || prefix.n > REDIS_PREFIX_BYTES_MAX) {
        return error_set(error, EA_CONFIG, "key_prefix: %zu bytes; 1 to %d are allowed", prefix.n,
                         REDIS_PREFIX_BYTES_MAX);
    }
    if (!str_is_utf8(prefix) || str_has_control(prefix)) {
        return error_set(error, EA_CONFIG, "key_prefix: only UTF-8 without control characters is allowed");
    }
    /* A hash tag in the prefix would put every key of a cluster into one slot. */
    if (is_cluster && memchr(prefix.p, '{', prefix.n) != NULL) {
        return error_set(error, EA_CONFIG, "key_prefix: { is not allowed in mode cluster");
    }
    return EA_OK;
}

static bool name_is_hash_tag(const struct redis_keys *keys)
{
    return keys->is_cluster && keys->layout != REDIS_SHARED;
}

/* Returns true if the lease key has the short form PREFIX/NAME. */
static bool has_short_lease_key(const struct redis_keys *keys, struct str kind)
{
    return keys->layout == REDIS_FLAT && str_eq(kind, STR(KIND_DEFAULT));
}

enum err redis_keys_check_name(const struct redis_keys *keys, struct str kind, struct str election,
                               struct error *error)
{
    /*
     * In the flat layout, the lease key of the default kind is PREFIX/NAME. A name such as "fence/x" would
     * then collide with the store's other keys. In cluster mode, the braces around NAME prevent the
     * collision. Such names are rejected in every mode anyway, so that a deployment can change its mode.
     */
    for (size_t i = 0; has_short_lease_key(keys, kind) && i < sizeof reserved / sizeof reserved[0]; i++) {
        if (str_starts(election, reserved[i])) {
            return error_set(error, EA_INVALID,
                             "election: names of the default kind must not begin with the reserved prefix "
                             "\"%.*s\"; use another name or kind",
                             STR_ARG(reserved[i]));
        }
    }
    if (name_is_hash_tag(keys) && election.n > 0 && election.p[0] == '}') {
        return error_set(error, EA_INVALID,
                         "election: on a Redis Cluster a name must not begin with \"}\" (an empty hash tag "
                         "would spread its keys)");
    }
    return EA_OK;
}

/* --- Building keys --- */

static char *put(char *out, struct str s)
{
    if (s.n > 0) {
        memcpy(out, s.p, s.n);
    }
    return out + s.n;
}

static char *put_name(const struct redis_keys *keys, struct str election, char *out)
{
    if (name_is_hash_tag(keys)) {
        *out++ = '{';
    }
    out = put(out, election);
    if (name_is_hash_tag(keys)) {
        *out++ = '}';
    }
    return out;
}

static char *put_tag(char *out, uint32_t tag)
{
    *out++ = '{';
    out += str_from_u64(tag, out);
    *out++ = '}';
    return out;
}

/* Writes the part of the key that precedes the election name. */
static char *put_head(const struct redis_keys *keys, enum redis_key which, struct str kind, char *out)
{
    out = put(out, keys->prefix);
    *out++ = SEPARATOR;
    if (which != REDIS_KEY_LEASE || !has_short_lease_key(keys, kind)) {
        out = put(out, segments[which]);
        *out++ = SEPARATOR;
        out = put(out, kind);
        *out++ = SEPARATOR;
    }
    return out;
}

/*
 * Writes a key such as PREFIX/fence/{TAG}/KIND/NAME. TAG is chosen so that the key is in the same cluster
 * slot as the election's lease key, which has no hash tag in this layout.
 */
static size_t write_with_slot_tag(const struct redis_keys *keys, enum redis_key which, struct str kind,
                                  struct str election, char *out)
{
    uint32_t tag = keys->slot_tags[redis_slot_of(keys, kind, election)];
    char *end = put(out, keys->prefix);
    *end++ = SEPARATOR;
    end = put(end, segments[which]);
    *end++ = SEPARATOR;
    end = put_tag(end, tag);
    *end++ = SEPARATOR;
    end = put(end, kind);
    *end++ = SEPARATOR;
    return (size_t)(put(end, election) - out);
}

size_t redis_key_write(const struct redis_keys *keys, enum redis_key which, struct str kind,
                       struct str election, char *out)
{
    if (which != REDIS_KEY_LEASE && keys->is_cluster && !name_is_hash_tag(keys)) {
        return write_with_slot_tag(keys, which, kind, election, out);
    }
    char *end = put_name(keys, election, put_head(keys, which, kind, out));
    return (size_t)(end - out);
}

static size_t write_info(const struct redis_keys *keys, struct str segment, uint32_t tag, char *out)
{
    char *end = put(put(put(out, keys->prefix), STR("/info/")), segment);
    if (keys->is_cluster) {
        *end++ = SEPARATOR;
        end = put_tag(end, tag);
    }
    return (size_t)(end - out);
}

size_t redis_key_write_node(const struct redis_keys *keys, uint32_t tag, char *out)
{
    return write_info(keys, STR("node"), tag, out);
}

size_t redis_key_write_probe(const struct redis_keys *keys, uint32_t tag, char *out)
{
    return write_info(keys, STR("probe"), tag, out);
}

size_t redis_key_write_copy_lock(const struct redis_keys *keys, uint32_t tag, char *out)
{
    return write_info(keys, STR("copy"), tag, out);
}

size_t redis_key_write_copy_stamp(const struct redis_keys *keys, uint32_t tag, char *out)
{
    return write_info(keys, STR("copied"), tag, out);
}

/* --- Finding elections by their keys --- */

/* Escapes the glob characters in `s`, so that SCAN MATCH compares it literally. */
static char *put_glob_escaped(char *out, struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        if (strchr("*?[]^\\", s.p[i]) != NULL) {
            *out++ = '\\';
        }
        *out++ = s.p[i];
    }
    return out;
}

size_t redis_key_write_prefix_pattern(const struct redis_keys *keys, char *out)
{
    return (size_t)(put(put_glob_escaped(out, keys->prefix), STR("/*")) - out);
}

/* Removes the braces that enclose the name in cluster mode. Returns false if they are missing. */
static bool strip_hash_tag(const struct redis_keys *keys, struct str *election)
{
    if (!name_is_hash_tag(keys)) {
        return true;
    }
    if (election->n < 3 || election->p[0] != '{' || election->p[election->n - 1] != '}') {
        return false;
    }
    *election = (struct str){election->p + 1, election->n - 2};
    return true;
}

/*
 * The pattern normally matches the lease keys, PREFIX/lease/KIND/NAME. In the flat layout, the lease keys of
 * the default kind are PREFIX/NAME, and no pattern matches only those. Such elections are found by the keys
 * that hold their tokens, `PREFIX/tenure/KIND/NAME`. The glob [lt]e* matches both `lease` and `tenure`.
 */
size_t redis_key_write_names_pattern(const struct redis_keys *keys, char *out)
{
    bool short_keys = has_short_lease_key(keys, STR(KIND_DEFAULT));
    return (size_t)(put(put_glob_escaped(out, keys->prefix), short_keys ? STR("/[lt]e*") : STR("/lease/*")) -
                    out);
}

/* Removes `segment` and the following slash from the start of *rest. Returns false if they are not there. */
static bool skip_segment(struct str *rest, struct str segment)
{
    bool present = rest->n > segment.n && str_starts(*rest, segment) && rest->p[segment.n] == SEPARATOR;
    size_t n = present ? segment.n + 1 : 0;
    *rest = (struct str){rest->p + n, rest->n - n};
    return present;
}

bool redis_key_is(const struct redis_keys *keys, enum redis_key which, struct str key)
{
    return skip_segment(&key, keys->prefix) && skip_segment(&key, segments[which]);
}

struct str redis_key_convert(const struct redis_keys *keys, enum redis_key from, struct str key,
                             enum redis_key to, char *out)
{
    size_t start = keys->prefix.n + 1;
    size_t end = start + segments[from].n;
    if (end > key.n || key.n - segments[from].n + segments[to].n > REDIS_KEY_BYTES_MAX) {
        return STR("");
    }
    const char *at =
        put(put(put(out, str_from(key.p, start)), segments[to]), str_from(key.p + end, key.n - end));
    return str_from(out, (size_t)(at - out));
}

bool redis_key_parse_names(const struct redis_keys *keys, struct str key, struct str *kind,
                           struct str *election)
{
    struct str rest = key;
    struct error ignored;
    if (!skip_segment(&rest, keys->prefix)) {
        return false;
    }
    bool is_grant_key = skip_segment(&rest, segments[REDIS_KEY_GRANT]);
    if ((!is_grant_key && !skip_segment(&rest, segments[REDIS_KEY_LEASE])) ||
        !str_split(&rest, SEPARATOR, kind) || rest.p == NULL || name_check_kind(*kind, &ignored) != EA_OK ||
        has_short_lease_key(keys, *kind) != is_grant_key) {
        return false;
    }
    *election = rest;
    return strip_hash_tag(keys, election) && name_check("election", *election, &ignored) == EA_OK &&
           redis_keys_check_name(keys, *kind, *election, &ignored) == EA_OK;
}

size_t redis_key_write_checkpoints_pattern(const struct redis_keys *keys, char *out)
{
    char *end = put(put(put_glob_escaped(out, keys->prefix), STR("/")), segments[REDIS_KEY_CHECKPOINT]);
    return (size_t)(put(end, STR("/*")) - out);
}

bool redis_key_parse_checkpoint(const struct redis_keys *keys, struct str key, struct str *kind,
                                struct str *election)
{
    struct str slot_tag;
    *election = key;
    return skip_segment(election, keys->prefix) && skip_segment(election, segments[REDIS_KEY_CHECKPOINT]) &&
           (!keys->is_cluster || name_is_hash_tag(keys) || str_split(election, SEPARATOR, &slot_tag)) &&
           str_split(election, SEPARATOR, kind) && name_check_kind(*kind, NULL) == EA_OK &&
           strip_hash_tag(keys, election) && name_check("election", *election, NULL) == EA_OK &&
           redis_keys_check_name(keys, *kind, *election, NULL) == EA_OK;
}

/* --- Slots and shards --- */

/*
 * CRC16-CCITT with the polynomial 0x1021, as in the Redis Cluster specification ("Key distribution model").
 */
static uint16_t crc16(struct str s)
{
    uint16_t crc = 0;
    for (size_t i = 0; i < s.n; i++) {
        crc = (uint16_t)(crc ^ (uint16_t)((unsigned char)s.p[i] << 8));
        for (int bit = 0; bit < 8; bit++) {
            crc = (uint16_t)((crc & 0x8000) != 0 ? (crc << 1) ^ 0x1021 : crc << 1);
        }
    }
    return crc;
}

unsigned redis_slot(struct str key)
{
    const char *open = key.n > 0 ? memchr(key.p, '{', key.n) : NULL;
    if (open != NULL) {
        size_t left = key.n - (size_t)(open - key.p) - 1;
        const char *close = memchr(open + 1, '}', left);
        if (close != NULL && close > open + 1) {
            key = (struct str){open + 1, (size_t)(close - open) - 1};
        }
    }
    return crc16(key) % REDIS_SLOTS;
}

unsigned redis_slot_of(const struct redis_keys *keys, struct str kind, struct str election)
{
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write(keys, REDIS_KEY_LEASE, kind, election, key);
    return redis_slot((struct str){key, n});
}

void redis_slot_tags(uint32_t *tags)
{
    char digits[20];
    unsigned found = 0;
    memset(tags, 0xFF, REDIS_SLOTS * sizeof *tags);
    for (uint32_t number = 0; found < REDIS_SLOTS; number++) {
        size_t n = str_from_u64(number, digits);
        unsigned slot = crc16((struct str){digits, n}) % REDIS_SLOTS;
        if (tags[slot] == UINT32_MAX) {
            tags[slot] = number;
            found++;
        }
    }
}

uint64_t redis_hash(struct str kind, struct str election)
{
    char text[KIND_BYTES_MAX + NAME_BYTES_MAX + 1];
    assert(kind.n + election.n + 1 <= sizeof text);
    char *end = put(text, kind);
    *end++ = SEPARATOR; /* unambiguous, because a kind cannot contain a slash */
    end = put(end, election);
    return XXH64(text, (size_t)(end - text), 0);
}

unsigned redis_shard_of(const struct redis_keys *keys, struct str kind, struct str election, unsigned n)
{
    if (keys->layout == REDIS_SHARED) {
        char key[REDIS_KEY_BYTES_MAX];
        size_t length = redis_key_write(keys, REDIS_KEY_LEASE, kind, election, key);
        return crc16((struct str){key, length}) % n;
    }
    return (unsigned)((redis_hash(kind, election) >> 32) * n >> 32);
}
