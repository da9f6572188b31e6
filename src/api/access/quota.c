#include "api/access/quota.h"

#include <stdatomic.h>
#include <stdlib.h>

#include <uv.h>

#include "base/map.h"
#include "base/mem.h"

#define SHARDS        64
#define SWEEP_BUCKETS 4 /* How many map buckets are searched for idle callers each time a caller is added. */
#define SECOND_NS     INT64_C(1000000000)

enum resource { STREAM, CONNECTION, SPARE, RESOURCES };

/*
 * Two token buckets for rate limiting. The capacity of each is the number of calls allowed per second.
 * Instead of a token count, each bucket stores the time at which it will have refilled completely.
 */
struct quota_buckets {
    atomic_int_least64_t full_ns[2]; /* Index 1 is for renewals, and index 0 for all other calls. */
};

struct quota_caller {
    struct map_node node; /* The node's hash is the caller's key. */
    struct quota_buckets buckets;
    unsigned held[RESOURCES];
};

struct quota_shard {
    uv_mutex_t lock;
    struct map callers;
    uint64_t cursor; /* Where the next sweep for idle callers continues. */
    int64_t now_ns;  /* Time of the latest call that was counted against a rate. */
};

struct quotas {
    struct quota_buckets buckets;
    atomic_uint_least64_t per_s; /* The last rate limit that was applied to `buckets`, to detect a change. */
    atomic_uint held[RESOURCES];
    struct quota_shard shards[SHARDS];
};

struct quotas *quotas_new(void)
{
    struct quotas *quotas = mem_zalloc(sizeof *quotas);
    for (size_t i = 0; i < SHARDS; i++) {
        if (uv_mutex_init(&quotas->shards[i].lock) != 0) {
            abort(); /* Out of memory. */
        }
        map_init(&quotas->shards[i].callers);
    }
    return quotas;
}

static void drop(struct map_node *node, void *arg)
{
    struct quota_shard *shard = arg;
    map_remove(&shard->callers, node);
    mem_free(CONTAINER_OF(node, struct quota_caller, node));
}

void quotas_free(struct quotas *quotas)
{
    for (size_t i = 0; i < SHARDS; i++) {
        struct quota_shard *shard = &quotas->shards[i];
        while (shard->callers.nodes > 0) {
            shard->cursor = map_scan(&shard->callers, shard->cursor, drop, shard);
        }
        map_fini(&shard->callers);
        uv_mutex_destroy(&shard->lock);
    }
    mem_free(quotas);
}

static void drop_if_idle(struct map_node *node, void *arg)
{
    const struct quota_shard *shard = arg;
    const struct quota_caller *caller = CONTAINER_OF(node, struct quota_caller, node);
    if (caller->held[STREAM] + caller->held[CONNECTION] + caller->held[SPARE] == 0 &&
        caller->buckets.full_ns[0] <= shard->now_ns && caller->buckets.full_ns[1] <= shard->now_ns) {
        drop(node, arg);
    }
}

static struct quota_shard *lock_shard(struct quotas *quotas, uint64_t caller_key)
{
    /* Use the high bits of the key, because the map uses the low bits. */
    struct quota_shard *shard = &quotas->shards[(caller_key >> 32) % SHARDS];
    uv_mutex_lock(&shard->lock);
    return shard;
}

static struct quota_caller *find_or_add(struct quota_shard *shard, uint64_t caller_key)
{
    struct map_node *node = map_first(&shard->callers, caller_key);
    if (node != NULL) {
        return CONTAINER_OF(node, struct quota_caller, node);
    }
    for (int i = 0; i < SWEEP_BUCKETS && shard->callers.nodes > 0; i++) {
        shard->cursor = map_scan(&shard->callers, shard->cursor, drop_if_idle, shard);
    }
    struct quota_caller *caller = mem_zalloc(sizeof *caller);
    map_add(&shard->callers, &caller->node, caller_key);
    return caller;
}

