#include "store/postgres/target.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/postgres/environment.h"
#include "store/postgres/newer.h"
#include "store/postgres/tls.h"

#define INVALID "invalid PostgreSQL URL: "

/* Appends a libpq parameter unless `value` is NULL. If a keyword is repeated, libpq uses the last value. */
static void add(struct pg_target *target, const char *keyword, const char *value)
{
    if (value != NULL && target->n_parameters + 1 < PG_PARAMETERS_MAX) {
        target->keywords[target->n_parameters] = keyword;
        target->values[target->n_parameters++] = value;
    }
}

static PGconn *start(struct pg_target *target, const char *const extra[][2], size_t n_extra)
{
    size_t n = target->n_parameters;
    for (size_t i = 0; i < n_extra; i++) {
        add(target, extra[i][0], extra[i][1]);
    }
    target->keywords[target->n_parameters] = NULL;
    target->n_parameters = n;
    return libpq.connectStartParams(target->keywords, target->values, 0);
}

PGconn *pg_target_connect(struct pg_target *target, const struct pg_host *host, const char *address)
{
    const char *const extra[][2] = {
        {"host", host->name}, {"hostaddr", address}, {"port", host->port}, {"dbname", target->database}};
    return start(target, extra, ARRAY_LENGTH(extra));
}

static const char *copy_text(struct arena *arena, struct str text)
{
    char *copy = arena_zalloc(arena, text.n + 1);
    return text.n > 0 ? memcpy(copy, text.p, text.n) : copy;
}

static enum err reject(const char *keyword, struct str value, const char *problem, struct error *error)
{
    char shown[80];
    (void)str_escape(value, shown, sizeof shown);
    return error_set(error, EA_CONFIG, INVALID "%s \"%s\" %s", keyword, shown, problem);
}

static enum err read_host(struct pg_target *target, struct str name, struct str address, struct str port,
                          struct error *error)
{
    struct in6_addr binary;
    uint64_t number;
    if (target->n_hosts == PG_HOSTS_MAX) {
        return error_set(error, EA_CONFIG, INVALID "more than %d hosts", PG_HOSTS_MAX);
    }
    port = port.n > 0 ? str_trim(port) : STR("5432");
    if (!str_to_u64(port, &number) || number < 1 || number > UINT16_MAX) {
        return error_set(error, EA_CONFIG, INVALID "port must be between 1 and 65535");
    }
    struct pg_host *host = &target->hosts[target->n_hosts++];
    *host = (struct pg_host){.name = copy_text(&target->names, name),
                             .address = copy_text(&target->names, address),
                             .port = copy_text(&target->names, port)};
    bool is_socket = name.n == 0 || name.p[0] == '/' || name.p[0] == '@';
    const char *colon = is_socket ? NULL : strchr(host->name, ':');
    if (colon != NULL && colon == strrchr(host->name, ':')) {
        return error_set(error, EA_CONFIG,
                         INVALID "host must not contain a port; use HOST1:PORT,HOST2:PORT before the /");
    }
    if (address.n == 0 && (colon != NULL || inet_pton(AF_INET, host->name, &binary) == 1)) {
        host->address = host->name;
    }
    host->needs_lookup = host->address[0] == '\0' && !is_socket;
    char shown[128];
    (void)str_escape(name.n > 0      ? name
                     : address.n > 0 ? address
                                     : STR("default socket"),
                     shown, sizeof shown);
    host->label = copy_text(
        &target->names, arena_format(&target->names, colon != NULL ? "[%s]:%s" : "%s:%s", shown, host->port));
    return EA_OK;
}

/*
 * Splits the comma-separated host, hostaddr and port parameters into target->hosts. libpq has already checked
 * that their lengths match. A single port applies to all hosts.
 */
static enum err read_hosts(struct pg_target *target, const PQconninfoOption *effective, struct error *error)
{
    struct str names = str_of(pg_parameter(effective, "host"));
    struct str addresses = str_of(pg_parameter(effective, "hostaddr"));
    struct str ports = str_of(pg_parameter(effective, "port"));
    struct str port = STR("");
    enum err err;
    do {
        struct str name = STR("");
        struct str address = STR("");
        (void)str_split(&names, ',', &name);
        (void)str_split(&addresses, ',', &address);
        struct str next;
        if (str_split(&ports, ',', &next)) {
            port = next;
        }
        err = read_host(target, name, address, port, error);
    } while (err == EA_OK && (names.p != NULL || addresses.p != NULL));
    return err;
}

static enum err read_timeout(struct pg_target *target, const PQconninfoOption *effective, struct error *error)
{
    struct str text = str_of(pg_parameter(effective, "connect_timeout"));
    int64_t seconds = 0;
    if (text.n > 0 && !str_to_i64(str_trim(text), &seconds)) {
        return reject("connect_timeout", text, "is not a number of seconds", error);
    }
    bool unlimited = seconds <= 0 || seconds > INT32_MAX / 1000;
    target->connect_timeout_ms = text.n == 0 ? 0 : unlimited ? INT32_MAX : seconds * 1000;
    return EA_OK;
}

