/*
 * Looks up variables in an environment that the caller supplies, so that tests need not change the real one.
 */
#pragma once

#include "base/str.h"

/*
 * Returns the value of the variable `name`, or NULL if the variable is not set. `env` is a NULL-terminated
 * array of "NAME=value" strings, or NULL for an empty environment. The result points into one of those
 * strings.
 */
static inline const char *env_get(char *const *env, struct str name)
{
    for (; env != NULL && *env != NULL; env++) {
        if (str_starts(str_of(*env), name) && (*env)[name.n] == '=') {
            return *env + name.n + 1;
        }
    }
    return NULL;
}
