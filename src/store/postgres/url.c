#include "store/postgres/url.h"

#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/secret.h"
#include "base/url_parameter.h"
#include "store/postgres/newer.h"

#define INVALID         "store: invalid PostgreSQL URL: "
#define ENCODE_PASSWORD "percent-encode @ / %% & in a password, or set PGPASSWORD"

/*
 * URL parameters of other drivers that are ignored without a warning. They configure pools, caches, timeouts
 * or type mapping, and none affects security.
 */
/* clang-format off */
static const char *const ignored[] = {
    /* parameters of Prisma and Supabase */
    "connection_limit", "max_connection_lifetime", "max_idle_connection_lifetime", "pgbouncer", "pool_timeout",
    "socket_timeout", "statement_cache_size", "supa",
    /* parameters of Rails */
    "adapter", "advisory_locks", "checkout_timeout", "collation", "ctype", "encoding", "idle_timeout",
    "insert_returning", "max_connections", "min_connections", "min_messages", "pool", "prepared_statements",
    "reaping_frequency", "reconnect", "statement_limit", "template", "timeout",
    /* parameters of the JDBC driver */
    "assumeMinServerVersion", "autosave", "binaryTransfer", "charSet", "defaultRowFetchSize", "hostRecheckSeconds",
    "loadBalanceHosts", "loggerLevel", "loginTimeout", "preferQueryMode", "preparedStatementCacheQueries",
    "prepareThreshold", "reWriteBatchedInserts", "socketTimeout", "stringtype", "targetServerType", "tcpKeepAlive",
    /* parameters of SQLAlchemy with asyncpg */
    "prepared_statement_cache_size",
};

static const char *const synonyms[][2] = {
    {"ApplicationName", "application_name"}, {"channelBinding", "channel_binding"}, {"connectTimeout", "connect_timeout"},
    {"database", "dbname"}, {"gssEncMode", "gssencmode"}, {"sslNegotiation", "sslnegotiation"}, {"username", "user"},
    /* parameters of R2DBC */
    {"applicationName", "application_name"}, {"sslCert", "sslcert"}, {"sslKey", "sslkey"}, {"sslMode", "sslmode"},
    {"sslPassword", "sslpassword"}, {"sslRootCert", "sslrootcert"},
};
/* clang-format on */

struct translation {
    enum postgres_form form;
    struct pg_url *url;
    struct buf query; /* "&NAME=VALUE" for each of libpq's parameters, percent-encoded */
    /*
     * The sslmode that translate_tls() derived from a parameter such as ssl=true. An sslmode parameter in the
     * URL overrides it.
     */
    struct buf sslmode;
    bool has_ssl_true;
    bool has_sslmode;
    bool strict; /* the other driver verifies the server whatever the sslmode is, as with sslaccept=strict */
    /*
     * True after a password parameter. An unescaped & splits a password, so later parameters may be parts of
     * it.
     */
    bool after_password;
    /* True if the '?' that starts the URL's query string seems to be inside an unescaped password. */
    bool in_password;
    struct str schema_parameter; /* the parameter that set url->search_path */
};

const char *pg_parameter(const PQconninfoOption *parameters, const char *keyword)
{
    for (const PQconninfoOption *p = parameters; p != NULL && p->keyword != NULL; p++) {
        if (strcmp(p->keyword, keyword) == 0) {
            return p->val != NULL && p->val[0] != '\0' ? p->val : NULL;
        }
    }
    return NULL;
}

static bool is_plausible_name(struct str name)
{
    bool plain = name.n >= 3;
    for (size_t i = 0; i < name.n && plain; i++) {
        plain = (name.p[i] >= 'a' && name.p[i] <= 'z') || (name.p[i] >= 'A' && name.p[i] <= 'Z') ||
                name.p[i] == '_';
    }
    return plain;
}

/*
 * Returns true if it is safe to quote `name` in a message. `after_password` means that a password came earlier
 * in the connection string, so `name` could be a part of that password. In that case, the name is safe only if
 * it looks like a real parameter name.
 */
static bool can_print(struct str name, bool after_password)
{
    if (name.n > 0 && (memchr(name.p, ':', name.n) != NULL || secret_has_parameter(name))) {
        return false; /* as in password:VALUE */
    }
    return !after_password || (is_plausible_name(name) && name.p[0] >= 'a' && name.p[0] <= 'z');
}