static bool bucket_take(atomic_int_least64_t *bucket, uint64_t per_s, struct mono now)
{
    int64_t now_ns = now.us * 1000;
    int64_t cost_ns = per_s < (uint64_t)SECOND_NS ? SECOND_NS / (int64_t)per_s : 0;
    int64_t full_ns = atomic_load_explicit(bucket, memory_order_relaxed);
    int64_t next_ns;
    do {
        next_ns = (full_ns > now_ns ? full_ns : now_ns) + cost_ns;
        if (next_ns - now_ns > SECOND_NS) {
            return false;
        }
    } while (!atomic_compare_exchange_weak_explicit(bucket, &full_ns, next_ns, memory_order_relaxed,
                                                    memory_order_relaxed));
    return true;
}

bool quota_take(struct quotas *quotas, uint64_t caller_key, bool is_renewal, uint64_t per_s, struct mono now)
{
    if (per_s == 0) {
        return true;
    }
    struct quota_shard *shard = lock_shard(quotas, caller_key);
    shard->now_ns = now.us * 1000;
    bool taken = bucket_take(&find_or_add(shard, caller_key)->buckets.full_ns[is_renewal], per_s, now);
    uv_mutex_unlock(&shard->lock);
    return taken;
}

bool quota_take_shared(struct quotas *quotas, bool is_renewal, uint64_t per_s, struct mono now)
{
    if (per_s == 0) {
        return true;
    }
    if (atomic_load(&quotas->per_s) != per_s) {
        atomic_store(&quotas->per_s, per_s);
        atomic_store(&quotas->buckets.full_ns[0], 0);
        atomic_store(&quotas->buckets.full_ns[1], 0);
    }
    return bucket_take(&quotas->buckets.full_ns[is_renewal], per_s, now);
}

static void release(struct quotas *quotas, uint64_t caller_key, enum resource resource)
{
    struct quota_shard *shard = lock_shard(quotas, caller_key);
    find_or_add(shard, caller_key)->held[resource]--;
    uv_mutex_unlock(&shard->lock);
    (void)atomic_fetch_sub_explicit(&quotas->held[resource], 1, memory_order_relaxed);
}

static enum quota_result acquire(struct quotas *quotas, uint64_t caller_key, enum resource resource,
                                 uint32_t limit_per_caller, uint32_t total_limit)
{
    struct quota_shard *shard = lock_shard(quotas, caller_key);
    unsigned by_caller = find_or_add(shard, caller_key)->held[resource]++;
    uv_mutex_unlock(&shard->lock);
    unsigned total = atomic_fetch_add_explicit(&quotas->held[resource], 1, memory_order_relaxed);
    enum quota_result result = limit_per_caller != 0 && by_caller >= limit_per_caller ? QUOTA_CALLER_LIMIT
                               : total_limit != 0 && total >= total_limit             ? QUOTA_TOTAL_LIMIT
                                                                                      : QUOTA_OK;
    if (result != QUOTA_OK) {
        release(quotas, caller_key, resource);
    }
    return result;
}

enum quota_result quota_acquire_stream(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                                       uint32_t total_limit)
{
    return acquire(quotas, caller_key, STREAM, limit_per_caller, total_limit);
}

void quota_release_stream(struct quotas *quotas, uint64_t caller_key)
{
    release(quotas, caller_key, STREAM);
}

enum quota_result quota_acquire_connection(struct quotas *quotas, uint64_t caller_key,
                                           uint32_t limit_per_caller, uint32_t total_limit)
{
    return acquire(quotas, caller_key, CONNECTION, limit_per_caller, total_limit);
}

void quota_release_connection(struct quotas *quotas, uint64_t caller_key)
{
    release(quotas, caller_key, CONNECTION);
}

bool quota_acquire_spare(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                         uint32_t total_limit)
{
    return acquire(quotas, caller_key, SPARE, limit_per_caller, total_limit) == QUOTA_OK;
}

void quota_release_spare(struct quotas *quotas, uint64_t caller_key)
{
    release(quotas, caller_key, SPARE);
}

unsigned quota_caller_connections(struct quotas *quotas, uint64_t caller_key)
{
    struct quota_shard *shard = lock_shard(quotas, caller_key);
    unsigned n = find_or_add(shard, caller_key)->held[CONNECTION];
    uv_mutex_unlock(&shard->lock);
    return n;
}

unsigned quota_all_connections(const struct quotas *quotas)
{
    return atomic_load_explicit(&quotas->held[CONNECTION], memory_order_relaxed);
}
