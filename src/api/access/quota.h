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
bool quota_take(struct quotas *quotas, uint64_t who, bool extends, uint64_t per_s, struct mono now);

/* The same for the whole agent's rate. A change of `per_s` refills the bucket. */
bool quota_take_shared(struct quotas *quotas, bool extends, uint64_t per_s, struct mono now);

enum quota_verdict { QUOTA_FINE, QUOTA_CALLER, QUOTA_ALL };

/* One more call that lasts, where a caller may have `most`, and all together `most_all`; 0: no limit. What was taken is given
 * back by quota_end(). */
enum quota_verdict quota_begin(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all);
void quota_end(struct quotas *quotas, uint64_t who);

/* The same of connections; and of those few that are let in over a limit, for a moment: false if there are enough of them. */
enum quota_verdict quota_enter(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all);
void quota_leave(struct quotas *quotas, uint64_t who);
bool quota_enter_spare(struct quotas *quotas, uint64_t who, uint32_t most, uint32_t most_all);
void quota_leave_spare(struct quotas *quotas, uint64_t who);
