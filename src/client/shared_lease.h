/*
 * How long this node leads, and with which token: what election_is_leader(), election_revision() and on_start's context
 * read on any thread without a lock. On a page of its own that a fork empties: a child reads zeros, which is nobody's
 * leadership.
 *
 * Once a deadline has passed and somebody was told so, the leadership is over for good: a renewal that comes later does
 * not bring it back. Otherwise on_start could see the end and return, and the node would lead on with nobody at work.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

/* All zeros: no leadership, in a child of the process that set `is_creator`. */
struct shared_lease {
    _Atomic uint64_t is_creator; /* 1 in the process that made it */
    _Atomic int64_t deadline_us;
    _Atomic uint64_t token;
};

/* --- the loop's thread --- */

/* A deadline is never used twice, so that a reader that finds it unchanged has read its token. */
void shared_lease_begin(struct shared_lease *lease, struct mono until, uint64_t token);

/* False: the deadline before was over at `now`, or seen to be over; there is no leadership any more. */
bool shared_lease_renew(struct shared_lease *lease, struct mono until, struct mono now);

void shared_lease_end(struct shared_lease *lease);

/* --- any thread --- */

/* The deadline, or 0 if there is none after `now`; then it stays 0 until the next leadership. */
int64_t shared_lease_deadline_us(struct shared_lease *lease, struct mono now);

/* The token of the leadership, 0 where shared_lease_deadline_us() is. */
uint64_t shared_lease_token(struct shared_lease *lease, struct mono now);

bool shared_lease_is_forked(const struct shared_lease *lease);
