/*
 * The connection parameters that libpq 16 to 18 introduced, and how to treat them if the loaded libpq is older.
 * The functions keep no state, and any thread may call them.
 */
#pragma once

#include "base/str.h"

enum pg_fallback {
    PG_FALLBACK_OMIT,    /* the connection is as secure without it */
    PG_FALLBACK_WARN,    /* the same, but the user may miss its effect */
    PG_FALLBACK_REJECT,  /* it selects or restricts the authentication */
    PG_FALLBACK_INVALID, /* no version accepts the value */
};

struct pg_newer_parameter {
    const char *name;
    const char *variable; /* NULL if it has no environment variable */
    int version;
    enum pg_fallback otherwise; /* for a value that is neither empty nor in `omitted` */
    const char *omitted[3];
};

/* The last entry has no name. */
extern const struct pg_newer_parameter pg_newer_parameters[];

/* Returns NULL unless the parameter was introduced after libpq `version`. */
const struct pg_newer_parameter *pg_newer_find(struct str name, int version);

enum pg_fallback pg_newer_fallback(const struct pg_newer_parameter *parameter, struct str value);

/* Returns the constant message for a parameter or variable that is ignored. */
const char *pg_newer_warning(const struct pg_newer_parameter *parameter);
