/* Makes an empty PG* variable count as unset, as it does in other drivers. libpq rejects many of them. */
#pragma once

#include "store/postgres/libpq.h"

#define PG_APPLICATION_NAME "election-agent"

/*
 * `option` is from PQconninfo(). If an empty variable has set it, returns the value that it would have without that
 * variable. Returns NULL otherwise, and if libpq ignores the empty value.
 */
const char *pg_environment_default(const PQconninfoOption *option);

/*
 * Removes the empty variables that no parameter can override, and with which every login would fail. Call it before
 * the store's threads start. `given` has the URL's parameters.
 */
void pg_environment_remove_empty(const PQconninfoOption *given);
