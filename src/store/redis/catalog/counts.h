/*
 * Elections led, per kind, as one lane has granted or extended their tenures: for the metric, it decides
 * nothing. The lane's thread writes; reading is for any thread.
 */
#ifndef EA_STORE_REDIS_TALLY_H
#define EA_STORE_REDIS_TALLY_H

#include <stdint.h>

#include <uv.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/slab.h"
#include "base/str.h"
#include "core/names.h"

#define REDIS_TALLY_KINDS_MAX 100 /* more of them are not counted apart: as the metric has it */

struct redis_tally {
    uv_mutex_t lock; /* of kinds and their counts */
    struct {
        char kind[KIND_BYTES_MAX];
        uint8_t n;
        uint64_t elections;
    } kinds[REDIS_TALLY_KINDS_MAX];
    unsigned n_kinds;
    struct map led; /* by the hash of kind and election */
    struct slab entries;
    uint64_t cursor; /* of the sweep */
};

void redis_tally_init(struct redis_tally *tally);
void redis_tally_fini(struct redis_tally *tally);

/* It is led until then, or by nobody any more. */
void redis_tally_led(struct redis_tally *tally, uint64_t hash, struct str kind, struct mono until);
void redis_tally_ended(struct redis_tally *tally, uint64_t hash);

/* Forgets some of those whose time is over; called now and then. */
void redis_tally_sweep(struct redis_tally *tally, struct mono now);

/* A row for each kind. */
void redis_tally_tell(struct redis_tally *tally, void (*row)(void *arg, struct str kind, uint64_t n),
                      void *arg);

#endif
