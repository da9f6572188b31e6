#include "net/tls/system_cas.h"

#include <dlfcn.h>
#include <errno.h>
#include <openssl/x509.h>
#include <unistd.h>

#include "base/mem.h"

/* Returns NULL outside the bundle. tools/bundle/isolate.c defines this symbol. */
static const char *bundled_file(void)
{
    return dlsym(RTLD_DEFAULT, "election_bundled_ca_file");
}

const char *tls_system_ca_file(void)
{
    /* OpenSSL's own default is wrong if the library comes from another distribution, as in the bundle. */
    const char *const files[] = {
        X509_get_default_cert_file(),
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian and Alpine */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* openSUSE */
        "/etc/ssl/cert.pem",
    };
    bool has_unreadable_file = false;
    for (size_t i = 0; i < ARRAY_LENGTH(files); i++) {
        if (access(files[i], R_OK) == 0) {
            return files[i];
        }
        has_unreadable_file |= errno == EACCES;
    }
    /* Images such as node:slim have no CA file, because their runtime has its own list. */
    const char *bundled = bundled_file();
    return bundled != NULL && !has_unreadable_file && access(bundled, R_OK) == 0 ? bundled : NULL;
}

const char *tls_ca_file_override(void)
{
    return bundled_file() != NULL ? tls_system_ca_file() : NULL;
}
