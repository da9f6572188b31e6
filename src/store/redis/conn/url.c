#include "store/redis/conn/url.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/redis_url.h"
#include "base/secret.h"
#include "store/redis/conn/url_ignored.h"

#define SHOWN_BYTES           160
#define HOST_BYTES_MAX        253
#define PATH_BYTES_MAX        107 /* the limit of sockaddr_un.sun_path */
#define MASTER_NAME_BYTES_MAX 128

/* --- Error messages --- */

void redis_url_redact(struct str text, char *out, size_t cap)
{
    struct buf shown = BUF_EMPTY;
    secret_add_url(&shown, text);
    (void)str_escape(buf_str(&shown), out, cap);
    buf_fini(&shown);
}

static enum err fail(struct str text, struct error *error, const char *problem)
{
    char shown[SHOWN_BYTES];
    redis_url_redact(text, shown, sizeof shown);
    return error_set(error, EA_CONFIG, "redis.urls: %s: %s", shown, problem);
}

/* --- Parsing one URL --- */

static size_t scheme_end(struct str text)
{
    const char *found = memmem(text.p, text.n, "://", 3);
    return found != NULL ? (size_t)(found - text.p) + 3 : 0;
}

/*
 * Returns the offset of the @ that ends the credentials, or 0 if there is none. The last @ is used, because a
 * password may contain one.
 */
static size_t credentials_end(struct str text)
{
    const char *at = text.n > 0 ? memrchr(text.p, '@', text.n) : NULL;
    return at != NULL ? (size_t)(at - text.p) : 0;
}

/* Returns a percent-decoded copy, or NULL if an escape is malformed or the result contains a NUL byte. */
static char *decode(struct str s)
{
    char *z = mem_alloc(s.n + 1);
    size_t n = str_percent_decode(s, z);
    if (n == SIZE_MAX || memchr(z, '\0', n) != NULL) {
        mem_free(z);
        return NULL;
    }
    z[n] = '\0';
    return z;
}

/* Returns the length of the longest prefix of `s` that contains none of the characters in `stops`. */
static size_t prefix_length(struct str s, const char *stops)
{
    size_t n = 0;
    while (n < s.n && (s.p[n] == '\0' || strchr(stops, s.p[n]) == NULL)) {
        n++;
    }
    return n;
}

static bool is_host(struct str host, bool brackets)
{
    if (host.n == 0 || host.n > HOST_BYTES_MAX) {
        return false;
    }
    for (size_t i = 0; i < host.n; i++) {
        char c = host.p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
                     c == '-' || c == '_';
        if (!plain && !(brackets && (c == ':' || c == '%'))) {
            return false;
        }
    }
    return true;
}

/*
 * Parses "host", "host:port" or "[::1]:port". Like the other parse functions, it returns NULL on success and
 * otherwise an error message.
 */
static const char *parse_address(struct redis_address *out, struct str text)
{
    struct str host;
    int32_t port;
    const char *problem = str_split_host(text, &host, &port);
    bool brackets = text.n > 0 && text.p[0] == '[';
    if (problem != NULL) {
        return problem;
    }
    if (!is_host(host, brackets)) {
        return host.n == 0 ? "the host is missing" : "the host is not a name or an address";
    }
    if (port == 0) {
        return "the port must be a number from 1 to 65535";
    }
    unsigned number = port > 0 ? (unsigned)port : REDIS_PORT;
    struct buf shown = BUF_EMPTY;
    buf_format(&shown, brackets ? "[%.*s]:%u" : "%.*s:%u", STR_ARG(host), number);
    *out = (struct redis_address){mem_text(host), (uint16_t)number, mem_text(buf_str(&shown))};
    buf_fini(&shown);
    return NULL;
}

static const char *add_server(struct redis_url *url, struct str text)
{
    if (url->n_servers == REDIS_SERVERS_MAX) {
        return "more than 64 servers";
    }
    const char *problem = parse_address(&url->servers[url->n_servers], text);
    url->n_servers += problem == NULL;
    return problem;
}

/* What the parser has seen of a URL, for the checks that do not depend on the order of its parts. */
struct url_parser {
    struct redis_url *url;
    bool lone_credential; /* the credentials have no colon */
    bool has_user_parameter;
    bool has_password_parameter;
    bool has_sentinel_tls;
    bool needs_tls;   /* a parameter is meaningless without TLS */
    bool needs_chain; /* a parameter requires a verified certificate */
    bool needs_host_name;
    struct str rejected; /* a parameter's name, which the error shows instead of the URL */
};

