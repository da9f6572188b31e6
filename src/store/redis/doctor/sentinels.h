/* Examines every Sentinel of one URL, over the connections of its resolver. */
#pragma once

#include "store/redis/conn/resolver.h"
#include "store/redis/doctor/examine.h"

struct sentinel_facts {
    struct redis_call call;
    bool queried;
    struct error denied;    /* a diagnostic command failed */
    struct error no_quorum; /* from SENTINEL CKQUORUM */
    uint64_t id;            /* hash of SENTINEL MYID; 0: unknown */
    /* From SENTINEL MASTER. */
    bool primary_down;
    uint64_t down_after_ms;
    uint64_t other_sentinels;
    uint64_t replicas;
};

/* Queries the Sentinels that have connected. Returns true once each has replied or failed. */
bool sentinels_examine(struct sentinel_facts *facts, size_t n, struct redis_resolver *resolver);

void sentinels_report(const struct sentinel_facts *facts, const struct sentinel_vote *votes,
                      const struct redis_url *url, const struct redis_examine_options *options);
