#include "store/redis/conn/url.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/redis_url.h"
#include "base/secret.h"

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

static const char *parse_credentials(struct redis_url *url, struct str text)
{
    const char *colon = text.n > 0 ? memchr(text.p, ':', text.n) : NULL;
    if (colon == NULL) {
        return "a user needs a password: user:password@host, or :password@host for the default user";
    }
    struct str user = {text.p, (size_t)(colon - text.p)};
    struct str password = {colon + 1, text.n - user.n - 1};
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

/*
 * Other Redis clients use these parameters for pools and timeouts. They are accepted and ignored, so that
 * existing URLs work unchanged.
 */
static bool is_ignored_parameter(struct str name)
{
    static const char *const names[] = {
        "dial_timeout",   "read_timeout",      "write_timeout",      "protocol",
        "client_name",    "max_retries",       "min_retry_backoff",  "max_retry_backoff",
        "max_redirects",  "pool_size",         "pool_fifo",          "pool_timeout",
        "min_idle_conns", "max_idle_conns",    "max_active_conns",   "idle_timeout",
        "max_conn_age",   "conn_max_lifetime", "conn_max_idle_time", "idle_check_frequency",
        "read_only",      "route_by_latency",  "route_randomly",
    };
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        if (str_eq(name, str_of(names[i]))) {
            return true;
        }
    }
    return false;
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

/*
 * Applies one query parameter. Some parameters are valid only together with master_name, which can come later
 * in the URL. For those, *misplaced is set to an error message. The caller reports that message if the URL
 * has no master_name.
 */
static const char *parse_parameter(struct redis_url *url, struct str name, struct str value,
                                   const char **misplaced)
{
    if (str_eq(name, STR("addr"))) {
        return add_server(url, value);
    }
    if (str_eq(name, STR("db"))) {
        return parse_db(url, value);
    }
    if (str_eq(name, STR("password")) || str_eq(name, STR("username"))) {
        set_text(name.p[0] == 'p' ? &url->password : &url->user, value);
        *misplaced = "without master_name, put the credentials before the host: redis://user:password@host";
        return NULL;
    }
    if (str_eq(name, STR("master_name"))) {
        set_text(&url->master_name, value);
        bool valid = value.n > 0 && value.n <= MASTER_NAME_BYTES_MAX && str_plain(value) == value.n;
        return valid ? NULL : "master_name must be 1 to 128 printable characters";
    }
    if (str_eq(name, STR("skip_verify"))) {
        return parse_bool(&url->skip_verify, value) ? NULL : "skip_verify must be true or false";
    }
    if (str_eq(name, STR("sentinel_tls"))) {
        *misplaced = "sentinel_tls requires master_name";
        return parse_bool(&url->sentinel_tls, value) ? NULL : "sentinel_tls must be true or false";
    }
    return is_ignored_parameter(name) ? NULL
                                      : "unknown parameter; use addr, db, master_name, username, password, "
                                        "sentinel_tls or skip_verify";
}

static const char *parse_query(struct redis_url *url, struct str query)
{
    const char *problem = NULL;
    const char *misplaced = NULL;
    url->sentinel_tls = url->tls;
    set_text(&url->sentinel_user, str_of(url->user));
    set_text(&url->sentinel_password, str_of(url->password));
    for (struct str part; problem == NULL && str_split(&query, '&', &part);) {
        struct str name = {part.p, prefix_length(part, "=")};
        struct str raw = name.n < part.n ? str_from(part.p + name.n + 1, part.n - name.n - 1) : STR("");
        /* Do not percent-decode an IPv6 address, in which % introduces the zone, as in [fe80::1%eth0]. */
        bool literal = str_eq(name, STR("addr")) && str_starts(raw, STR("["));
        char *value = literal ? mem_text(raw) : decode(raw);
        problem = value != NULL ? parse_parameter(url, name, str_of(value), &misplaced)
                                : "invalid percent-escape in a parameter";
        free_secret(value);
    }
    if (problem != NULL) {
        return problem;
    }
    if (misplaced != NULL && url->master_name == NULL) {
        return misplaced;
    }
    if (url->is_unix && (url->master_name != NULL || url->n_servers > 1)) {
        return "a unix:// URL cannot have addr or master_name";
    }
    return url->skip_verify && !url->tls && !url->sentinel_tls ? "skip_verify requires rediss://" : NULL;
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

static const char *parse(struct redis_url *url, struct str text)
{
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
        problem = parse_credentials(url, (struct str){authority.p, at});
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
        problem = parse_query(url, (struct str){rest.p + path.n + 1, rest.n - path.n - 1});
    }
    if (problem == NULL && url->master_name != NULL) {
        name_node(url);
    }
    return problem;
}

enum err redis_url_parse(struct redis_url *out, struct str text, struct error *error)
{
    memset(out, 0, sizeof *out);
    const char *problem = parse(out, text);
    if (problem == NULL) {
        return EA_OK;
    }
    redis_url_fini(out);
    return fail(text, error, problem);
}

void redis_url_fini(struct redis_url *url)
{
    for (size_t i = 0; i < url->n_servers; i++) {
        mem_free(url->servers[i].host);
        mem_free(url->servers[i].text);
    }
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

bool redis_urls_skip_verify(const struct redis_url *urls, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (urls[i].skip_verify) {
            return true;
        }
    }
    return false;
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
    for (size_t i = 0; i < n; i++) {
        if ((urls[i].tls || urls[i].sentinel_tls) && !urls[i].skip_verify &&
            redis_urls_skip_verify(urls, n)) {
            return error_set(error, EA_CONFIG,
                             "redis.urls: set skip_verify on all rediss:// URLs or on none");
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
