/* Decides which unknown parameters of a connection string must not be ignored. Any thread may call it. */
#pragma once

#include "base/str.h"

/*
 * Returns true if a parameter with this name could affect TLS, the login, the server or the schema, or is a
 * misspelling of such a parameter. Case, punctuation and percent-encoding do not count.
 */
bool pg_parameter_is_critical(struct str name);
