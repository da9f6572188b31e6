/*
 * A library that the bundle's programs load at startup. It keeps the bundled glibc and OpenSSL from using the
 * image's configuration, which refers to modules and options of other versions. It sets no variable, so the
 * application is not affected.
 */
#include <dlfcn.h>
#include <errno.h>
#include <nss.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "loader_variables.h"
#include "location.h"

#define CA_FILE "/share/ca-certificates.crt"

/* src/net/tls/system_cas.c looks up this symbol, so that only the bundle's programs trust the file. */
char election_bundled_ca_file[PATH_MAX + sizeof CA_FILE];

static void locate_ca_file(void)
{
    Dl_info self;
    char buffer[PATH_MAX];
    const char *directory =
        dladdr(election_bundled_ca_file, &self) != 0 ? bundle_directory_of(self.dli_fname, buffer) : NULL;
    if (directory != NULL) {
        (void)snprintf(election_bundled_ca_file, sizeof election_bundled_ca_file, "%s" CA_FILE, directory);
    }
}

__attribute__((constructor)) static void isolate(void)
{
    loader_variables_rename(environ, SEPARATOR_HIDDEN, SEPARATOR_VISIBLE);
    locate_ca_file();

    /* If the launcher ran the loader as a command, the process has the loader's name, and pkill would miss it. */
    if (getauxval(AT_BASE) == 0) {
        (void)prctl(PR_SET_NAME, program_invocation_short_name);
    }

    /* These override nsswitch.conf with the two services that are built into glibc. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("passwd", "files");
    (void)__nss_configure_lookup("services", "files");

    /* The first call decides, so libpq and libcurl cannot load the configuration later. */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}
