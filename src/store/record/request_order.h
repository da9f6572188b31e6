/*
 * The two exceptions to serving an election's requests one at a time, in order of arrival. Both keep the queue of
 * a slow back end from delaying a renewal. The functions change nothing, and run on worker 0.
 */
#pragma once

#include "store/record/internal.h"

/* Returns the link at which a new job belongs. The leader's renewal goes ahead of reads (R13). */
struct cas_job **request_order_position(struct cas_entry *entry, const struct cas_job *job, struct mono now);

/*
 * Returns the next job, starting at `from`, for which the successful write of `written` also counts (R14), or
 * NULL.
 */
struct cas_job *request_order_next_copy(const struct cas_entry *entry, const struct cas_job *written,
                                        struct cas_job *from);
