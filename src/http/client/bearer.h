/* The bearer token of an HTTP client: a fixed value, or a file that may be rotated. Loop thread. */
#pragma once

#include "base/error.h"
#include "base/stamp.h"

struct http_bearer {
    char *token;
    char *file; /* NULL: the token is fixed */
    struct stamp stamp;
};

/* Reads `file`, or copies `token` if `file` is NULL. EA_CONFIG. Call http_bearer_fini() after an error too. */
enum err http_bearer_init(struct http_bearer *bearer, struct str token, const char *file,
                          struct error *error) EA_MUST_CHECK;
void http_bearer_fini(struct http_bearer *bearer);

/* The current token, empty if there is none; valid until the next call. An unusable file leaves the previous token. */
const char *http_bearer_get(struct http_bearer *bearer);
