#include "store/postgres/tls.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "net/tls/system_cas.h"
#include "store/postgres/newer.h"

/* libpq sends no client certificate if the file does not exist. An empty sslcert would select the default. */
#define NO_FILE "/dev/null/none"

enum presence { ABSENT, DENIED, PRESENT };

static enum presence presence_in(const char *home, const char *name, int mode)
{
    char path[PATH_MAX];
    if (home == NULL || home[0] == '\0') {
        return ABSENT;
    }
    (void)snprintf(path, sizeof path, "%s/.postgresql/%s", home, name);
    return access(path, mode) == 0 ? PRESENT : errno == EACCES ? DENIED : ABSENT;
}

static enum presence presence_for_user(const char *name, int mode)
{
    char strings[4096];
    struct passwd entry;
    struct passwd *user = NULL;
    (void)getpwuid_r(geteuid(), &entry, strings, sizeof strings, &user);
    return presence_in(user != NULL ? user->pw_dir : NULL, name, mode);
}

/* Checks a default file in both home directories, because libpq ignores HOME before version 15. */
static enum presence default_file(const char *name, int mode)
{
    enum presence by_variable = presence_in(getenv("HOME"), name, mode);
    enum presence by_user = presence_for_user(name, mode);
    return by_variable > by_user ? by_variable : by_user;
}

static enum err find_system_cas(const char **path, struct error *error)
{
    *path = getenv("SSL_CERT_FILE");
    if (str_of(*path).n > 0) {
        char shown[128];
        (void)str_escape(str_of(*path), shown, sizeof shown);
        return access(*path, R_OK) == 0
                   ? EA_OK
                   : error_set_errno(error, EA_CONFIG, errno, "cannot read SSL_CERT_FILE \"%s\"", shown);
    }
    *path = tls_system_ca_file();
    if (*path != NULL) {
        return EA_OK;
    }
    return error_set(error, EA_CONFIG,
                     "cannot verify the PostgreSQL server: the system has no CA certificates; install the "
                     "package ca-certificates, or set sslrootcert");
}

/* In Prisma's URLs, sslcert is the CA. It cannot be a client certificate if there is no key. */
static bool names_ca_in_sslcert(const struct pg_url *url, const PQconninfoOption *effective)
{
    return pg_parameter(url->parameters, "sslcert") != NULL && pg_parameter(effective, "sslkey") == NULL &&
           pg_parameter(effective, "sslrootcert") == NULL && default_file("postgresql.key", F_OK) != PRESENT;
}

enum err pg_tls_choose(const struct pg_url *url, const PQconninfoOption *effective,
                       struct pg_tls_overrides *out, struct error *error)
{
    struct str mode = str_of(pg_parameter(effective, "sslmode"));
    struct str root = str_of(pg_parameter(effective, "sslrootcert"));
    bool is_optional = str_eq(mode, STR("prefer")) || str_eq(mode, STR("allow"));
    bool is_no_verify = str_eq(mode, STR("no-verify")); /* the name of "require" in Node.js */
    *out = (struct pg_tls_overrides){.mode = NULL};
    if (str_eq(mode, STR("disable"))) {
        return url->direct_tls ? error_set(error, EA_CONFIG,
                                           "invalid PostgreSQL URL: sslnegotiation=direct conflicts with "
                                           "sslmode=disable; set sslmode=verify-full")
                               : EA_OK;
    }
    if (is_no_verify || (is_optional && (url->requires_tls || url->direct_tls))) {
        out->mode = "require";
    }
    /* With libpq's default mode, a server could avoid the URL's CA by declining TLS. */
    if (is_optional && !url->waives_verification && pg_parameter(url->parameters, "sslmode") == NULL &&
        pg_parameter(url->parameters, "sslrootcert") != NULL) {
        out->mode = "verify-full";
    }
    if (names_ca_in_sslcert(url, effective)) {
        out->root = pg_parameter(effective, "sslcert");
        out->cert = NO_FILE;
        /* With an optional mode, libpq would connect without TLS after a failed verification. */
        out->mode = is_optional ? "require" : out->mode;
        return EA_OK;
    }
    if (pg_parameter(effective, "sslcert") == NULL && default_file("postgresql.crt", R_OK) == DENIED) {
        out->cert = NO_FILE; /* for example, a supervisor changed the user and kept root's HOME */
    }
    if (str_eq(root, STR("system"))) {
        /* Anyone can get a certificate from a public CA, so the host name must be verified too. */
        if (is_optional || is_no_verify || str_eq(mode, STR("require")) || str_eq(mode, STR("verify-ca"))) {
            out->mode = "verify-full";
        }
        /* Version 16 introduced sslrootcert=system, which also searches SSL_CERT_DIR. */
        return libpq_major_version() >= 16 ? EA_OK : find_system_cas(&out->root, error);
    }
    bool has_root = root.n > 0 || default_file("root.crt", F_OK) == PRESENT;
    return str_eq(mode, STR("verify-full")) && !has_root ? find_system_cas(&out->root, error) : EA_OK;
}