static enum err reject(struct str name, bool printable, const char *problem, struct error *error)
{
    char shown[48];
    if (!printable) {
        return error_set(error, EA_CONFIG,
                         INVALID "the text after the password is not a valid parameter; " ENCODE_PASSWORD);
    }
    (void)str_escape(name, shown, sizeof shown);
    return error_set(error, EA_CONFIG, INVALID "parameter \"%s\" %s", shown, problem);
}

#define UNKNOWN                                                                                              \
    "is not supported, and could affect TLS, the server or the schema; remove it, or use its equivalent in " \
    "libpq"

#define WARN_IGNORED "ignoring an unknown parameter of the PostgreSQL URL"
#define WARN_SWALLOWED                                                                                    \
    "a value in the PostgreSQL URL contains another parameter, which has no effect; separate parameters " \
    "with &"
#define WARN_SCHEMAS "the PostgreSQL URL selects the schema more than once; only this parameter applies"

void pg_url_warn(struct pg_url *url, const char *message, struct str name)
{
    if (url->n_warnings < PG_URL_WARNINGS_MAX) {
        struct pg_url_warning *warning = &url->warnings[url->n_warnings++];
        warning->message = message;
        (void)str_escape(name, warning->parameter, sizeof warning->parameter);
    }
}

/* The parser leaves space for the warnings about TLS and variables, which are added later. */
#define PARSER_WARNINGS_MAX 16

static void warn(struct pg_url *url, const char *message, struct str name, bool printable)
{
    if (url->n_warnings < PARSER_WARNINGS_MAX) {
        pg_url_warn(url, message, printable ? name : STR(SECRET_MASK));
    }
}

static bool is_secret(struct str name)
{
    return str_ends(name, STR("password")) || str_eq(name, STR("oauth_client_secret"));
}

static enum err reject_version(const char *setting, int version, struct error *error)
{
    return error_set(error, EA_CONFIG,
                     INVALID "parameter \"%s\" requires libpq %d or later, but version %d is loaded; upgrade "
                             "libpq, or remove the parameter",
                     setting, version, libpq_major_version());
}

/* Omits a parameter that the loaded libpq lacks, if that is safe. libpq decodes `text` after `carrier`. */
static enum err omit_newer(struct pg_url *url, const struct pg_newer_parameter *parameter,
                           const char *carrier, struct str text, struct error *error)
{
    struct buf probe = BUF_EMPTY;
    buf_format(&probe, "%s%.*s", carrier, STR_ARG(text));
    buf_add(&probe, "", 1);
    PQconninfoOption *decoded = libpq.conninfoParse(probe.p, NULL);
    struct str name = str_of(parameter->name);
    struct str value = str_of(pg_parameter(decoded, "options"));
    enum pg_fallback fallback = pg_newer_fallback(parameter, value);
    enum err err = EA_OK;
    if (fallback == PG_FALLBACK_REJECT || (decoded == NULL && parameter->otherwise == PG_FALLBACK_REJECT)) {
        err = reject_version(parameter->name, parameter->version, error);
    } else if (fallback == PG_FALLBACK_INVALID || decoded == NULL || memchr(text.p, '=', text.n) != NULL) {
        /* A value with "=" may have swallowed the next parameter, such as sslmode. */
        err = reject(name, true, "has an invalid value", error);
    } else if (fallback == PG_FALLBACK_WARN) {
        warn(url, pg_newer_warning(parameter), name, true);
    } else if (str_eq(name, STR("sslnegotiation"))) {
        url->direct_tls = str_eq(value, STR("direct"));
    }
    libpq.conninfoFree(decoded);
    buf_fini(&probe);
    return err;
}

/* Returns NAME if `value` contains "?NAME=" or ";NAME=", which is a parameter after a wrong separator. */
static struct str swallowed_name(struct str *value)
{
    for (struct str before; str_split(value, '=', &before) && value->p != NULL;) {
        for (size_t i = before.n; i-- > 0;) {
            if ((before.p[i] == '?' || before.p[i] == ';') && i + 1 < before.n) {
                return str_from(before.p + i + 1, before.n - i - 1);
            }
        }
    }
    return STR("");
}

