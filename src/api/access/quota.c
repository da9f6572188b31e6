#include "api/access/quota.h"

#include <stdatomic.h>

#include "base/mem.h"

#define PLACES    16384 /* a power of two */
#define SECOND_NS INT64_C(1000000000)

/* What a caller has several of at a time. */
enum thing { LASTING, CONNECTION, SPARE, THINGS };

struct place {
    atomic_int_least64_t full_ns[2]; /* as in struct rate; [1]: of extensions */
    atomic_uint has[THINGS];
};

struct quotas {
    atomic_uint all[THINGS];
    struct place places[PLACES];
};

struct quotas *quotas_new(void)
{
    return mem_zalloc(sizeof(struct quotas)); /* untouched pages cost nothing */
}

void quotas_free(struct quotas *quotas)
{
    mem_free(quotas);
}

static struct place *place_of(struct quotas *quotas, uint64_t who)
{
    return &quotas->places[who & (PLACES - 1)];
}

bool quota_take(struct quotas *quotas, uint64_t who, bool extends, uint64_t per_s, struct mono now)
{
    if (per_s == 0) {
        return true;
    }
    atomic_int_least64_t *place = &place_of(quotas, who)->full_ns[extends];
    int64_t now_ns = now.us * 1000;
    int64_t cost_ns = per_s < (uint64_t)SECOND_NS ? SECOND_NS / (int64_t)per_s : 0;
    int64_t full_ns = atomic_load_explicit(place, memory_order_relaxed);
    int64_t next_ns;
    do {
        next_ns = (full_ns > now_ns ? full_ns : now_ns) + cost_ns;
        if (next_ns - now_ns > SECOND_NS) {
            return false;
        }
    } while (!atomic_compare_exchange_weak_explicit(place, &full_ns, next_ns, memory_order_relaxed,
                                                    memory_order_relaxed));
    return true;
}

static void give_back(struct quotas *quotas, uint64_t who, enum thing thing)
{
    (void)atomic_fetch_sub_explicit(&place_of(quotas, who)->has[thing], 1, memory_order_relaxed);
    (void)atomic_fetch_sub_explicit(&quotas->all[thing], 1, memory_order_relaxed);
}

static enum quota_verdict take(struct quotas *quotas, uint64_t who, enum thing thing, uint32_t most,
                               uint32_t most_all)
{
    unsigned own = atomic_fetch_add_explicit(&place_of(quotas, who)->has[thing], 1, memory_order_relaxed);
    unsigned all = atomic_fetch_add_explicit(&quotas->all[thing], 1, memory_order_relaxed);
    enum quota_verdict verdict = most != 0 && own >= most           ? QUOTA_CALLER
                                 : most_all != 0 && all >= most_all ? QUOTA_ALL
                                                                    : QUOTA_FINE;
    if (verdict != QUOTA_FINE) {
        give_back(quotas, who, thing);
    }
    return verdict;
}

enum quota_verdict quota_begin(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all)
{
    return take(quotas, who, LASTING, most, most_all);
}

void quota_end(struct quotas *quotas, uint64_t who)
{
    give_back(quotas, who, LASTING);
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