#define WARN_PLAINTEXT \
    "a CA is set, but sslmode permits a PostgreSQL login without TLS; set sslmode=verify-full"
#define WARN_OVERRIDE                                                                      \
    "the PostgreSQL URL implies sslmode=require, which overrides a stricter default; add " \
    "sslmode=verify-full to the URL"

void pg_tls_warn(struct pg_url *url, const PQconninfoOption *effective, bool has_tls_files)
{
    struct str mode = str_of(pg_parameter(effective, "sslmode"));
    bool is_disabled = str_eq(mode, STR("disable"));
    bool permits_plaintext = is_disabled || str_eq(mode, STR("prefer")) || str_eq(mode, STR("allow"));
    /* If TLS is disabled, a CA from outside the URL is presumably for other servers. */
    if (permits_plaintext && pg_parameter(is_disabled ? url->parameters : effective, "sslrootcert") != NULL) {
        pg_url_warn(url, WARN_PLAINTEXT, STR("sslrootcert"));
    } else if (is_disabled && names_ca_in_sslcert(url, effective)) {
        pg_url_warn(url, WARN_PLAINTEXT, STR("sslcert"));
    } else if (url->has_implied_sslmode && str_eq(mode, STR("require")) &&
               (has_tls_files || str_starts(str_of(getenv("PGSSLMODE")), STR("verify-")))) {
        pg_url_warn(url, WARN_OVERRIDE, STR("sslmode"));
    }
    const struct pg_newer_parameter *negotiation =
        pg_newer_find(STR("sslnegotiation"), libpq_major_version());
    if (negotiation != NULL && permits_plaintext &&
        str_eq(str_of(getenv(negotiation->variable)), STR("direct"))) {
        pg_url_warn(url, pg_newer_warning(negotiation), str_of(negotiation->variable));
    }
}

/* In every mode, libpq verifies the certificate chain if it finds a CA file. */
static bool has_ca_file(const char *root)
{
    if (root != NULL) {
        return access(root, F_OK) == 0;
    }
    const char *home = libpq_major_version() >= 15 ? getenv("HOME") : NULL;
    return (str_of(home).n > 0 ? presence_in(home, "root.crt", F_OK) : presence_for_user("root.crt", F_OK)) ==
           PRESENT;
}

enum transport_security pg_tls_security(PGconn *conn)
{
    if (!libpq.sslInUse(conn)) {
        return libpq.gssEncInUse != NULL && libpq.gssEncInUse(conn) ? TRANSPORT_GSSAPI : TRANSPORT_PLAINTEXT;
    }
    PQconninfoOption *effective = libpq.conninfo(conn);
    enum transport_security security =
        str_eq(str_of(pg_parameter(effective, "sslmode")), STR("verify-full")) ? TRANSPORT_TLS_VERIFIED
        : has_ca_file(pg_parameter(effective, "sslrootcert"))                  ? TRANSPORT_TLS_CA_VERIFIED
                                                                               : TRANSPORT_TLS_UNVERIFIED;
    libpq.conninfoFree(effective);
    return security;
}