/* Credentials without a colon are a password, as in Lettuce, unless they are the default user's name. */
static const char *parse_credentials(struct url_parser *parser, struct str text)
{
    struct redis_url *url = parser->url;
    struct str user = {text.p, prefix_length(text, ":")};
    struct str password = user.n < text.n ? str_from(text.p + user.n + 1, text.n - user.n - 1) : STR("");
    if (password.n == 0 && (user.n == 0 || str_eq(user, STR("default")))) {
        return NULL;
    }
    parser->lone_credential = user.n == text.n;
    if (parser->lone_credential) {
        password = text;
        user = STR("");
    }
    if (password.n == 0) {
        return "the password is empty";
    }
    url->password = decode(password);
    url->user = user.n > 0 ? decode(user) : NULL;
    if (url->password == NULL || (user.n > 0 && url->user == NULL)) {
        return "user or password has a malformed percent-escape";
    }
    return NULL;
}

static const char *parse_db(struct redis_url *url, struct str path)
{
    uint64_t db = 0;
    if (path.n > 0 && (!str_to_u64(path, &db) || db > REDIS_DB_MAX)) {
        return "the database must be a number from 0 to 65535";
    }
    url->db = (unsigned)db;
    return NULL;
}

static void free_secret(char *secret)
{
    if (secret != NULL) {
        explicit_bzero(secret, strlen(secret));
    }
    mem_free(secret);
}

/* Replaces *field with a copy of `value`, or with NULL if `value` is empty. */
static void set_text(char **field, struct str value)
{
    free_secret(*field);
    *field = value.n > 0 ? mem_text(value) : NULL;
}

static bool parse_bool(bool *out, struct str value)
{
    *out = str_eq_nocase(value, STR("true")) || str_eq(value, STR("1"));
    return *out || str_eq_nocase(value, STR("false")) || str_eq(value, STR("0"));
}

static const char *ignore_parameter(struct url_parser *parser, struct str name, struct str value)
{
    enum redis_unused type = redis_unused_classify(name, value);
    if (type == REDIS_UNUSED_HARMLESS) {
        return NULL;
    }
    if (parser->has_password_parameter) { /* the name could be a part of the password */
        parser->rejected = STR("password");
        return "an unknown parameter follows; remove it, or write & in the password as %26";
    }
    if (type == REDIS_UNUSED_CRITICAL || value.n == 0) {
        parser->rejected = value.n > 0 ? name : STR("");
        return prefix_length(value, "?;") < value.n
                   ? "unsupported separator; write & between parameters"
                   : "unsupported parameter, which could affect TLS, the login or the server; remove it";
    }
    struct buf names = BUF_EMPTY;
    if (parser->url->unknown != NULL) {
        buf_format(&names, "%s, ", parser->url->unknown);
    }
    buf_add_str(&names, name);
    set_text(&parser->url->unknown, buf_str(&names));
    buf_fini(&names);
    return NULL;
}

/* Applies redis-py's ssl_cert_reqs or Lettuce's verifyPeer. Returns false if the value is unknown. */
static bool parse_verify_mode(struct url_parser *parser, struct str value)
{
    if (str_starts(value, STR("CERT_"))) { /* Celery's spelling */
        value = str_from(value.p + strlen("CERT_"), value.n - strlen("CERT_"));
    }
    parser->needs_tls = true;
    if (str_eq_nocase(value, STR("none"))) {
        parser->url->skip_verify = true;
        return true;
    }
    parser->needs_chain = true;
    if (str_eq_nocase(value, STR("ca"))) {
        parser->url->skip_host_name = true;
        return true;
    }
    if (str_eq_nocase(value, STR("full"))) {
        parser->needs_host_name = true;
        return true;
    }
    /* In a Python client, "optional" has the same effect as "required". */
    return str_eq_nocase(value, STR("required")) || str_eq_nocase(value, STR("optional"));
}

