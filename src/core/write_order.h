/*
 * The order of the checkpoint writes under one lease (C1 and C2 in DESIGN.md). A client numbers its writes, and a
 * store keeps one *position* for the lease:
 *
 *   0        No write had a sequence number.
 *   2N       The last write had the sequence number N.
 *   2N + 1   A write without a number has followed it, so even a copy of write N is outdated.
 *
 * Any thread can call these functions.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"

/* Positions must be exact in Lua, which uses doubles. */
#define WRITE_SEQUENCE_LIMIT (UINT64_C(1) << 52)

/* Returns whether a write must have no effect at this position. */
bool write_order_is_overtaken(uint64_t position, uint64_t sequence);
/* Returns the position after a write that is not overtaken. */
uint64_t write_order_advance(uint64_t position, uint64_t sequence);

/*
 * Returns the sequence number for this process's next write. It follows the time, which also orders the writes of
 * other processes under the same lease, but increases even if the clock is set back.
 */
uint64_t write_order_next_sequence(struct wall now);
