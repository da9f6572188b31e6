/* Checks the constraints between settings, after each value has been validated on its own. */
#pragma once

#include "config/config.h"

/*
 * Returns EA_CONFIG, with the names of the settings, if they conflict. A default that conflicts with an
 * explicit setting is changed instead, with a warning. `in_cluster` is true if the process runs in a
 * Kubernetes pod.
 */
enum err config_check(struct config *config, const struct config_io *io, bool in_cluster,
                      struct error *error) EA_MUST_CHECK;
