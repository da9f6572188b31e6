/*
 * Decides whether an unknown parameter of a store's URL is safe to ignore. The function keeps no state, and any
 * thread may call it.
 */
#pragma once

#include "base/str.h"

/*
 * Returns true if the parameter could affect TLS, the login, the server or the schema. `name` may be
 * percent-encoded or misspelled. Case and punctuation are ignored.
 */
bool url_parameter_is_critical(struct str name);