/* Translates a TLS parameter of another client, and passes any other to ignore_parameter(). */
static const char *translate_parameter(struct url_parser *parser, struct str name, struct str value)
{
    static const char *const files[REDIS_TLS_FILES] = {"ssl_ca_certs", "ssl_certfile", "ssl_keyfile"};
    struct redis_url *url = parser->url;
    bool enabled;
    bool is_bool = parse_bool(&enabled, value);
    for (size_t i = 0; i < REDIS_TLS_FILES; i++) {
        if (str_eq(name, str_of(files[i]))) {
            if (url->tls_files[i] == NULL) { /* redis-py uses the first value */
                set_text(&url->tls_files[i], value);
            }
            parser->needs_tls = true;
            return NULL;
        }
    }
    if (str_eq(name, STR("ssl"))) {
        url->tls = url->tls || enabled;
        return is_bool ? NULL : "ssl must be true or false";
    }
    if (str_eq(name, STR("tls"))) { /* ioredis uses TLS for every value, even "false" */
        url->tls = true;
        return enabled ? NULL : "tls must be true; for a connection without TLS, remove it";
    }
    if (str_eq(name, STR("ssl_cert_reqs"))) {
        return parse_verify_mode(parser, value) ? NULL : "ssl_cert_reqs must be required, optional or none";
    }
    if (str_eq_nocase(name, STR("verifyPeer"))) {
        return parse_verify_mode(parser, value) ? NULL : "verifyPeer must be FULL, CA or NONE";
    }
    if (str_eq(name, STR("ssl_check_hostname"))) {
        parser->needs_tls = true;
        parser->needs_host_name = parser->needs_host_name || enabled;
        url->skip_host_name = url->skip_host_name || !enabled;
        return is_bool ? NULL : "ssl_check_hostname must be true or false";
    }
    return ignore_parameter(parser, name, value);
}

static const char *parse_parameter(struct url_parser *parser, struct str name, struct str value)
{
    struct redis_url *url = parser->url;
    if (str_eq(name, STR("addr"))) {
        return add_server(url, value);
    }
    if (str_eq(name, STR("db")) || str_eq(name, STR("database"))) {
        return parse_db(url, value);
    }
    if (str_eq(name, STR("username"))) {
        set_text(&url->user, value);
        parser->has_user_parameter = true;
        return NULL;
    }
    if (str_eq(name, STR("password"))) {
        set_text(&url->password, value);
        parser->has_password_parameter = true;
        return NULL;
    }
    if (str_eq(name, STR("master_name"))) {
        set_text(&url->master_name, value);
        bool valid = value.n > 0 && value.n <= MASTER_NAME_BYTES_MAX && str_plain(value) == value.n;
        return valid ? NULL : "master_name must be 1 to 128 printable characters";
    }
    if (str_eq(name, STR("skip_verify"))) {
        bool valid = parse_bool(&url->skip_verify, value);
        parser->needs_chain = parser->needs_chain || !url->skip_verify;
        return valid ? NULL : "skip_verify must be true or false";
    }
    if (str_eq(name, STR("sentinel_tls"))) {
        parser->has_sentinel_tls = true;
        return parse_bool(&url->sentinel_tls, value) ? NULL : "sentinel_tls must be true or false";
    }
    return translate_parameter(parser, name, value);
}

/*
 * Without Sentinels, the credentials before the host and in the query are for the same server. The former are
 * in the sentinel_ members.
 */
static const char *merge_credentials(const struct url_parser *parser)
{
    struct redis_url *url = parser->url;
    if (parser->lone_credential && parser->has_password_parameter && !parser->has_user_parameter) {
        set_text(&url->user, str_of(url->sentinel_password)); /* redis-py's user@host?password=P */
    } else if ((parser->has_password_parameter && url->sentinel_password != NULL) ||
               (parser->has_user_parameter && url->sentinel_user != NULL)) {
        return "the credentials are specified twice; remove the parameter, or add master_name";
    }
    return url->user != NULL && url->password == NULL ? "the password is empty" : NULL;
}

static const char *resolve_tls(const struct url_parser *parser)
{
    struct redis_url *url = parser->url;
    if (!parser->has_sentinel_tls) {
        url->sentinel_tls = url->tls;
    } else if (url->master_name == NULL) {
        return "sentinel_tls requires master_name";
    }
    if (url->is_unix && url->tls) {
        return "a unix:// URL cannot use TLS";
    }
    if (!url->tls && (parser->needs_tls || (url->skip_verify && !url->sentinel_tls))) {
        return "a TLS parameter requires rediss://";
    }
    url->skip_host_name = url->skip_host_name || url->skip_verify;
    if ((url->skip_verify && parser->needs_chain) || (url->skip_host_name && parser->needs_host_name)) {
        return "the parameters both require and disable certificate verification; remove one";
    }
    bool lone_key = url->tls_files[REDIS_TLS_KEY] != NULL && url->tls_files[REDIS_TLS_CERT] == NULL;
    return lone_key ? "ssl_keyfile requires ssl_certfile" : NULL;
}

