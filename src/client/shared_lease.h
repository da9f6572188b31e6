/*
 * This node's lease deadline and fencing token. The loop's thread writes them. election_is_leader(),
 * election_revision() and on_start's context read them on any thread without a lock.
 *
 * library.c maps the struct on a page that fork() wipes, so a child process reads zeros and never leads.
 *
 * Once any reader has seen the deadline pass, the leadership has ended for good, and a late renewal does not
 * restore it. Otherwise on_start could see the end and return, while the node kept the lease with no work
 * running.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

/* The lease as other threads see it. In a forked child, all members are zero. */
struct shared_lease {
    _Atomic uint64_t is_creator; /* 1 in the process that created the instance */
    _Atomic int64_t deadline_us;
    _Atomic uint64_t token;
};

/* --- called on the loop's thread --- */

/*
 * Publishes the deadline and token of a new leadership. `until` must differ from the deadlines of earlier
 * leaderships: a reader loads the deadline before and after the token, and trusts the token if both loads
 * agree.
 */
void shared_lease_begin(struct shared_lease *lease, struct mono until, uint64_t token);

/*
 * Moves the deadline to `until`. Returns false and ends the leadership instead if the previous deadline is
 * not after `now`, or if a reader has already seen it pass.
 */
bool shared_lease_renew(struct shared_lease *lease, struct mono until, struct mono now);

void shared_lease_end(struct shared_lease *lease);

/* --- called on any thread --- */

/*
 * Returns the deadline, or 0 if it has passed. After returning 0, it keeps doing so until the next leadership
 * begins.
 */
int64_t shared_lease_deadline_us(struct shared_lease *lease, struct mono now);

/* Returns the fencing token, or 0 if the deadline has passed. */
uint64_t shared_lease_token(struct shared_lease *lease, struct mono now);

bool shared_lease_is_forked(const struct shared_lease *lease);
