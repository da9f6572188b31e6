/*
 * Examines every Sentinel of one URL, over the connections of its resolver. The caller owns the facts, and
 * calls these functions on the resolver's loop.
 */
#pragma once

#include "store/redis/conn/resolver.h"
#include "store/redis/doctor/examine.h"

struct sentinel_facts {
    struct redis_call call;
    bool queried;
    struct error denied;    /* the error from any diagnostic command that failed, other than NOQUORUM */
    struct error no_quorum; /* the NOQUORUM error from SENTINEL CKQUORUM, if any */
    uint64_t id;            /* a hash of SENTINEL MYID, or 0 if it is unknown */
    /* These fields come from SENTINEL MASTER. */
    bool primary_down;
    uint64_t down_after_ms;
    uint64_t other_sentinels;
    uint64_t replicas;
};

/* Queries the Sentinels that have connected. Returns true once each has replied or failed. */
bool sentinels_examine(struct sentinel_facts *facts, size_t n, struct redis_resolver *resolver);

void sentinels_report(const struct sentinel_facts *facts, const struct sentinel_vote *votes,
                      const struct redis_url *url, const struct redis_examine_options *options);