static const char *parse_query(struct url_parser *parser, struct str query)
{
    struct redis_url *url = parser->url;
    const char *problem = NULL;
    set_text(&url->sentinel_user, str_of(url->user));
    set_text(&url->sentinel_password, str_of(url->password));
    for (struct str part; problem == NULL && str_split(&query, '&', &part);) {
        if (part.n == 0) {
            continue;
        }
        struct str name = {part.p, prefix_length(part, "=")};
        struct str raw = name.n < part.n ? str_from(part.p + name.n + 1, part.n - name.n - 1) : STR("");
        /* Do not percent-decode an IPv6 address, in which % introduces the zone, as in [fe80::1%eth0]. */
        bool literal = str_eq(name, STR("addr")) && str_starts(raw, STR("["));
        char *value = literal ? mem_text(raw) : decode(raw);
        problem = value != NULL ? parse_parameter(parser, name, str_of(value))
                                : "invalid percent-escape in a parameter";
        free_secret(value);
    }
    if (problem == NULL && url->master_name == NULL) {
        problem = merge_credentials(parser);
    }
    if (problem == NULL && url->is_unix && (url->master_name != NULL || url->n_servers > 1)) {
        problem = "a unix:// URL cannot have addr or master_name";
    }
    return problem != NULL ? problem : resolve_tls(parser);
}

static const char *parse_socket(struct redis_url *url, struct str host, struct str encoded)
{
    char *path = decode(encoded);
    struct str text = str_of(path);
    bool valid = host.n == 0 && text.n > 1 && text.n <= PATH_BYTES_MAX && !str_has_control(text);
    if (valid) {
        char name[PATH_BYTES_MAX + sizeof "unix:"];
        char shown[SHOWN_BYTES];
        (void)snprintf(name, sizeof name, "unix:%s", path);
        (void)str_escape(str_of(name), shown, sizeof shown);
        url->servers[url->n_servers++] =
            (struct redis_address){.host = mem_text(str_of(name)), .text = mem_text(str_of(shown))};
    }
    mem_free(path);
    return valid ? NULL
                 : "the socket path must be absolute and at most 107 bytes, as in unix:///run/redis.sock";
}

/* Several nodes may use the same Sentinels, so the node's name in logs and metrics includes master_name. */
static void name_node(struct redis_url *url)
{
    struct buf text = BUF_EMPTY;
    buf_format(&text, "%s/%s", url->servers[0].text, url->master_name);
    url->name = mem_text(buf_str(&text));
    buf_fini(&text);
}

/* Checks the fields that our messages or the server's can quote. */
static bool has_misplaced_password(const struct redis_url *url)
{
    const char *const fields[] = {url->servers[0].host,
                                  url->master_name,
                                  url->user,
                                  url->sentinel_user,
                                  url->unknown,
                                  url->tls_files[REDIS_TLS_CA],
                                  url->tls_files[REDIS_TLS_CERT],
                                  url->tls_files[REDIS_TLS_KEY]};
    for (size_t i = 0; i < ARRAY_LENGTH(fields); i++) {
        if (secret_has_parameter(str_of(fields[i]))) {
            return true;
        }
    }
    return false;
}

