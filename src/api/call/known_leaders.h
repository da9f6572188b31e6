/*
 * Remembers the candidates that this agent has recently seen as leaders, so that a campaign that only renews a
 * lease can be recognized without a request to the store.
 *
 * The table has a fixed size, and can forget an entry or keep an outdated one. That affects only the order of
 * requests under overload. The API owns one instance. Thread-safe and lock-free.
 */
#pragma once

#include "base/clock.h"
#include "base/str.h"

struct known_leaders;

struct known_leaders *known_leaders_new(uint64_t seed);
void known_leaders_free(struct known_leaders *leaders);

/* Returns the key of a candidacy for the functions below. */
uint64_t known_leaders_key(const struct known_leaders *leaders, struct str kind, struct str election,
                           struct str candidate);

/*
 * Records a lease until it expires. A new lease never displaces one that was renewed, so a flood of new
 * elections cannot push out the established leaders.
 */
void known_leaders_add(struct known_leaders *leaders, uint64_t key, bool is_renewal, struct mono expires,
                       struct mono now);
void known_leaders_remove(struct known_leaders *leaders, uint64_t key);
bool known_leaders_has(const struct known_leaders *leaders, uint64_t key, struct mono now);
