/*
 * Decides whether a command uses agents or a store. The rules and results are in command.h. The result depends only
 * on the arguments and the environment, because a program that happens to run on this host can have another store.
 * Stateless.
 */
#pragma once

#include "electctl/command.h"

#define DESTINATION_NO_HOST "none"
/* For advice. With the wrong prefix or mode, a command would use other elections on the same servers. */
#define DESTINATION_STORE_VARIABLES "ELECTCTL_STORE, with any ELECTCTL_KEY_PREFIX and ELECTCTL_REDIS_MODE"

/*
 * Sets invocation->destination, and completes the store options for it. Fails with EA_CONFIG if the destination is
 * missing or ambiguous. A conflict between options is reported later, by settings_for_destination().
 */
enum err destination_resolve(struct invocation *invocation, char *const *env, struct error *error);

/* Whether the command takes its path for a store. On that path, a conflict fails when the store is opened. */
bool destination_is_store(enum destination destination);

/* Whether the user has specified agents, even if the destination is a store. */
bool destination_has_host(const struct invocation *invocation);
