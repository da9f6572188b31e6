#include "store/postgres/libpq.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>

#include "base/mem.h"
#include "store/postgres/options.h"

struct libpq libpq;
static struct error load_error;

static void *find(void *library, const char *name)
{
    void *function = library != NULL ? dlsym(library, name) : NULL;
    if (function == NULL && load_error.code == EA_OK) {
        (void)error_set(
            &load_error, EA_CONFIG,
            "cannot load the PostgreSQL client library: %.120s; install the package libpq5 (libpq on Fedora)",
            dlerror());
    }
    return function;
}

static void load(void)
{
    void *library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);
#define F(name) *(void **)&libpq.name = find(library, "PQ" #name);
    LIBPQ_FUNCTIONS(F)
#undef F
}

bool postgres_is_url(const char *url)
{
    return str_starts(str_of(url), STR("postgres://")) || str_starts(str_of(url), STR("postgresql://"));
}

/* An unescaped @ or / moves part of a password into these fields, which libpq quotes in its errors. */
static bool is_misplaced(const PQconninfoOption *option)
{
    if (option->val == NULL) {
        return false;
    }
    if (strcmp(option->keyword, "port") == 0) {
        return option->val[strspn(option->val, "0123456789,")] != '\0';
    }
    return (strcmp(option->keyword, "host") == 0 || strcmp(option->keyword, "dbname") == 0) &&
           strchr(option->val, '@') != NULL;
}

/* In a URL without a path, libpq takes an @ in the password parameter for the end of the credentials. */
static bool has_at_in_query(const char *url)
{
    const char *authority = strstr(url, "//") + 2;
    size_t n = strcspn(authority, "@/");
    return authority[n] == '@' && memmem(authority, n, "password=", strlen("password=")) != NULL;
}

enum err libpq_prepare(const char *url, struct error *error)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, load);
    if (load_error.code != EA_OK) {
        return error_set(error, EA_CONFIG, "%s", load_error.text);
    }
    char *message = NULL;
    PQconninfoOption *options = postgres_is_url(url) ? libpq.conninfoParse(url, &message) : NULL;
    bool valid = options != NULL && !has_at_in_query(url);
    bool bad_parameter = message != NULL && strstr(message, "query parameter") != NULL;
    for (const PQconninfoOption *option = options; valid && option->keyword != NULL; option++) {
        valid = !is_misplaced(option);
    }
    libpq.conninfoFree(options);
    libpq.freemem(message);
    if (valid) {
        return EA_OK;
    }
    return error_set(
        error, EA_CONFIG,
        "store: invalid PostgreSQL URL: %s; percent-encode @ / %% & in a password, or set PGPASSWORD",
        bad_parameter ? "a parameter after ? is malformed or unknown to libpq"
                      : "expected postgres://USER[:PASSWORD]@HOST[:PORT]/DATABASE");
}

/* libpq reports no SQLSTATE for a failed connection attempt, so those rows match the text. */
static const struct {
    const char *sqlstate;
    const char *text;
    bool permanent;
    const char *fix;
} causes[] = {
    {"42501", NULL, true, "have the database owner run the output of \"electctl store schema ROLE\""},
    {"3F000", NULL, true, "create the schema, or select another one with the key prefix SCHEMA.PREFIX"},
    {"42703", NULL, true, "another application uses these table names, so choose another key prefix"},
    {"53100", NULL, false, "free disk space on the database server"},
    {"57014", NULL, false, "check for a missing synchronous standby and for locks on the tables"},
    {"55P03", NULL, false, "another session has locked the tables, see pg_locks"},
    {"25006", "read-only", false, "connect to a writable primary, or list all servers in the URL"},
    {"0A000", NULL, false, "connect to a writable primary, or list all servers in the URL"},
    {NULL, "authentication failed", true, "check the user name and password"},
    {NULL, "no password supplied", true, "set PGPASSWORD or use a password file"},
    {NULL, "pg_hba.conf", true, "allow this host, user and TLS mode in pg_hba.conf"},
    {NULL, "certificate", true, "check sslmode, sslrootcert and the host name in the URL"},
    {NULL, "does not exist", true, "check the user and database names in the URL"},
    {"53300", "too many", false, "raise the connection limit or use a pooler"},
};

void pg_failure_set(struct pg_failure *failure, const char *what, const char *sqlstate, const char *message)
{
    char line[512];
    size_t n = 0;
    for (const unsigned char *at = (const unsigned char *)message; *at != '\0' && n < sizeof line; at++) {
        if (*at > ' ') {
            line[n++] = (char)(*at < 0x7f ? *at : '?'); /* the server's encoding is unknown */
        } else if (n > 0 && line[n - 1] != ' ') {
            line[n++] = ' ';
        }
    }
    const char *fix = "";
    *failure = (struct pg_failure){.permanent = false};
    for (size_t i = 0; i < ARRAY_LENGTH(causes) && fix[0] == '\0'; i++) {
        if (sqlstate != NULL ? str_eq(str_of(sqlstate), str_of(causes[i].sqlstate))
                             : causes[i].text != NULL && strstr(message, causes[i].text) != NULL) {
            fix = causes[i].fix;
            failure->permanent = causes[i].permanent;
        }
    }
    struct str cause = str_trim(str_from(line, n));
    (void)snprintf(failure->sqlstate, sizeof failure->sqlstate, "%s", sqlstate != NULL ? sqlstate : "");
    (void)snprintf(failure->text, sizeof failure->text, "%s: %.*s%s%s", what, STR_ARG(cause),
                   fix[0] != '\0' ? "; " : "", fix);
}
