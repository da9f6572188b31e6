#include "store/postgres/failure.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/mem.h"

#define SQLSTATE_BYTES 5
#define DENIED_STATE   "42501"
#define POOLER_STATE   "08P01" /* PgBouncer reports every error with this code */
#define INTERNAL_STATE "XX000" /* Supavisor and Neon's proxy report their own errors with this code */

#define USE_PRIMARY "connect to a writable primary, or list all servers in the URL"
#define ADD_SLOTS   "raise the connection limit, on standbys first, or use a pooler"
#define FIX_TLS     "check sslmode, sslrootcert and the host name in the URL"
#define FIX_NAMES   "check the user and database names in the URL"
#define FIX_PORT    "check that the host and port belong to a PostgreSQL server"

static const char fix_password[] = "check the user name and password";

/*
 * Maps errors to their cause and fix. The first matching entry applies. Errors from the server are matched by
 * `sqlstate`. Errors from libpq and poolers have no meaningful SQLSTATE, so they are matched by searching the
 * message for `text`. Any other error is temporary.
 */
static const struct {
    const char *sqlstate; /* a complete code, or the two characters of its class */
    const char *text;
    enum pg_cause cause;
    const char *fix;
} causes[] = {
    {"42P01", NULL, PG_TRANSIENT, NULL}, /* missing table; reconnecting finds or creates the tables */
    {"42P05", NULL, PG_SHARED, NULL},    /* the prepared statement already exists */
    {"26000", NULL, PG_SHARED, NULL},    /* it does not exist */
    {"42703", NULL, PG_PERMANENT, "another application uses these table names, so choose another key prefix"},
    {"3F000", NULL, PG_PERMANENT,
     "create the schema, or select another one with the key prefix SCHEMA.PREFIX"},
    {"53100", NULL, PG_TRANSIENT, "free disk space on the database server"},
    {"57014", NULL, PG_TIMEOUT,
     "check for a missing synchronous standby, locks on the tables and " PG_OLD_TRANSACTION},
    {"55P03", NULL, PG_TRANSIENT, "another session has locked the tables, see pg_locks"},
    {"25006", NULL, PG_STANDBY, USE_PRIMARY},
    {"0A000", NULL, PG_PERMANENT,
     "the store requires PostgreSQL, not a server that is only compatible with it"},
    {"53300", "too many", PG_NO_SLOT, ADD_SLOTS},
    {NULL, "slots are reserved", PG_NO_SLOT, ADD_SLOTS},
    {NULL, "no more connections", PG_NO_SLOT, "raise max_client_conn in PgBouncer"},
    {NULL, "query_wait_timeout", PG_TRANSIENT, "PgBouncer's pool may be full, so " PG_OWN_POOL},
    {NULL, "server_login_retry", PG_TRANSIENT, "check the server behind PgBouncer"},
    {NULL, "cannot connect to server", PG_TRANSIENT, "check the server behind PgBouncer"},
    /* libpq reports these two errors if the URL sets target_session_attrs */
    {NULL, "session is read-only", PG_STANDBY, USE_PRIMARY},
    {NULL, "hot standby mode", PG_STANDBY, USE_PRIMARY},
    {"28P01", "authentication failed", PG_PERMANENT, fix_password},
    {NULL, "rong password", PG_PERMANENT, fix_password}, /* the first letter's case varies */
    {NULL, "no password supplied", PG_PERMANENT, "set PGPASSWORD or use a password file with mode 0600"},
    {NULL, "pg_hba.conf", PG_PERMANENT, "allow this host, user and TLS mode in pg_hba.conf"},
    {NULL, "certificate", PG_PERMANENT, FIX_TLS},
    {NULL, "host name must be specified", PG_PERMANENT, FIX_TLS},
    {NULL, "does not support SSL", PG_PERMANENT, "enable TLS on the server, or change sslmode"},
    {"3D000", "no such database", PG_PERMANENT, FIX_NAMES},
    {"28", NULL, PG_PERMANENT, "check the role and its entry in pg_hba.conf"},
    {"42", NULL, PG_PERMANENT, NULL},
    {"22023", "unsupported startup parameter", PG_PERMANENT, "check the options in the URL"},
    {"55P02", NULL, PG_PERMANENT, "check the options in the URL"},
    {NULL, "no such user", PG_PERMANENT, FIX_NAMES},
    {NULL, "user not found", PG_PERMANENT, FIX_NAMES},
    {NULL, "\" does not exist", PG_PERMANENT, FIX_NAMES},
    {NULL, "login rejected", PG_PERMANENT, "allow this host and user in the pooler"},
    {NULL, "SSL required", PG_PERMANENT, FIX_TLS},
    {NULL, "SSL connection is required", PG_PERMANENT, FIX_TLS},
    {NULL, "unknown ca", PG_PERMANENT, "check sslcert in the URL"},
    {NULL, "private key", PG_PERMANENT, "check sslkey in the URL"},
    {NULL, "protocol version", PG_PERMANENT, NULL},
    {NULL, "channel binding", PG_PERMANENT, NULL},
    {NULL, "authentication method", PG_PERMANENT, NULL},
    {NULL, "GSSAPI encryption required", PG_PERMANENT, NULL},
    {NULL, "requirepeer", PG_PERMANENT, NULL},
    {NULL, "invalid response to", PG_PERMANENT, FIX_PORT},
    {NULL, "expected authentication request", PG_PERMANENT, FIX_PORT},
};

