/*
 * An identity is a TLS certificate, key and CA file that are reloaded when they change, so that each new
 * connection uses the current files. A file may be overwritten, replaced by a rename, or reached through a
 * symbolic link that changes.
 *
 * The caller owns an identity from tls_identity_new() until tls_identity_free(). It can be used from any thread.
 */
#pragma once

#include "base/error.h"
#include "net/tls/tls.h"

struct tls_identity;

/*
 * Loads the files. `owner` is the name of the setting or store that they belong to, for error messages.
 * `owner` and the file names are copied. Returns EA_CONFIG if a file cannot be loaded.
 */
enum err tls_identity_new(struct tls_identity **out, const struct tls_options *options, const char *owner,
                          struct error *error);
void tls_identity_free(struct tls_identity *identity); /* Accepts NULL. */

/*
 * Returns the TLS context to use for a new connection. The caller must call tls_context_release() on it.
 *
 * If the files have changed, they are reloaded first. Reloading can fail, for example while a file is half
 * written. The function then logs one warning and returns the previous context.
 */
struct tls_context *tls_identity_acquire(struct tls_identity *identity);

/* Reloads the files even if they appear unchanged, and logs the result. */
void tls_identity_reload(struct tls_identity *identity);

/* Returns EA_CONFIG if the certificate in use has expired. */
enum err tls_identity_check_expiry(struct tls_identity *identity, struct error *error);
