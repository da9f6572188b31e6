#include "store/postgres/environment.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/postgres/url.h"

static bool is_empty(const char *variable)
{
    const char *value = getenv(variable);
    return value != NULL && value[0] == '\0';
}

const char *pg_environment_default(const PQconninfoOption *option)
{
    /* PQconninfo() does not report these defaults. */
    static const char *const defaults[][2] = {{"application_name", PG_APPLICATION_NAME},
                                              {"sslcertmode", "allow"},
                                              {"min_protocol_version", "3.0"},
                                              {"max_protocol_version", "3.0"}};
    if (option->envvar == NULL || !is_empty(option->envvar) || option->val == NULL ||
        option->val[0] != '\0') {
        return NULL;
    }
    if (strcmp(option->keyword, "sslmode") == 0 && str_starts(str_of(getenv("PGREQUIRESSL")), STR("1"))) {
        return "require";
    }
    for (size_t i = 0; i < ARRAY_LENGTH(defaults); i++) {
        if (strcmp(option->keyword, defaults[i][0]) == 0) {
            return defaults[i][1];
        }
    }
    return option->compiled;
}

static void remove_if_empty(const char *variable)
{
    if (is_empty(variable)) {
        (void)unsetenv(variable);
    }
}

void pg_environment_remove_empty(const PQconninfoOption *given)
{
    remove_if_empty("PGTZ");
    remove_if_empty("PGGEQO");
    if (libpq_major_version() >= 16) {
        remove_if_empty("PGREQUIREAUTH");
    }
    if (pg_parameter(given, "service") == NULL) {
        remove_if_empty("PGSERVICE");
    }
    if (pg_parameter(given, "service") != NULL || getenv("PGSERVICE") != NULL) {
        remove_if_empty("PGSERVICEFILE");
        remove_if_empty("PGSYSCONFDIR");
    }
}
