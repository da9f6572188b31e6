/*
 * Recognizes PostgreSQL connection strings, for the modules that select a store or mask its password. It does
 * not allocate, and any thread may call it.
 */
#pragma once

#include "base/str.h"

enum postgres_form {
    POSTGRES_FORM_NONE,
    POSTGRES_FORM_URL,      /* postgres://, postgresql://, and either with +DRIVER */
    POSTGRES_FORM_JDBC,     /* jdbc:postgresql:// */
    POSTGRES_FORM_KEYWORDS, /* host=db dbname=app */
};

/*
 * `scheme` may be NULL. It receives the start of a URL up to and including "://", and is empty for other
 * forms.
 */
enum postgres_form postgres_url_form(struct str text, struct str *scheme);