void pg_failure_set(struct pg_failure *failure, enum pg_cause cause, const char *format, ...)
{
    char text[sizeof failure->text];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    *failure = (struct pg_failure){.cause = cause};
    size_t n = 0;
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        if (*at > ' ') {
            /* Non-ASCII bytes are replaced, because the server's encoding is unknown. */
            failure->text[n++] = (char)(*at < 0x7f ? *at : '?');
        } else if (n > 0 && failure->text[n - 1] != ' ') {
            failure->text[n++] = ' ';
        }
    }
}

static bool contains(struct str message, const char *text)
{
    return memmem(message.p, message.n, text, strlen(text)) != NULL;
}

static void classify(struct pg_failure *failure, struct str sqlstate, struct str message, bool is_login)
{
    bool has_state = sqlstate.n > 0 && !str_eq(sqlstate, STR(POOLER_STATE)) &&
                     !(is_login && str_eq(sqlstate, STR(INTERNAL_STATE)));
    enum pg_cause cause = PG_TRANSIENT;
    const char *fix = NULL;
    for (size_t i = 0; i < ARRAY_LENGTH(causes); i++) {
        const char *text = causes[i].text;
        /*
         * Match by text if there is no SQLSTATE. Errors of SQLSTATE class 28 (authorization) are also matched
         * by text, because several different causes share one code.
         */
        bool by_text = text != NULL &&
                       (!has_state || (str_starts(sqlstate, STR("28")) && causes[i].cause == PG_PERMANENT));
        if ((by_text && contains(message, text)) ||
            (has_state && causes[i].sqlstate != NULL && str_starts(sqlstate, str_of(causes[i].sqlstate)))) {
            cause = causes[i].cause;
            fix = causes[i].fix;
            break;
        }
    }
    if (str_eq(sqlstate, STR(DENIED_STATE))) {
        fix = contains(message, " pg_") ? "grant the role access to this system catalog"
              : is_login ? "grant the role CONNECT on the database"
                         : "have the schema's owner or a superuser run the output of \"electctl store schema "
                           "ROLE [PREFIX]\"";
    } else if (str_eq(sqlstate, STR("0A000")) &&
               (contains(message, "recovery") || contains(message, "standby"))) {
        /* A standby rejects unlogged tables and serializable transactions as unsupported. */
        cause = PG_STANDBY;
        fix = USE_PRIMARY;
    }
    message = str_trim(message);
    if (message.n > 400) {
        message.n = 400;
    }
    pg_failure_set(failure, cause, "%.*s%s%s", STR_ARG(message), fix != NULL ? "; " : "",
                   fix != NULL ? fix : "");
    (void)snprintf(failure->sqlstate, sizeof failure->sqlstate, "%.*s", STR_ARG(sqlstate));
    failure->fix_bytes = fix != NULL ? strlen("; ") + strlen(fix) : 0;
    failure->rejects_password =
        fix == fix_password && !contains(message, "certificate") && !contains(message, "GSSAPI");
}

