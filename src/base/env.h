/*
 * Looks up variables in an environment that the caller supplies, so that tests need not change the real one.
 */
#pragma once

#include "base/str.h"

/*
 * `env` is NULL or a NULL-terminated array of "NAME=value". Returns a pointer into it, or NULL if `name` is
 * not set.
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
