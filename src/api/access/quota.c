#include "api/access/quota.h"

#include <stdatomic.h>
#include <stdlib.h>

#include <uv.h>

#include "base/map.h"
#include "base/mem.h"

#define SHARDS        64
#define SWEEP_BUCKETS 4 /* checked for idle callers whenever a caller is added */
#define SECOND_NS     INT64_C(1000000000)

enum resource { STREAM, CONNECTION, SPARE, RESOURCES };

/* Two token buckets that each hold one second of calls, stored as the time when they are full again. */
struct buckets {
    atomic_int_least64_t full_ns[2]; /* [1] is for renewals */
};

struct caller {
    struct map_node node; /* its hash is the caller's key */
    struct buckets buckets;
    unsigned held[RESOURCES];
};

struct shard {
    uv_mutex_t lock;
    struct map callers;
    uint64_t cursor; /* of the sweep */
    int64_t now_ns;  /* time of the latest rate-limited call */
};

struct quotas {
    struct buckets buckets;
    atomic_uint_least64_t per_s; /* the rate that `buckets` was filled at */
    atomic_uint held[RESOURCES];
    struct shard shards[SHARDS];
};

struct quotas *quotas_new(void)
{
    struct quotas *quotas = mem_zalloc(sizeof *quotas);
    for (size_t i = 0; i < SHARDS; i++) {
        if (uv_mutex_init(&quotas->shards[i].lock) != 0) {
            abort(); /* out of memory */
        }
        map_init(&quotas->shards[i].callers);
    }
    return quotas;
}

static void drop(struct map_node *node, void *arg)
{
    struct shard *shard = arg;
    map_remove(&shard->callers, node);
    mem_free(CONTAINER_OF(node, struct caller, node));
}

void quotas_free(struct quotas *quotas)
{
    for (size_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &quotas->shards[i];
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
    const struct shard *shard = arg;
    const struct caller *caller = CONTAINER_OF(node, struct caller, node);
    if (caller->held[STREAM] + caller->held[CONNECTION] + caller->held[SPARE] == 0 &&
        caller->buckets.full_ns[0] <= shard->now_ns && caller->buckets.full_ns[1] <= shard->now_ns) {
        drop(node, arg);
    }
}

static struct shard *lock_shard(struct quotas *quotas, uint64_t who)
{
    struct shard *shard = &quotas->shards[(who >> 32) % SHARDS]; /* the map uses the low bits */
    uv_mutex_lock(&shard->lock);
    return shard;
}

static struct caller *find_or_add(struct shard *shard, uint64_t who)
{
    struct map_node *node = map_first(&shard->callers, who);
    if (node != NULL) {
        return CONTAINER_OF(node, struct caller, node);
    }
    for (int i = 0; i < SWEEP_BUCKETS && shard->callers.nodes > 0; i++) {
        shard->cursor = map_scan(&shard->callers, shard->cursor, drop_if_idle, shard);
    }
    struct caller *caller = mem_zalloc(sizeof *caller);
    map_add(&shard->callers, &caller->node, who);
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

bool quota_take(struct quotas *quotas, uint64_t who, bool extends, uint64_t per_s, struct mono now)
{
    if (per_s == 0) {
        return true;
    }
    struct shard *shard = lock_shard(quotas, who);
    shard->now_ns = now.us * 1000;
    bool taken = bucket_take(&find_or_add(shard, who)->buckets.full_ns[extends], per_s, now);
    uv_mutex_unlock(&shard->lock);
    return taken;
}

bool quota_take_shared(struct quotas *quotas, bool extends, uint64_t per_s, struct mono now)
{
    if (per_s == 0) {
        return true;
    }
    if (atomic_load(&quotas->per_s) != per_s) {
        atomic_store(&quotas->per_s, per_s);
        atomic_store(&quotas->buckets.full_ns[0], 0);
        atomic_store(&quotas->buckets.full_ns[1], 0);
    }
    return bucket_take(&quotas->buckets.full_ns[extends], per_s, now);
}

static void give_back(struct quotas *quotas, uint64_t who, enum resource resource)
{
    struct shard *shard = lock_shard(quotas, who);
    find_or_add(shard, who)->held[resource]--;
    uv_mutex_unlock(&shard->lock);
    (void)atomic_fetch_sub_explicit(&quotas->held[resource], 1, memory_order_relaxed);
}

static enum quota_verdict take(struct quotas *quotas, uint64_t who, enum resource resource, uint32_t most,
                               uint32_t most_all)
{
    struct shard *shard = lock_shard(quotas, who);
    unsigned own = find_or_add(shard, who)->held[resource]++;
    uv_mutex_unlock(&shard->lock);
    unsigned all = atomic_fetch_add_explicit(&quotas->held[resource], 1, memory_order_relaxed);
    enum quota_verdict verdict = most != 0 && own >= most           ? QUOTA_CALLER
                                 : most_all != 0 && all >= most_all ? QUOTA_ALL
                                                                    : QUOTA_FINE;
    if (verdict != QUOTA_FINE) {
        give_back(quotas, who, resource);
    }
    return verdict;
}

enum quota_verdict quota_begin(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all)
{
    return take(quotas, who, STREAM, most, most_all);
}

void quota_end(struct quotas *quotas, uint64_t who)
{
    give_back(quotas, who, STREAM);
}

enum quota_verdict quota_enter(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all)
{
    return take(quotas, who, CONNECTION, most, most_all);
}

void quota_leave(struct quotas *quotas, uint64_t who)
{
    give_back(quotas, who, CONNECTION);
}

bool quota_enter_spare(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all)
{
    return take(quotas, who, SPARE, most, most_all) == QUOTA_FINE;
}

void quota_leave_spare(struct quotas *quotas, uint64_t who)
{
    give_back(quotas, who, SPARE);
}
