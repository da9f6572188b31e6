/*
 * Who we are and whom we trust in TLS, read from files that are renewed while we run: each new connection uses them as they
 * are then. Files may be written over, replaced by a rename, or stand behind links that are changed. Any thread.
 */
#pragma once

#include "base/error.h"
#include "net/tls/tls.h"

struct identity;

/* The names of files are copied, and so is `owner`, the setting or the store that the log speaks of. EA_CONFIG: a file can't
 * be used, and which. */
enum err identity_new(struct identity **out, const struct tls_options *options, const char *owner,
                      struct error *error) EA_MUST_CHECK;
void identity_free(struct identity *identity); /* NULL is allowed */

/* For a new connection; the caller releases it. Files that were changed and can't be used are told of once, and those of before
 * go on: they may be half written. */
struct tls_context *identity_now(struct identity *identity);

/* Reads them again even if they look the same, and says how that went. */
void identity_reload(struct identity *identity);

/* EA_CONFIG if the certificate in use has expired. */
enum err identity_check_expiry(struct identity *identity, struct error *error) EA_MUST_CHECK;
