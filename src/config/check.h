/* Checks the constraints between settings, after each value has been validated on its own. */
#pragma once

#include "config/config.h"

/*
 * Checks for conflicts between settings. If explicit settings conflict, returns EA_CONFIG with a message that
 * names them. If a default conflicts with an explicit setting, changes the defaulted value in `config` and
 * issues a warning. `in_cluster` is true if the process runs in a Kubernetes pod.
 */
enum err config_check(struct config *config, const struct config_io *io, bool in_cluster,
                      struct error *error);