size_t pg_failure_cause_bytes(const struct pg_failure *failure)
{
    size_t n = strlen(failure->text);
    return n > failure->fix_bytes ? n - failure->fix_bytes : n;
}

bool pg_failure_is_denial(const struct pg_failure *failure)
{
    return strcmp(failure->sqlstate, DENIED_STATE) == 0;
}

bool pg_failure_spares_session(const struct pg_failure *failure)
{
    return failure->sqlstate[0] != '\0' && strcmp(failure->sqlstate, POOLER_STATE) != 0 &&
           failure->cause != PG_STANDBY && failure->cause != PG_SHARED;
}

void pg_failure_of_query(struct pg_failure *failure, const char *sqlstate, const char *message)
{
    classify(failure, str_of(sqlstate != NULL ? sqlstate : ""), str_of(message), false);
}

/*
 * A pooler queues a query silently while its pool is full, so the inspection cannot detect that pooler. A login
 * waits in the same queue if the pooler has to look up the password.
 */
void pg_failure_of_timeout(struct pg_failure *failure, int64_t limit_ms, enum pg_awaited awaited,
                           enum pg_route route)
{
    bool is_query = awaited == PG_AWAITS_RESPONSE;
    const char *pool = "";
    if (route == PG_ROUTE_POOLED && awaited != PG_AWAITS_SOCKET) {
        pool = "; the pooler's pool may be full, so " PG_OWN_POOL;
    } else if (route == PG_ROUTE_UNKNOWN && is_query) {
        pool = "; if this is a pooler, its pool may be full, so " PG_OWN_POOL;
    }
    pg_failure_set(
        failure, PG_TIMEOUT, "no response within %" PRId64 " s%s%s%s", limit_ms / 1000,
        is_query ? "" : " while connecting", pool,
        is_query
            ? "; check the network, the server and its synchronous standbys, and look for " PG_OLD_TRANSACTION
            : "");
}

/*
 * Returns the SQLSTATE that follows "SEVERITY:  " in the message, or NULL. The severity is not matched,
 * because it may be translated.
 */
static const char *find_sqlstate(const char *message)
{
    for (const char *at = message; (at = strstr(at, ":  ")) != NULL;) {
        at += strlen(":  ");
        if (strspn(at, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == SQLSTATE_BYTES &&
            strncmp(at + SQLSTATE_BYTES, ": ", 2) == 0) {
            return at;
        }
    }
    return NULL;
}

void pg_failure_of_login(struct pg_failure *failure, const char *message)
{
    const char *sqlstate = find_sqlstate(message);
    const char *address_end = strstr(message, " failed: ");
    if (sqlstate != NULL) {
        message = sqlstate + SQLSTATE_BYTES + strlen(": ");
    } else if (address_end != NULL && str_starts(str_of(message), STR("connection to server"))) {
        /* Skip libpq's "connection to server ... failed: ", because the caller adds the server's name. */
        message = address_end + strlen(" failed: ");
    }
    /* Use only the first line of the message. The others hold generic hints and the source location. */
    classify(failure, sqlstate != NULL ? str_from(sqlstate, SQLSTATE_BYTES) : STR(""),
             str_from(message, strcspn(message, "\n")), true);
    /* libpq appends the error of its second attempt, without TLS. */
    failure->rejects_password = failure->rejects_password || strstr(message, ":  28P01: ") != NULL;
}
