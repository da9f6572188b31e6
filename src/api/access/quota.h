/*
 * Counts request rates, streams and connections, per caller and in total. A caller is identified by a
 * 64-bit key and forgotten once it is idle. Thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

struct quotas;

struct quotas *quotas_new(void);
void quotas_free(struct quotas *quotas);

/* One more call at `now`, at `per_s` calls a second; 0: no limit. Extensions are counted apart from all else, so that nobody's
 * questions cost a leader its term. */
bool quota_take(struct quotas *quotas, uint64_t caller_key, bool is_renewal, uint64_t per_s, struct mono now);

/* The same for the whole agent's rate. A change of `per_s` refills the bucket. */
bool quota_take_shared(struct quotas *quotas, bool is_renewal, uint64_t per_s, struct mono now);

enum quota_result { QUOTA_OK, QUOTA_CALLER_LIMIT, QUOTA_TOTAL_LIMIT };

/* One more call that lasts, where a caller may have `limit_per_caller`, and all together `total_limit`; 0: no limit. What was taken is given
 * back by quota_release_stream(). */
enum quota_result quota_acquire_stream(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                                       uint32_t total_limit);
void quota_release_stream(struct quotas *quotas, uint64_t caller_key);

/* The same of connections; and of those few that are let in over a limit, for a moment: false if there are enough of them. */
enum quota_result quota_acquire_connection(struct quotas *quotas, uint64_t caller_key,
                                           uint32_t limit_per_caller, uint32_t total_limit);
void quota_release_connection(struct quotas *quotas, uint64_t caller_key);
bool quota_acquire_spare(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                         uint32_t total_limit);
void quota_release_spare(struct quotas *quotas, uint64_t caller_key);
