/*
 * This node's lease deadline and fencing token. The loop's thread writes them. election_is_leader(),
 * election_revision() and on_start's context read them on any thread without a lock.
 *
 * library.c maps the struct on a page that fork() wipes, so a child process reads zeros and never leads.
 *
 * A reader that finds the deadline expired sets it to 0. This ends the leadership permanently, even if a
 * renewal succeeds later. Without this rule, on_start could return because of the expired deadline, and the
 * node would keep renewing a lease while doing no work.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/clock.h"

/* The lease as other threads see it. In a forked child, all members are zero. */
struct shared_lease {
    _Atomic uint64_t is_creator; /* 1 in the process that called election_run() */
    _Atomic int64_t deadline_us;
    _Atomic uint64_t token;
};

/* --- called on the loop's thread --- */

/*
 * Publishes the deadline and token of a new leadership.
 *
 * `until` must differ from the deadline of every earlier leadership, because readers use the deadline to
 * detect a concurrent change. A reader loads the deadline, the token, and the deadline again. It retries if
 * the two deadlines differ.
 */
void shared_lease_begin(struct shared_lease *lease, struct mono until, uint64_t token);

/*
 * Moves the deadline to `until` and returns true. If the previous deadline has already expired, ends the
 * leadership and returns false. The deadline has expired if `now` has reached it, or if a reader has already
 * found it expired.
 */
bool shared_lease_renew(struct shared_lease *lease, struct mono until, struct mono now);

void shared_lease_end(struct shared_lease *lease);

/* --- called on any thread --- */

/*
 * Returns the lease deadline, or 0 if the deadline has passed. Once the result is 0, it stays 0 until the
 * next shared_lease_begin().
 */
int64_t shared_lease_deadline_us(struct shared_lease *lease, struct mono now);

/* Returns the fencing token, or 0 if the deadline has passed. */
uint64_t shared_lease_token(struct shared_lease *lease, struct mono now);

bool shared_lease_is_forked(const struct shared_lease *lease);
