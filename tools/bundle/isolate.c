/*
 * A library that the bundle's programs load at startup. It keeps the bundled glibc and OpenSSL from using the
 * image's configuration, which refers to modules and options of other versions. It sets no variable, so the
 * application is not affected.
 */
#include <nss.h>
#include <openssl/crypto.h>
#include <unistd.h>

#include "loader_variables.h"

/* src/net/tls/system_cas.c looks up this symbol, so that only the bundle's programs trust the file. */
const char election_bundled_ca_file[] = "/opt/election-agent/share/ca-certificates.crt";

__attribute__((constructor)) static void isolate(void)
{
    loader_variables_rename(environ, SEPARATOR_HIDDEN, SEPARATOR_VISIBLE);

    /* These override nsswitch.conf with the two services that are built into glibc. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("passwd", "files");
    (void)__nss_configure_lookup("services", "files");

    /* The first call decides, so libpq and libcurl cannot load the configuration later. */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}