/* Returns true if a parameter that libpq does not know can be ignored with a warning. */
static bool can_ignore(struct str name, struct str value, bool after_password)
{
    bool critical = url_parameter_is_critical(name) || (after_password && !is_plausible_name(name)) ||
                    memmem(value.p, value.n, "search_path", strlen("search_path")) != NULL;
    for (struct str inner; !critical && (inner = swallowed_name(&value)).n > 0;) {
        critical = url_parameter_is_critical(inner);
    }
    return !critical;
}

static bool libpq_accepts(struct str name, struct str value)
{
    struct buf url = BUF_EMPTY;
    buf_format(&url, "postgresql:///?%.*s=%.*s", STR_ARG(name), STR_ARG(value));
    buf_add(&url, "", 1);
    PQconninfoOption *parameters = libpq.conninfoParse(url.p, NULL);
    bool accepted = parameters != NULL;
    libpq.conninfoFree(parameters);
    buf_fini(&url);
    return accepted;
}

static bool is_ignored(struct str name)
{
    for (size_t i = 0; i < ARRAY_LENGTH(ignored); i++) {
        if (str_eq(name, str_of(ignored[i]))) {
            return true;
        }
    }
    /* Rails passes session settings as variables[NAME]. These are ignored too. */
    return str_starts(name, STR("variables[")) || str_starts(name, STR("variables%5B"));
}

/*
 * Stores the percent-decoded `value` as a search path. If `is_name` is set, it is one schema name (Prisma's
 * `schema`) and gets quoted. Otherwise it is already a list in SQL syntax. The caller has validated the
 * encoding.
 */
static void set_search_path(struct buf *out, struct str value, bool is_name)
{
    char *text = mem_text(value);
    size_t n = str_percent_decode(value, text);
    struct str quote = is_name && n > 0 ? STR("\"") : STR("");
    buf_clear(out);
    buf_add_str(out, quote);
    for (size_t i = 0; i < n; i++) {
        buf_add_str(out, is_name && text[i] == '"' ? STR("\"\"") : str_from(text + i, 1));
    }
    buf_add_str(out, quote);
    mem_free(text);
}

static struct str unquoted(struct str path)
{
    bool quoted = path.n >= 2 && path.p[0] == '"' && path.p[path.n - 1] == '"';
    return quoted ? str_from(path.p + 1, path.n - 2) : path;
}

static void select_schema(struct translation *t, struct str name, struct str value)
{
    struct buf earlier = t->url->search_path;
    t->url->search_path = (struct buf)BUF_EMPTY;
    set_search_path(&t->url->search_path, value, str_eq(name, STR("schema")));
    if (earlier.n > 0 && !str_eq(unquoted(buf_str(&earlier)), unquoted(buf_str(&t->url->search_path)))) {
        warn(t->url, WARN_SCHEMAS, name, true);
    }
    t->schema_parameter = name;
    buf_fini(&earlier);
}

static bool is_false(struct str value)
{
    return str_eq_nocase(value, STR("false")) || str_eq(value, STR("0"));
}

/*
 * Translates another driver's TLS parameter (ssl, useSSL, sslaccept or sslfactory) into an sslmode. Returns
 * false for any other parameter, or for a value that has no equivalent in libpq.
 */
static bool translate_tls(struct translation *t, struct str name, struct str value)
{
    struct str mode = value;
    bool is_factory = str_eq(name, STR("sslfactory"));
    if ((str_eq(name, STR("sslaccept")) && str_eq(value, STR("strict"))) ||
        (is_factory && str_eq(value, STR("org.postgresql.ssl.DefaultJavaSSLFactory")))) {
        t->strict = true;
        return true;
    }
    if (str_eq(name, STR("sslaccept"))) {
        t->url->waives_verification = true;
        return str_eq(value, STR("accept_invalid_certs"));
    }
    if (str_eq(name, STR("useSSL"))) {
        t->url->requires_tls = t->url->requires_tls || !is_false(value);
        return true;
    }
    if (is_factory && str_eq(value, STR("org.postgresql.ssl.NonValidatingFactory"))) {
        mode = STR("require");
        t->url->waives_verification = true;
    } else if (!str_eq(name, STR("ssl"))) {
        return false;
    } else if (is_false(value) || t->sslmode.n > 0) {
        t->url->waives_verification = t->url->waives_verification || is_false(value);
        return true;
    } else if (str_eq_nocase(value, STR("true")) || str_eq(value, STR("1")) || value.n == 0) {
        mode = t->form == POSTGRES_FORM_JDBC ? STR("verify-full") : STR("require");
        t->has_ssl_true = true;
    }
    buf_clear(&t->sslmode);
    buf_add_str(&t->sslmode, mode);
    return true;
}