static const char *parse(struct url_parser *parser, struct str text)
{
    struct redis_url *url = parser->url;
    struct str scheme = {text.p, scheme_end(text)};
    enum redis_scheme type = redis_url_scheme(text);
    url->tls = type == REDIS_SCHEME_TLS;
    url->is_unix = type == REDIS_SCHEME_UNIX;
    if (type == REDIS_SCHEME_NONE) {
        return "the URL must start with " REDIS_SCHEME_NAMES " or unix://";
    }
    struct str rest = {text.p + scheme.n, text.n - scheme.n};
    struct str authority = {rest.p, prefix_length(rest, "/?#")};
    rest = (struct str){rest.p + authority.n, rest.n - authority.n};
    if (prefix_length(rest, "@") < rest.n) {
        return "escape / ? # in credentials as %2F %3F %23, and any later @ as %40";
    }
    if (prefix_length(rest, "#") < rest.n) {
        return "a # must be written as %23";
    }
    size_t at = credentials_end(authority);
    const char *problem = NULL;
    if (at > 0 || (authority.n > 0 && authority.p[0] == '@')) {
        problem = parse_credentials(parser, (struct str){authority.p, at});
        authority = (struct str){authority.p + at + 1, authority.n - at - 1};
    }
    struct str path = {rest.p, prefix_length(rest, "?")};
    if (problem == NULL) {
        problem = url->is_unix ? parse_socket(url, authority, path) : add_server(url, authority);
    }
    if (problem == NULL && !url->is_unix && path.n > 0) {
        problem = parse_db(url, (struct str){path.p + 1, path.n - 1});
    }
    if (problem == NULL && path.n < rest.n) {
        problem = parse_query(parser, (struct str){rest.p + path.n + 1, rest.n - path.n - 1});
    }
    if (problem == NULL && has_misplaced_password(url)) {
        problem = "a password seems to be inside another part of the URL; write ? before the parameters, and "
                  "& between them";
    }
    if (problem == NULL && url->master_name != NULL) {
        name_node(url);
    }
    return problem;
}

enum err redis_url_parse(struct redis_url *out, struct str text, struct error *error)
{
    memset(out, 0, sizeof *out);
    struct url_parser parser = {.url = out};
    const char *problem = parse(&parser, text);
    if (problem == NULL) {
        return EA_OK;
    }
    redis_url_fini(out);
    if (parser.rejected.n > 0 && !secret_has_parameter(parser.rejected)) {
        char name[48];
        (void)str_escape(parser.rejected, name, sizeof name);
        return error_set(error, EA_CONFIG, "redis.urls: \"%s\": %s", name, problem);
    }
    return fail(text, error, problem);
}

void redis_url_fini(struct redis_url *url)
{
    for (size_t i = 0; i < url->n_servers; i++) {
        mem_free(url->servers[i].host);
        mem_free(url->servers[i].text);
    }
    for (size_t i = 0; i < REDIS_TLS_FILES; i++) {
        mem_free(url->tls_files[i]);
    }
    mem_free(url->unknown);
    free_secret(url->password);
    free_secret(url->sentinel_password);
    mem_free(url->sentinel_user);
    mem_free(url->master_name);
    mem_free(url->name);
    mem_free(url->user);
    memset(url, 0, sizeof *url);
}

/* --- Addresses that servers report --- */

bool redis_address_is_valid(struct str host, uint64_t port)
{
    return host.n > 0 && host.n <= HOST_BYTES_MAX && str_plain(host) == host.n &&
           !str_starts(host, STR("unix:")) && port > 0 && port <= UINT16_MAX;
}

struct redis_address *redis_address_new(struct str host, uint16_t port)
{
    struct redis_address *address = mem_zalloc(sizeof *address);
    bool brackets = memchr(host.p, ':', host.n) != NULL;
    char text[HOST_BYTES_MAX + 10];
    int n = snprintf(text, sizeof text, brackets ? "[%.*s]:%u" : "%.*s:%u", STR_ARG(host), (unsigned)port);
    address->host = mem_text(host);
    address->port = port;
    address->text = mem_dup(text, (size_t)n + 1);
    return address;
}

void redis_address_free(struct redis_address *address)
{
    if (address != NULL) {
        mem_free(address->host);
        mem_free(address->text);
        mem_free(address);
    }
}

bool redis_address_eq(const struct redis_address *a, const struct redis_address *b)
{
    return a != NULL && b != NULL && str_eq_nocase(str_of(a->text), str_of(b->text));
}

/* --- Validating the list of URLs --- */

static enum err check_mode(const struct redis_url *url, struct str text, enum redis_mode mode,
                           struct error *error)
{
    if (mode != REDIS_SINGLE && (url->is_unix || url->master_name != NULL)) {
        return fail(text, error, "Sentinel and unix:// URLs require redis.mode single");
    }
    if (mode == REDIS_SINGLE && url->n_servers > 1 && url->master_name == NULL) {
        return fail(text, error, "addr= requires master_name, or redis.mode sharding or cluster");
    }
    if (mode == REDIS_CLUSTER && url->db != 0) {
        return fail(text, error, "Redis Cluster supports database 0 only");
    }
    return EA_OK;
}

