/* Decides whether a command uses agents or a store. The rules and results are in command.h. Stateless. */
#pragma once

#include "electctl/destination/probe.h"

#define DESTINATION_NO_HOST "none"

/* probe_finds_agent(), or a test's replacement. */
typedef bool destination_probe(const struct invocation *invocation, enum probe_depth depth);

/* Calls `has_agent` at most once, and only if the result depends on it. Has no other effect. */
enum destination destination_choose(const struct invocation *invocation, char *const *env,
                                    destination_probe *has_agent);

/*
 * Sets invocation->destination, and completes the store options for it. Reports a fallback and ignored variables on
 * standard error. Fails with EA_CONFIG. A conflict is reported later, by settings_for_destination().
 */
enum err destination_resolve(struct invocation *invocation, char *const *env, destination_probe *has_agent,
                             struct error *error) EA_MUST_CHECK;

/* Whether the command takes its path for a store. On that path, a conflict fails when the store is opened. */
bool destination_is_store(enum destination destination);

/* Whether the user has specified agents, even if the destination is a store. */
bool destination_has_host(const struct invocation *invocation);