static enum err translate_parameter(struct translation *t, struct str part, struct error *error)
{
    struct str value = part;
    struct str name = STR("");
    (void)str_split(&value, '=', &name);
    bool has_value = value.p != NULL;
    bool printable =
        !t->in_password && can_print(name, t->after_password) && (has_value || !t->after_password);
    if (!has_value) {
        value = STR("");
    }
    if (!has_value && !str_eq(name, STR("ssl"))) {
        return reject(name, printable, "has no value", error);
    }
    struct str given = value;
    struct buf encoded = BUF_EMPTY;
    buf_add_str(&encoded, STR("&"));
    /* Percent-encode spaces and "=", which libpq rejects in a value. "+" means a space only in JDBC URLs. */
    for (size_t i = 0; i < value.n; i++) {
        bool space = value.p[i] == ' ' || (value.p[i] == '+' && t->form == POSTGRES_FORM_JDBC);
        buf_add_str(&encoded, space ? STR("%20") : value.p[i] == '=' ? STR("%3D") : str_from(value.p + i, 1));
    }
    value = str_from(encoded.p + 1, encoded.n - 1);
    /* R2DBC also accepts the names of its enum, such as VERIFY_FULL. */
    for (size_t i = 0; i < encoded.n && str_eq(name, STR("sslMode")); i++) {
        char c = encoded.p[i];
        encoded.p[i] = c == '_' ? '-' : ascii_lower(c);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(synonyms); i++) {
        if (str_eq(name, str_of(synonyms[i][0]))) {
            name = str_of(synonyms[i][1]);
        }
    }
    const struct pg_newer_parameter *newer = pg_newer_find(name, libpq_major_version());
    enum err err = EA_OK;
    if (!libpq_accepts(STR("options"), value)) {
        err = reject(name, printable, "has an invalid percent-encoding; write % as %25", error);
    } else if (str_eq(name, STR("schema")) || str_eq(name, STR("currentSchema")) ||
               str_eq(name, STR("schema_search_path")) || str_eq(name, STR("search_path"))) {
        select_schema(t, name, value);
    } else if (is_ignored(name)) {
        if (str_starts(name, STR("variables")) && url_parameter_is_critical(name)) {
            warn(t->url, WARN_IGNORED, name, printable);
        }
    } else if (translate_tls(t, name, value)) {
        /* The result is in t->sslmode or t->strict. */
    } else if (str_eq(name, STR("sslmode")) && value.n == 0) {
        /* An empty value is unset, and must not override ssl=true. */
    } else if (newer != NULL) {
        err = omit_newer(t->url, newer, "postgresql:///?options=", given, error);
    } else if (libpq_accepts(name, value)) {
        t->has_sslmode = t->has_sslmode || str_eq(name, STR("sslmode"));
        buf_format(&t->query, "&%.*s=%.*s", STR_ARG(name), STR_ARG(value));
    } else if (can_ignore(name, given, t->after_password) &&
               !(t->in_password && memchr(part.p, '@', part.n) != NULL)) {
        warn(t->url, WARN_IGNORED, name, printable);
    } else {
        err = reject(name, printable, UNKNOWN, error);
    }
    if (!is_secret(name) && swallowed_name(&given).n > 0) {
        warn(t->url, WARN_SWALLOWED, name, printable);
    }
    t->after_password = t->after_password || is_secret(name) || secret_has_parameter(part);
    buf_fini(&encoded);
    return err;
}

