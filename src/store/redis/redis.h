/*
 * The Redis store: a quorum over independent Redis servers. The protocol is
 * store/redis/quorum; this room moves its commands. worker/state.h names the parts.
 */
#pragma once

#include "store/driver.h"

extern const struct store_ops store_redis_ops;