/*
 * Returns an address that is listed twice, or NULL. Such a server would count twice toward a majority. Sets
 * *a and *b to the indexes of the URLs that list it. Two URLs are allowed to list the same Sentinel if their
 * master names differ.
 */
static const struct redis_address *find_duplicate(const struct redis_url *urls, size_t n, size_t *a,
                                                  size_t *b)
{
    for (*a = 0; *a < n; ++*a) {
        for (size_t i = 0; i < urls[*a].n_servers; i++) {
            for (*b = *a; *b < n; ++*b) {
                for (size_t j = *a == *b ? i + 1 : 0; j < urls[*b].n_servers; j++) {
                    if (strcmp(urls[*a].servers[i].text, urls[*b].servers[j].text) == 0 &&
                        str_eq(str_of(urls[*a].master_name), str_of(urls[*b].master_name))) {
                        return &urls[*a].servers[i];
                    }
                }
            }
        }
    }
    return NULL;
}

const struct redis_url *redis_urls_first_tls(const struct redis_url *urls, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (urls[i].tls || urls[i].sentinel_tls) {
            return &urls[i];
        }
    }
    return NULL;
}

static bool has_same_tls(const struct redis_url *a, const struct redis_url *b)
{
    bool same = a->skip_verify == b->skip_verify && a->skip_host_name == b->skip_host_name;
    for (size_t i = 0; i < REDIS_TLS_FILES; i++) {
        same = same && str_eq(str_of(a->tls_files[i]), str_of(b->tls_files[i]));
    }
    return same;
}

static enum err check_all(const struct redis_url *urls, size_t n, enum redis_mode mode, struct error *error)
{
    size_t a;
    size_t b;
    if (n % 2 == 0) {
        return error_set(
            error, EA_CONFIG,
            "redis.urls: the number of nodes must be odd (1, 3, 5, ...), got %zu; add or remove one", n);
    }
    for (size_t i = 1; mode == REDIS_SHARDING && i < n; i++) {
        if (urls[i].n_servers != urls[0].n_servers) {
            return error_set(
                error, EA_CONFIG,
                "redis.urls: group 1 has %zu servers and group %zu has %zu: all groups must have "
                "the same size",
                urls[0].n_servers, i + 1, urls[i].n_servers);
        }
    }
    /* All nodes share one TLS context. */
    const struct redis_url *first = redis_urls_first_tls(urls, n);
    for (size_t i = 0; first != NULL && i < n; i++) {
        if ((urls[i].tls || urls[i].sentinel_tls) && !has_same_tls(&urls[i], first)) {
            return error_set(error, EA_CONFIG,
                             "redis.urls: all rediss:// URLs must have the same TLS parameters");
        }
    }
    const struct redis_address *duplicate = find_duplicate(urls, n, &a, &b);
    if (duplicate != NULL) {
        return error_set(error, EA_CONFIG, "redis.urls: %s is listed twice, in URL %zu and in URL %zu",
                         duplicate->text, a + 1, b + 1);
    }
    return EA_OK;
}

enum err redis_urls_parse(struct redis_url *out, size_t *n, const char *const *texts, size_t n_texts,
                          enum redis_mode mode, struct error *error)
{
    *n = 0;
    if (n_texts == 0) {
        return error_set(error, EA_CONFIG,
                         "redis.urls: no URL is set; the Redis store requires an odd number (1, 3, 5, ...)");
    }
    if (n_texts > REDIS_NODES_MAX) {
        return error_set(error, EA_CONFIG, "redis.urls: %zu nodes; at most %d", n_texts, REDIS_NODES_MAX);
    }
    for (size_t i = 0; i < n_texts; i++) {
        struct str text = str_of(texts[i]);
        enum err err = redis_url_parse(&out[i], text, error);
        if (err != EA_OK) {
            return err;
        }
        ++*n;
        err = check_mode(&out[i], text, mode, error);
        if (err != EA_OK) {
            return err;
        }
    }
    return check_all(out, *n, mode, error);
}

void redis_urls_fini(struct redis_url *urls, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        redis_url_fini(&urls[i]);
    }
}