/* Translates a URL into one that libpq accepts. `rest` is the text after the scheme. */
static enum err translate_url(struct translation *t, const char *rest, struct buf *out, struct error *error)
{
    /* Like libpq, treat everything before an @ as the credentials, unless a / comes first. */
    size_t n = strcspn(rest, "@/");
    if (rest[n] == '@' && memmem(rest, n, "password=", strlen("password=")) != NULL) {
        return error_set(error, EA_CONFIG,
                         INVALID "parameter \"password\" is followed by @; " ENCODE_PASSWORD);
    }
    const char *query_start = strchr(rest[n] == '@' ? rest + n : rest, '?');
    struct str query = query_start != NULL ? str_of(query_start + 1) : str_from(NULL, 0);
    t->in_password = query_start != NULL && strchr(query_start, '@') != NULL &&
                     memchr(rest, ':', (size_t)(query_start - rest)) != NULL;
    t->after_password =
        query_start != NULL && secret_has_parameter(str_from(rest, (size_t)(query_start - rest)));
    enum err err = EA_OK;
    for (struct str part; err == EA_OK && str_split(&query, '&', &part);) {
        err = part.n > 0 ? translate_parameter(t, part, error) : EA_OK;
    }
    buf_add_str(out, STR("postgresql://"));
    buf_add(out, rest, query_start != NULL ? (size_t)(query_start - rest) : strlen(rest));
    size_t separator = out->n;
    /* The implied sslmode goes first, so that an explicit one in the query overrides it. */
    if (t->sslmode.n > 0) {
        bool verifies =
            t->has_ssl_true && !t->url->waives_verification; /* as in node-postgres and Postgres.js */
        struct str mode = verifies ? STR("verify-full") : buf_str(&t->sslmode);
        buf_format(out, "&sslmode=%.*s", STR_ARG(mode));
        t->url->has_implied_sslmode = !t->has_sslmode;
    }
    buf_add_str(out, buf_str(&t->query));
    buf_add_str(out, t->strict ? STR("&sslmode=verify-full") : STR(""));
    if (out->n > separator) {
        out->p[separator] = '?';
    }
    return err;
}

#define SPACES " \t\n\v\f\r"

/* Returns the end of the value that begins at `at`, by libpq's rules for quotes and backslashes. */
static const char *skip_value(const char *at)
{
    bool quoted = *at == '\'';
    for (at += quoted; *at != '\0' && strchr(quoted ? "'" : SPACES, *at) == NULL; at++) {
        at += at[0] == '\\' && at[1] != '\0';
    }
    return at + (quoted && *at == '\'');
}

/* Copies KEYWORD=VALUE pairs without those that can be ignored. libpq reports any malformed text. */
static enum err translate_keywords(struct pg_url *url, const char *text, struct buf *out, struct error *error)
{
    for (bool after_password = false;;) {
        const char *start = text + strspn(text, SPACES);
        struct str name = str_from(start, strcspn(start, "=" SPACES));
        const char *equals = start + name.n + strspn(start + name.n, SPACES);
        if (*equals != '=') {
            break;
        }
        const char *value = equals + 1 + strspn(equals + 1, SPACES);
        const char *end = skip_value(value);
        struct str given = str_from(value, (size_t)(end - value));
        const struct pg_newer_parameter *newer = pg_newer_find(name, libpq_major_version());
        /* An empty value or an unclosed quote would hide the parameters that follow it. */
        bool hides_others = memchr(given.p, '=', given.n) != NULL;
        if (newer != NULL) {
            if (omit_newer(url, newer, "options=", given, error) != EA_OK) {
                return EA_CONFIG;
            }
            buf_add_str(out, STR(" "));
        } else if (!libpq_accepts(name, STR("1")) && can_ignore(name, given, after_password) &&
                   !hides_others) {
            warn(url, WARN_IGNORED, name, can_print(name, after_password));
            buf_add_str(out, STR(" "));
        } else {
            buf_add(out, text, (size_t)(end - text));
        }
        after_password = after_password || is_secret(name) || secret_has_parameter(given);
        text = end;
    }
    buf_add_str(out, str_of(text));
    return EA_OK;
}

/* Reports invalid KEYWORD=VALUE pairs without repeating libpq's message, which can quote the password. */
static enum err reject_keywords(const char *text, const char *message, struct error *error)
{
    struct str rest = str_of(message);
    struct str before = STR("");
    struct str name = STR("");
    if (str_split(&rest, '"', &before) && str_eq(before, STR("invalid connection option ")) &&
        str_split(&rest, '"', &name) && can_print(name, strcasestr(text, "password") != NULL)) {
        return reject(name, true, UNKNOWN, error);
    }
    return error_set(error, EA_CONFIG,
                     INVALID "expected libpq's KEYWORD=VALUE pairs, separated by spaces; put a value that "
                             "contains spaces in single quotes");
}

/*
 * True if part of the password seems to have been parsed as the port, host or database, because of an
 * unescaped @ or /. Error messages quote those fields, so they would leak it.
 */
