/*
 * Seeded pseudorandom numbers (xoshiro256**) for jitter, simulations and hash seeds. Do not use them for
 * secrets. The caller owns the generator, which is not thread-safe.
 */
#pragma once

#include <stdint.h>

struct rng {
    uint64_t s[4];
};

/* The same seed gives the same numbers, on every machine. */
void rng_seed(struct rng *rng, uint64_t seed);

/* Seeds the generator with getrandom(). Aborts if that fails. */
void rng_seed_system(struct rng *rng);

uint64_t rng_next(struct rng *rng);

/* Returns a uniform value in [0, bound). `bound` must be positive. */
uint64_t rng_below(struct rng *rng, uint64_t bound);

/* Returns a uniform value from `low` to `high`, inclusive. */
int64_t rng_range(struct rng *rng, int64_t low, int64_t high);

/*
 * Returns a retry delay with exponential backoff and jitter. The nominal delay is `first`, doubled
 * `doublings` times and capped at `max`. The result is uniform between half of that delay and all of it,
 * in the unit of the arguments. `first` must be positive.
 */
int64_t rng_backoff(struct rng *rng, int64_t first, int64_t max, uint64_t doublings);
