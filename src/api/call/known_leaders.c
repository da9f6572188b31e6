#include "api/call/known_leaders.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "core/election_map.h"

#define BUCKETS 8192
#define WAYS    8 /* The entries of a bucket. */

/* An entry holds the upper half of its key, the bit RENEWED, and its expiry in seconds. */
#define TAG     UINT64_C(0xffffffff00000000)
#define RENEWED UINT64_C(0x80000000)
#define EXPIRY  UINT64_C(0x7fffffff)

struct known_leaders {
    uint64_t seed;
    _Atomic uint64_t buckets[BUCKETS][WAYS];
};

struct known_leaders *known_leaders_new(uint64_t seed)
{
    struct known_leaders *leaders = mem_zalloc(sizeof *leaders);
    leaders->seed = seed;
    return leaders;
}

void known_leaders_free(struct known_leaders *leaders)
{
    mem_free(leaders);
}

uint64_t known_leaders_key(const struct known_leaders *leaders, struct str kind, struct str election,
                           struct str candidate)
{
    return str_hash(candidate, election_hash(kind, election, leaders->seed));
}

static uint64_t seconds_of(struct mono time)
{
    return (uint64_t)(time.us / 1000000) & EXPIRY;
}

static uint64_t entry_at(const struct known_leaders *leaders, uint64_t key, unsigned way)
{
    return atomic_load_explicit(&leaders->buckets[key % BUCKETS][way], memory_order_relaxed);
}

static void set_entry(struct known_leaders *leaders, uint64_t key, unsigned way, uint64_t entry)
{
    atomic_store_explicit(&leaders->buckets[key % BUCKETS][way], entry, memory_order_relaxed);
}

/* Returns WAYS if the key has no entry. */
static unsigned find(const struct known_leaders *leaders, uint64_t key)
{
    unsigned way = 0;
    while (way < WAYS && ((entry_at(leaders, key, way) ^ key) & TAG) != 0) {
        way++;
    }
    return way;
}

static bool is_active(uint64_t entry, struct mono now)
{
    return (entry & EXPIRY) > seconds_of(now);
}

/* Prefers an expired entry, then one that was never renewed, then the earliest expiry. */
static unsigned choose_victim(const struct known_leaders *leaders, uint64_t key, bool is_renewal,
                              struct mono now)
{
    unsigned victim = WAYS;
    uint64_t lowest = is_renewal ? UINT64_MAX : RENEWED;
    for (unsigned way = 0; way < WAYS; way++) {
        uint64_t entry = entry_at(leaders, key, way);
        uint64_t value = is_active(entry, now) ? entry & (RENEWED | EXPIRY) : 0;
        if (value < lowest) {
            lowest = value;
            victim = way;
        }
    }
    return victim;
}

void known_leaders_add(struct known_leaders *leaders, uint64_t key, bool is_renewal, struct mono expires,
                       struct mono now)
{
    uint64_t entry = (key & TAG) | (is_renewal ? RENEWED : 0) | seconds_of(mono_add_ms(expires, 1000));
    unsigned way = find(leaders, key);
    if (way == WAYS) {
        way = choose_victim(leaders, key, is_renewal, now);
    }
    if (way < WAYS) {
        set_entry(leaders, key, way, entry);
    }
}

void known_leaders_remove(struct known_leaders *leaders, uint64_t key)
{
    unsigned way = find(leaders, key);
    if (way < WAYS) {
        set_entry(leaders, key, way, 0);
    }
}

bool known_leaders_has(const struct known_leaders *leaders, uint64_t key, struct mono now)
{
    unsigned way = find(leaders, key);
    return way < WAYS && is_active(entry_at(leaders, key, way), now);
}
