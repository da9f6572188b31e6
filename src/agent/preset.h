/*
 * The default settings of the subcommands `exec` and `monitor`. These functions modify the caller's
 * configuration before an agent uses it, and keep no state.
 */
#pragma once

#include "config/config.h"

/*
 * Applies the defaults of an agent whose only configurable listener is the admin port, and warns about settings
 * that have no effect on it. `subcommand` appears in messages.
 */
enum err preset_apply_common(struct config *config, const struct config_io *io, const char *subcommand,
                             struct error *error);

/* Applies the defaults of `election-agent monitor`. Returns EA_CONFIG without a shared store. */
enum err preset_apply_monitor(struct config *config, const struct config_io *io, struct error *error);
