/* Finds the system's CA certificates, for OpenSSL, libpq and libcurl. Any thread can call it. */
#pragma once

/*
 * Returns the path of a readable file of CA certificates as a static string, or NULL if the system has none.
 * SSL_CERT_FILE is left to the caller.
 */
const char *tls_system_ca_file(void);
