/*
 * Logs the decisions of a group's recovery. Both functions are quorum hooks, whose `arg` is the struct redis_group.
 * They keep no state, and run on the thread of the group's worker.
 */
#pragma once

#include "store/redis/worker/group.h"

void recovery_log_decision(void *arg, const struct quorum_decision *decision);
void recovery_log_dispute(void *arg, const struct quorum_dispute *dispute);
