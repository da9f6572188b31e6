/* The messages of `electctl pause`. Stateless. */
#pragma once

#include "electctl/pause/holder.h"

/* Prints one line to standard error, with control characters escaped. */
void pause_report(const char *format, ...) __attribute__((format(printf, 1, 2)));

typedef bool pause_filter(const struct pause_lease *lease, struct mono now);

/*
 * Replaces `out` with the names of the matching leases as a C string, and returns their number. The shards of a
 * group are counted instead of named. `explains` adds what each lease is waiting for.
 */
size_t pause_describe(const struct pause_holder *holder, pause_filter *matches, bool explains,
                      struct buf *out);