/*
 * Checks that the TLS files are readable. With sslmode=require, libpq would silently skip verification if the
 * sslrootcert file is missing.
 */
static enum err check_files(const struct pg_target *target, const PQconninfoOption *effective,
                            struct error *error)
{
    bool plain = str_eq(str_of(pg_parameter(effective, "sslmode")), STR("disable"));
    for (size_t i = 0; i < target->n_given && !plain; i++) {
        const char *keyword = target->keywords[i];
        const char *path = target->values[i];
        /* an sslkey with a colon is ENGINE:KEY, not a file */
        bool is_file = (strcmp(keyword, "sslrootcert") == 0 && strcmp(path, "system") != 0) ||
                       strcmp(keyword, "sslcert") == 0 ||
                       (strcmp(keyword, "sslkey") == 0 && strchr(path, ':') == NULL);
        if (is_file && access(path, R_OK) != 0) {
            int errnum = errno;
            char shown[128];
            (void)str_escape(str_of(path), shown, sizeof shown);
            return error_set_errno(error, EA_CONFIG, errnum, "cannot read %s \"%s\"", keyword, shown);
        }
    }
    return EA_OK;
}

/*
 * libpq applies PG* variables and service files only when it starts a connection. It validates the parameters
 * at the same time. This function therefore starts a connection that is certain to fail, by passing an
 * invalid target_session_attrs. libpq checks that parameter after most others, and before it opens a socket.
 */
static PGconn *dry_run(struct pg_target *target)
{
    static const char *const stop[][2] = {{"target_session_attrs", "dry-run"}};
    return start(target, stop, 1);
}

/* Returns libpq's error, unless it is the one that the dry run provoked. */
static enum err check_dry_run(const PGconn *conn, struct error *error)
{
    const char *message = libpq.errorMessage(conn);
    if (strstr(message, "dry-run") != NULL) {
        return EA_OK;
    }
    char shown[160];
    size_t n = str_escape(str_from(message, strcspn(message, "\n")), shown, sizeof shown);
    for (char *at = shown; (at = strstr(at, "\\\"")) != NULL; n--) {
        memmove(at, at + 1, n - (size_t)(at - shown));
    }
    if (strstr(message, "syntax error in service file") != NULL) {
        return error_set(error, EA_CONFIG,
                         INVALID "%s; if its parameter is newer than libpq %d, move it to the URL", shown,
                         libpq_major_version());
    }
    return error_set(error, EA_CONFIG, INVALID "%s", shown);
}

/*
 * libpq validates some parameters after target_session_attrs, such as load_balance_hosts. An invalid numeric address
 * stops it later, and still before it opens a socket. The password keeps it from reading the password file.
 */
static PGconn *late_dry_run(struct pg_target *target)
{
    static const char *const stop[][2] = {
        {"host", "dry-run"}, {"hostaddr", "dry-run"}, {"port", "5432"}, {"password", "none"}};
    return start(target, stop, ARRAY_LENGTH(stop));
}

static enum err check_late_parameters(struct pg_target *target, struct error *error)
{
    PGconn *conn = late_dry_run(target);
    enum err err = check_dry_run(conn, error);
    libpq.finish(conn);
    return err;
}

static void override_empty_variables(struct pg_target *target)
{
    PGconn *conn = late_dry_run(target);
    PQconninfoOption *effective = libpq.conninfo(conn);
    for (const PQconninfoOption *p = effective; p != NULL && p->keyword != NULL; p++) {
        add(target, p->keyword, pg_environment_default(p)); /* Both strings are static. */
    }
    libpq.conninfoFree(effective);
    libpq.finish(conn);
}

/* A variable is never an error, because it may be meant for an application that has a newer libpq. */
static void warn_about_variables(struct pg_url *url)
{
    for (const struct pg_newer_parameter *p = pg_newer_parameters; p->name != NULL; p++) {
        if (p->variable != NULL && p->version > libpq_major_version() &&
            pg_newer_fallback(p, str_of(getenv(p->variable))) != PG_FALLBACK_OMIT) {
            pg_url_warn(url, pg_newer_warning(p), str_of(p->variable));
        }
    }
}

static enum err add_tls_overrides(struct pg_target *target, struct error *error)
{
    PGconn *conn = dry_run(target);
    PQconninfoOption *effective = libpq.conninfo(conn);
    struct pg_tls_overrides tls = {.mode = NULL};
    enum err err =
        pg_check_passwords(effective, error); /* PG* variables and service files are now included */
    if (err == EA_OK) {
        err = pg_tls_choose(&target->url, effective, &tls, error);
    }
    add(target, "sslmode", tls.mode);
    add(target, "sslrootcert", tls.root != NULL ? copy_text(&target->names, str_of(tls.root)) : NULL);
    add(target, "sslcert", tls.cert);
    libpq.conninfoFree(effective);
    libpq.finish(conn);
    return err;
}

