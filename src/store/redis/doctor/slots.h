/*
 * Reads the state of every hash slot of one primary for `electctl doctor`, because each slot has its own hold-off.
 * The caller owns the struct, and uses it on the connection's thread.
 */
#pragma once

#include "store/redis/doctor/findings.h"
#include "store/redis/doctor/seeds.h"
#include "store/redis/worker/deployment.h"

struct slot_probe {
    /* The caller sets the fields from here to `done`. */
    struct redis_conn *conn;
    const struct redis_deployment *deployment;
    const struct cluster_primary *primary;
    struct server_facts
        *facts; /* receives the results, and must already have a reading of the server's clock */
    void (*done)(struct slot_probe *probe); /* not called if the connection fails */

    unsigned next_slot;
    unsigned n_pending;
};

void slot_probe_start(struct slot_probe *probe);
