/*
 * The store options, and the translation between electctl's options and libelection's settings. Stateless; the
 * resulting configuration points into the invocation.
 */
#pragma once

#include "electctl/command.h"
#include "election.h"

/* Initializes `config` from the store and TLS options. config->store is NULL if no store is configured. */
enum err settings_for_store(struct election_config *config, const struct invocation *invocation,
                            struct error *error);

/*
 * Initializes `config` for invocation->destination. On success, exactly one of config->store and
 * config->agent is set. `agent` is the value of --agent, or NULL. Prints any warnings about the store's URL.
 */
enum err settings_for_destination(struct election_config *config, const struct invocation *invocation,
                                  const char *agent, struct error *error);

/*
 * Copies `message`, which comes from libelection or a store, to `out`. Each setting name in the message is
 * replaced with the equivalent electctl option.
 */
void settings_translate(const struct invocation *invocation, char *out, size_t bytes, const char *message);

/* Like command_fail(), but first translates the message with settings_translate(). */
int settings_fail(const struct invocation *invocation, const struct error *error);

/* Where the store's URL came from, and the name of that option or variable. */
enum option_source settings_store_source(const struct invocation *invocation);
const char *settings_store_name(const struct invocation *invocation);

/* True if the user has specified a key prefix. */
bool settings_has_prefix(const struct invocation *invocation);
