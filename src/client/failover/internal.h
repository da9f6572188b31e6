/* Functions that the files of this directory share. */
#pragma once

#include "client/failover/failover.h"

void failover_set_state(struct failover *f, enum election_state to);
void failover_record(struct failover *f, enum election_act act, const char *node, uint64_t token,
                     const char *reason);
bool failover_is_self(const struct failover *f, const char *name);
void failover_pause_for_ms(struct failover *f, struct mono now, int64_t ms);
void failover_exclude_token(struct failover *f, uint64_t token);
void failover_set_leader(struct failover *f, const char *leader, uint64_t token, struct mono now);
void failover_clear_leader(struct failover *f);
void failover_lose_lease(struct failover *f, struct mono now, const char *reason);
void failover_begin_leading(struct failover *f, uint64_t token, struct mono now, struct wall wall);
bool failover_has_elapsed(struct mono since, struct mono now, int64_t setting_ms, int64_t option_ms);
struct mono failover_quiet_until(const struct failover *f, int64_t delay_ms);
void failover_count_failure(struct failover *f, struct mono now);
void failover_check_recovery(struct failover *f, struct mono now);
void failover_update_deferral(struct failover *f, bool has_leader, struct mono now);
bool failover_defer_campaign(struct failover *f, struct mono now);
bool failover_has_release(const struct failover *f);
void failover_begin_release(struct failover *f, uint64_t token, uint64_t campaign_id, struct mono at);
void failover_on_agent_exiting(struct failover *f, struct mono now);
void failover_preempt(struct failover *f, const char *successor, struct mono now);
