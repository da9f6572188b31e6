/*
 * Recognizes PostgreSQL connection strings, for the modules that select a store or mask its password. It does
 * not allocate, and any thread may call it.
 */
#pragma once

#include "base/str.h"

enum postgres_form {
    POSTGRES_FORM_NONE,
    /* postgres://, postgresql:// or postgis://, optionally with a driver name as in postgresql+psycopg:// */
    POSTGRES_FORM_URL,
    POSTGRES_FORM_JDBC,     /* the same after jdbc:, jdbc:aws-wrapper:, r2dbc: or r2dbc:pool: */
    POSTGRES_FORM_KEYWORDS, /* host=db dbname=app */
};

/*
 * Returns the form of the connection string `text`. For a URL, sets *scheme to the text up to and including
 * "://". For other forms, sets *scheme to an empty slice. `scheme` may be NULL.
 */
enum postgres_form postgres_url_form(struct str text, struct str *scheme);