static enum err resolve_silently(struct pg_target *target, struct error *error)
{
    target->n_parameters = target->n_given;
    target->n_hosts = 0;
    target->passfile = NULL;
    arena_reset(&target->names);
    override_empty_variables(target);
    if (add_tls_overrides(target, error) != EA_OK) {
        return EA_CONFIG;
    }
    PGconn *conn = dry_run(target);
    PQconninfoOption *effective = libpq.conninfo(conn);
    struct str attributes = str_of(pg_parameter(target->url.parameters, "target_session_attrs"));
    const char *passfile = pg_parameter(effective, "passfile");
    enum err err;
    if (passfile != NULL && pg_parameter(effective, "password") == NULL) {
        target->passfile = copy_text(&target->names, str_of(passfile));
    }
    if (attributes.n > 0 && !str_eq(attributes, STR("any")) && !str_eq(attributes, STR("read-write")) &&
        !str_eq(attributes, STR("primary")) && !str_eq(attributes, STR("prefer-standby"))) {
        err = reject("target_session_attrs", attributes, "does not select a primary; remove it", error);
    } else {
        err = check_dry_run(conn, error);
        if (err == EA_OK) {
            err = check_late_parameters(target, error);
        }
        if (err == EA_OK) {
            err = read_hosts(target, effective, error);
        }
        if (err == EA_OK) {
            err = read_timeout(target, effective, error);
        }
        if (err == EA_OK) {
            err = check_files(target, effective, error);
        }
    }
    if (err == EA_OK) {
        pg_tls_warn(&target->url, effective, target->has_tls_files);
        warn_about_variables(&target->url);
    }
    libpq.conninfoFree(effective);
    libpq.finish(conn);
    if (err != EA_OK) {
        target->n_hosts = 0;
    }
    return err;
}

static void log_new_warnings(struct pg_target *target)
{
    while (target->n_logged < target->url.n_warnings) {
        const struct pg_url_warning *warning = &target->url.warnings[target->n_logged++];
        log_warning("postgres", warning->message, LOG_TEXT("parameter", warning->parameter));
    }
}

enum err pg_target_resolve(struct pg_target *target, struct error *error)
{
    enum err err = resolve_silently(target, error);
    log_new_warnings(target);
    return err;
}

static void add_parameters(struct pg_target *target, const struct postgres_options *options)
{
    const PQconninfoOption *given = target->url.parameters;
    add(target, "fallback_application_name", PG_APPLICATION_NAME);
    if (pg_parameter(given, "sslrootcert") == NULL) {
        const char *const files[][2] = {
            {"sslrootcert", options->tls_ca}, {"sslcert", options->tls_cert}, {"sslkey", options->tls_key}};
        for (size_t i = 0; i < ARRAY_LENGTH(files); i++) {
            add(target, files[i][0],
                files[i][1] != NULL ? copy_text(&target->files, str_of(files[i][1])) : NULL);
        }
        target->has_tls_files = options->tls_ca != NULL || options->tls_cert != NULL;
        add(target, "sslmode", target->has_tls_files ? "verify-full" : NULL);
    }
    for (const PQconninfoOption *p = given; p->keyword != NULL; p++) {
        add(target, p->keyword, pg_parameter(p, p->keyword));
    }
    target->n_given = target->n_parameters;
}

static enum err parse(struct pg_target *target, const struct postgres_options *options, struct error *error)
{
    *target = (struct pg_target){.n_hosts = 0};
    arena_init(&target->files, NULL, 0);
    arena_init(&target->names, NULL, 0);
    if (libpq_load(error) != EA_OK || pg_url_parse(&target->url, options->url, error) != EA_OK) {
        return EA_CONFIG;
    }
    pg_environment_remove_empty(target->url.parameters);
    add_parameters(target, options);
    return EA_OK;
}

enum err pg_target_init(struct pg_target *target, const struct postgres_options *options, bool resolve,
                        struct error *error)
{
    if (parse(target, options, error) != EA_OK) {
        return EA_CONFIG;
    }
    log_new_warnings(target);
    return !resolve || pg_target_resolve(target, error) == EA_OK ? EA_OK : error_wrap(error, "store");
}

void pg_target_fini(struct pg_target *target)
{
    pg_url_fini(&target->url);
    arena_reset(&target->files);
    arena_reset(&target->names);
}

enum err libpq_prepare(const char *url, struct error *error)
{
    struct pg_target target;
    enum err err = pg_target_init(&target, &(struct postgres_options){.url = url}, true, error);
    pg_target_fini(&target);
    return err;
}

void postgres_list_warnings(const struct postgres_options *options,
                            void (*row)(const char *parameter, const char *message))
{
    struct pg_target target;
    struct error ignored = ERROR_NONE;
    if (parse(&target, options, &ignored) == EA_OK) {
        (void)resolve_silently(&target, &ignored);
        for (size_t i = 0; i < target.url.n_warnings; i++) {
            row(target.url.warnings[i].parameter, target.url.warnings[i].message);
        }
    }
    pg_target_fini(&target);
}
