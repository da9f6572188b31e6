/* Finds the system's CA certificates, for OpenSSL, libpq and libcurl. Any thread can call it. */
#pragma once

/*
 * Returns the path of a readable file of CA certificates as a static string, or NULL if the system has none.
 * SSL_CERT_FILE is left to the caller.
 */
const char *tls_system_ca_file(void);

/*
 * Returns that file in the bundle, where the defaults of OpenSSL and libcurl do not match the image. Returns
 * NULL elsewhere, because an administrator may have restricted those defaults to private CAs.
 */
const char *tls_ca_file_override(void);
