/*
 * Counts request rates, streams and connections, per caller and in total. A caller is identified by a 64-bit
 * key, and its record is freed once it is idle. The API owns one instance. Thread-safe.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"

struct quotas;

struct quotas *quotas_new(void);
void quotas_free(struct quotas *quotas);

/*
 * Counts one call against the caller's rate limit of `per_s` calls per second (0 means no limit). Returns
 * false if the call exceeds the limit. Renewals are limited separately from other calls, so that a flood of
 * other calls cannot make a leader lose its lease.
 */
bool quota_take(struct quotas *quotas, uint64_t caller_key, bool is_renewal, uint64_t per_s, struct mono now);

/* Like quota_take(), for the rate of the whole agent. A change of `per_s` refills the buckets. */
bool quota_take_shared(struct quotas *quotas, bool is_renewal, uint64_t per_s, struct mono now);

enum quota_result { QUOTA_OK, QUOTA_CALLER_LIMIT, QUOTA_TOTAL_LIMIT };

/*
 * Counts one long-lived call and returns QUOTA_OK if both limits have room for it. A limit of 0 means no
 * limit. After QUOTA_OK, call quota_release_stream() when the long-lived call ends.
 */
enum quota_result quota_acquire_stream(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                                       uint32_t total_limit);
void quota_release_stream(struct quotas *quotas, uint64_t caller_key);

/*
 * The next four functions work like the two stream functions above, but count connections. A spare connection
 * is one that is accepted briefly although a connection limit is reached.
 */
enum quota_result quota_acquire_connection(struct quotas *quotas, uint64_t caller_key,
                                           uint32_t limit_per_caller, uint32_t total_limit);
void quota_release_connection(struct quotas *quotas, uint64_t caller_key);
bool quota_acquire_spare(struct quotas *quotas, uint64_t caller_key, uint32_t limit_per_caller,
                         uint32_t total_limit);
void quota_release_spare(struct quotas *quotas, uint64_t caller_key);

/* These return the number of open connections, without the spare ones. */
unsigned quota_caller_connections(struct quotas *quotas, uint64_t caller_key);
unsigned quota_all_connections(const struct quotas *quotas);