static bool has_misplaced_password(const PQconninfoOption *parameters)
{
    struct str port = str_of(pg_parameter(parameters, "port"));
    const char *host = pg_parameter(parameters, "host");
    const char *database = pg_parameter(parameters, "dbname");
    return (port.n > 0 && strspn(port.p, "0123456789,") != port.n) ||
           (host != NULL && strchr(host, '@') != NULL) || (database != NULL && strchr(database, '@') != NULL);
}

static enum err reject_password_in(const char *keyword, struct error *error)
{
    return error_set(
        error, EA_CONFIG,
        INVALID "parameter \"%s\" seems to contain a password; separate KEYWORD=VALUE pairs with spaces, "
                "and the parameters of a URL with &",
        keyword);
}

enum err pg_check_passwords(const PQconninfoOption *parameters, struct error *error)
{
    for (const PQconninfoOption *p = parameters; p != NULL && p->keyword != NULL; p++) {
        struct str name = str_of(p->keyword);
        struct str value = str_of(p->val);
        if (is_secret(name) || str_starts(name, STR("scram_"))) {
            continue;
        }
        bool is_free_text = str_ends(name, STR("application_name")) || str_eq(name, STR("options"));
        /* A role can be named like corp:ann@example.com, and is the default database. */
        bool is_role = (str_eq(name, STR("user")) || str_eq(name, STR("dbname"))) && p->val != NULL &&
                       strchr(p->val, '/') == NULL;
        if (secret_has_parameter(value) || (!is_free_text && !is_role && secret_has_credentials(value))) {
            return reject_password_in(p->keyword, error);
        }
    }
    return EA_OK;
}

enum err pg_url_parse(struct pg_url *url, const char *text, struct error *error)
{
    struct str scheme;
    struct translation t = {.form = postgres_url_form(str_of(text), &scheme), .url = url};
    *url = (struct pg_url){.parameters = NULL};
    if (str_of(text).n > PG_URL_BYTES_MAX) {
        return error_set(error, EA_CONFIG, INVALID "it is longer than %d bytes", PG_URL_BYTES_MAX);
    }
    enum err err = EA_OK;
    struct buf translated = BUF_EMPTY;
    if (t.form == POSTGRES_FORM_KEYWORDS) {
        char *message = NULL;
        err = translate_keywords(url, text, &translated, error);
        buf_add(&translated, "", 1);
        url->parameters = err == EA_OK ? libpq.conninfoParse(translated.p, &message) : NULL;
        err = err == EA_OK && url->parameters == NULL ? reject_keywords(text, message, error) : err;
        libpq.freemem(message);
    } else if (t.form != POSTGRES_FORM_NONE) {
        err = translate_url(&t, text + scheme.n, &translated, error);
        buf_add(&translated, "", 1);
        url->parameters = err == EA_OK ? libpq.conninfoParse(translated.p, NULL) : NULL;
        buf_fini(&t.query);
        buf_fini(&t.sslmode);
    }
    buf_fini(&translated);
    const char *methods = pg_parameter(url->parameters, "require_auth");
    if (methods != NULL && strstr(methods, "oauth") != NULL && libpq_major_version() < 18) {
        return reject_version("require_auth=oauth", 18, error);
    }
    url->direct_tls =
        url->direct_tls || str_eq(str_of(pg_parameter(url->parameters, "sslnegotiation")), STR("direct"));
    const char *options = pg_parameter(url->parameters, "options");
    if (url->search_path.n > 0 && options != NULL && strstr(options, "search_path") != NULL) {
        warn(url, WARN_SCHEMAS, t.schema_parameter, true);
    }
    if (err == EA_OK && (url->parameters == NULL ||
                         (t.form != POSTGRES_FORM_KEYWORDS && has_misplaced_password(url->parameters)))) {
        err = error_set(error, EA_CONFIG,
                        INVALID "expected postgres://USER[:PASSWORD]@HOST[:PORT]/DATABASE; " ENCODE_PASSWORD);
    }
    if (err == EA_OK && secret_has_parameter(buf_str(&url->search_path))) {
        return reject_password_in("schema", error);
    }
    return err == EA_OK ? pg_check_passwords(url->parameters, error) : err;
}

void pg_url_fini(struct pg_url *url)
{
    if (url->parameters != NULL) {
        libpq.conninfoFree(url->parameters);
    }
    buf_fini(&url->search_path);
    url->parameters = NULL;
}
