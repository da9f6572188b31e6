#include "client/shared_lease.h"

void shared_lease_begin(struct shared_lease *lease, struct mono until, uint64_t token)
{
    /* Clear the deadline first, so that no reader pairs the new token with the old deadline. */
    atomic_store_explicit(&lease->deadline_us, 0, memory_order_seq_cst);
    atomic_store_explicit(&lease->token, token, memory_order_seq_cst);
    atomic_store_explicit(&lease->deadline_us, until.us, memory_order_seq_cst);
}

bool shared_lease_renew(struct shared_lease *lease, struct mono until, struct mono now)
{
    int64_t old = atomic_load_explicit(&lease->deadline_us, memory_order_seq_cst);
    if (old == 0 || now.us >= old) {
        shared_lease_end(lease);
        return false;
    }
    /*
     * A reader that finds the deadline expired sets it to 0. If that has happened since the load above, this
     * exchange fails and the leadership stays ended.
     */
    return atomic_compare_exchange_strong_explicit(&lease->deadline_us, &old, until.us, memory_order_seq_cst,
                                                   memory_order_seq_cst);
}

void shared_lease_end(struct shared_lease *lease)
{
    atomic_store_explicit(&lease->deadline_us, 0, memory_order_seq_cst);
}

int64_t shared_lease_deadline_us(struct shared_lease *lease, struct mono now)
{
    int64_t until = atomic_load_explicit(&lease->deadline_us, memory_order_acquire);
    while (until != 0 && now.us >= until) {
        if (atomic_compare_exchange_weak_explicit(&lease->deadline_us, &until, 0, memory_order_seq_cst,
                                                  memory_order_acquire)) {
            until = 0;
        }
    }
    return until;
}

uint64_t shared_lease_token(struct shared_lease *lease, struct mono now)
{
    for (;;) {
        int64_t until = shared_lease_deadline_us(lease, now);
        uint64_t token = atomic_load_explicit(&lease->token, memory_order_seq_cst);
        if (until == 0) {
            return 0;
        }
        if (atomic_load_explicit(&lease->deadline_us, memory_order_seq_cst) == until) {
            /* The deadline is unchanged, so `token` and `until` are from the same leadership. */
            return token;
        }
    }
}

bool shared_lease_is_forked(const struct shared_lease *lease)
{
    return atomic_load_explicit(&lease->is_creator, memory_order_relaxed) == 0;
}
