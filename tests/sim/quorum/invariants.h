#pragma once

#include "store/redis/quorum/quorum.h"

/* Asserts the invariants that must hold between two calls into the quorum. */
void quorum_check(const struct quorum *q);
