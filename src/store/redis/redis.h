/*
 * The Redis store, which runs a quorum protocol over independent Redis servers. Use it through store/store.h,
 * which specifies ownership and threading. DESIGN.md describes its layers.
 */
#pragma once

#include "store/driver.h"

extern const struct store_ops store_redis_ops;
