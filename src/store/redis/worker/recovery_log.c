#include "store/redis/worker/recovery_log.h"

#include "base/log.h"
#include "core/message_texts.h"

void recovery_log_decision(void *arg, const struct quorum_decision *decision)
{
    const struct redis_group *group = arg;
    const struct redis_server *server = group->members[decision->node].server;
    if (decision->names != NULL) {
        log_debug("redis", "recovery decision", LOG_STR("kind", decision->names->kind),
                  LOG_STR("election", decision->names->election), LOG_TEXT("action", decision->action),
                  LOG_TEXT("why", decision->reason));
    } else if (server != NULL) {
        log_debug("redis", "recovery decision", LOG_TEXT("node", server_name(server)),
                  LOG_TEXT("action", decision->action), LOG_TEXT("why", decision->reason));
    }
}

/* Only the log names the election, because the store's status is visible to callers that may not read it. */
void recovery_log_dispute(void *arg, const struct quorum_dispute *dispute)
{
    const struct quorum_names *names = dispute->names;
    if (dispute->is_blocked) {
        log_warning(
            "redis", "election is blocked until a " DISPUTED_LEASE_TEXT " expires",
            LOG_STR("kind", names->kind), LOG_STR("election", names->election),
            LOG_STR("holder", names->candidate), LOG_UINT("remaining_ms", (uint64_t)dispute->left_ms),
            LOG_TEXT("why",
                     "a majority of the nodes restarted, and they disagree whether the lease has ended"));
    } else {
        log_warning("redis", "recovery waits until an unverified lease is renewed or ends",
                    LOG_STR("kind", names->kind), LOG_STR("election", names->election),
                    LOG_STR("holder", names->candidate),
                    LOG_UINT("remaining_ms", (uint64_t)dispute->left_ms));
    }
}
