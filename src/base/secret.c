#include "base/secret.h"

#include <stdint.h>

#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/redis_url.h"

#define PORT_DIGITS_MAX 5
#define USER_BYTES_MAX  64

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/* Returns true for a nonempty host, user or parameter name that needs no escaping. */
static bool is_name(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        if (!is_letter(s.p[i]) && !is_digit(s.p[i]) && strchr("-._~%", s.p[i]) == NULL) {
            return false;
        }
    }
    return s.n > 0 && memchr(s.p, '\0', s.n) == NULL;
}

static bool is_number(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        if (!is_digit(s.p[i])) {
            return false;
        }
    }
    return s.n <= PORT_DIGITS_MAX;
}

static bool is_password_parameter(struct str name)
{
    static const struct str suffixes[] = {STR_INIT("password"), STR_INIT("passwd"), STR_INIT("pwd"),
                                          STR_INIT("secret")};
    for (size_t i = 0; i < ARRAY_LENGTH(suffixes); i++) {
        size_t n = suffixes[i].n;
        if (name.n >= n && str_eq_nocase(str_from(name.p + name.n - n, n), suffixes[i])) {
            return true;
        }
    }
    return false;
}

bool secret_has_parameter(struct str text)
{
    for (size_t at = 0; at < text.n; at++) {
        size_t start = at;
        while (at < text.n && (is_letter(text.p[at]) || is_digit(text.p[at]) || text.p[at] == '_')) {
            at++;
        }
        struct str name = str_from(text.p + start, at - start);
        struct str rest = str_trim(str_from(text.p + at, text.n - at));
        bool follows_semicolon = start > 0 && text.p[start - 1] == ';';
        /* A name after a dot is a setting of a PostgreSQL session, as in "-c app.secret=1". */
        bool is_password = (is_password_parameter(name) && (start == 0 || text.p[start - 1] != '.')) ||
                           (follows_semicolon && str_eq_nocase(name, STR("pass")));
        if (is_password &&
            (str_starts(rest, STR("=")) || str_starts(rest, STR("%3D")) || str_starts(rest, STR("%3d")) ||
             (follows_semicolon && str_starts(rest, STR(":"))))) {
            return true;
        }
    }
    return false;
}

bool secret_has_credentials(struct str text)
{
    const char *at = text.n > 0 ? memrchr(text.p, '@', text.n) : NULL;
    return at != NULL && memchr(text.p, ':', (size_t)(at - text.p)) != NULL;
}

static void add_or_mask(struct buf *out, bool is_public, struct str s)
{
    buf_add_str(out, is_public && !secret_has_parameter(s) ? s : STR(SECRET_MASK));
}

/* Returns the scheme including "://" if it is a known store or proxy scheme, and an empty slice otherwise. */
static struct str scheme_of(struct str url)
{
    static const char *const schemes[] = {"redis://", "rediss://", "valkey://", "valkeys://", "http://",
                                          "https://", "tcp://",    "unix://",   "socks5://",  "socks5h://"};
    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        size_t n = strlen(schemes[i]);
        if (url.n >= n && str_eq_nocase(str_from(url.p, n), str_of(schemes[i]))) {
            return str_from(url.p, n);
        }
    }
    struct str scheme;
    (void)postgres_url_form(url, &scheme);
    return scheme;
}

/* Returns the number of bytes before the first of the characters in `stops`. */
static size_t length_until(struct str s, const char *stops)
{
    size_t n = 0;
    while (n < s.n && (s.p[n] == '\0' || strchr(stops, s.p[n]) == NULL)) {
        n++;
    }
    return n;
}

/* Appends "host", "host:port" or "[::1]:port", and masks any part that is malformed. */
static void add_address(struct buf *out, struct str s)
{
    struct str host = s;
    bool brackets = s.n > 0 && s.p[0] == '[';
    if (brackets) {
        host.n = 1;
        while (host.n < s.n && (is_letter(s.p[host.n]) || is_digit(s.p[host.n]) || s.p[host.n] == ':' ||
                                s.p[host.n] == '.' || s.p[host.n] == '%')) {
            host.n++;
        }
        host.n += host.n < s.n && s.p[host.n] == ']';
    } else {
        host.n = length_until(s, ":");
    }
    struct str port = str_from(s.p + host.n, s.n - host.n);
    if (s.n == 0) {
        return;
    }
    /* Mask a malformed address, such as ":secret" or "[::1]secret". */
    if (port.n > 0 && (host.n == 0 || port.p[0] != ':')) {
        buf_add_str(out, STR(SECRET_MASK));
        return;
    }
    add_or_mask(out, brackets || is_name(host), host);
    if (port.n > 0) {
        buf_add_str(out, STR(":"));
        port = str_from(port.p + 1, port.n - 1);
        add_or_mask(out, is_number(port), port);
    }
}

/* Appends a comma-separated list of addresses, as found in PostgreSQL URLs. */
static void add_addresses(struct buf *out, struct str list)
{
    const char *separator = "";
    for (struct str address; str_split(&list, ',', &address); separator = ",") {
        buf_add_str(out, str_of(separator));
        add_address(out, address);
    }
}

static bool is_path(struct str s)
{
    for (struct str part; str_split(&s, '/', &part);) {
        if (part.n > 0 && !is_name(part)) {
            return false;
        }
    }
    return true;
}

static bool is_public_parameter(struct str name, struct str value)
{
    static const char *const names[] = {"master_name", "sentinel_tls", "skip_verify", "sslmode",
                                        "sslrootcert", "host",         "port",        "dbname"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (str_eq(name, str_of(names[i]))) {
            return is_path(value) && !secret_has_parameter(value);
        }
    }
    return str_eq(name, STR("db")) && is_number(value);
}

static void add_query(struct buf *out, struct str query)
{
    const char *separator = "?";
    bool follows_password = false;
    for (struct str part; str_split(&query, '&', &part); separator = "&") {
        struct str name = str_from(part.p, length_until(part, "="));
        buf_add_str(out, str_of(separator));
        if (name.n == part.n || !is_name(name) || secret_has_parameter(name)) {
            follows_password = follows_password || secret_has_parameter(part);
            buf_add_str(out, STR(SECRET_MASK));
            continue;
        }
        struct str value = str_from(part.p + name.n + 1, part.n - name.n - 1);
        if (str_eq(name, STR("addr"))) {
            buf_add(out, name.p, name.n + 1);
            add_address(out, value);
        } else if (is_public_parameter(name, value) || str_eq(value, STR(SECRET_MASK))) {
            buf_add_str(out, part); /* secret_is_masked() needs a masked parameter to stay unchanged */
        } else {
            /* After a password with an unescaped &, the name would be a part of that password. */
            buf_add(out, name.p, follows_password ? 0 : name.n + 1);
            buf_add_str(out, STR(SECRET_MASK));
        }
        follows_password = follows_password || secret_has_parameter(part);
    }
}

void secret_add_url(struct buf *out, struct str url)
{
    if (url.p == NULL) {
        return;
    }
    struct str scheme = scheme_of(url);
    struct str rest = str_from(url.p + scheme.n, url.n - scheme.n);
    const char *at = memrchr(rest.p, '@', rest.n);
    enum postgres_form form = postgres_url_form(url, NULL);
    if (form == POSTGRES_FORM_KEYWORDS) {
        buf_add_str(out, STR(SECRET_MASK));
        return;
    }
    buf_add_str(out, scheme);
    if (at != NULL) {
        /*
         * Treat everything before the last @ as credentials, because a password may contain unescaped special
         * characters.
         *
         * The last @ can also be part of a query parameter, as in "?password=a@b". The text after the @ is
         * then secret too, so mask everything after the scheme.
         */
        struct str before = str_from(rest.p, (size_t)(at - rest.p));
        size_t user_n = length_until(before, ":");
        size_t query_start = length_until(before, "?");
        if (memchr(before.p + query_start, '=', before.n - query_start) != NULL) {
            buf_add_str(out, STR(SECRET_MASK));
            return;
        }
        if (user_n < before.n) {
            struct str user = str_from(before.p, user_n);
            add_or_mask(out, user.n == 0 || (is_name(user) && user.n <= USER_BYTES_MAX), user);
            buf_add_str(out, STR(":"));
        }
        buf_add_str(out, STR(SECRET_MASK "@"));
        rest = str_from(at + 1, rest.n - before.n - 1);
    }
    if (memmem(rest.p, rest.n, "://", 3) != NULL) { /* the URL has an unknown scheme, so mask all of it */
        buf_add_str(out, STR(SECRET_MASK));
        return;
    }
    struct str address = str_from(rest.p, length_until(rest, "/?#"));
    bool postgres = form != POSTGRES_FORM_NONE;
    bool named_path = postgres || str_eq_nocase(scheme, STR("unix://"));
    if (postgres) {
        add_addresses(out, address);
    } else {
        add_address(out, address);
    }
    rest = str_from(rest.p + address.n, rest.n - address.n);
    if (rest.n > 0 && rest.p[0] == '/') {
        struct str path = str_from(rest.p + 1, length_until(rest, "?#") - 1);
        buf_add_str(out, STR("/"));
        add_or_mask(out, named_path ? is_path(path) : is_number(path), path);
        rest = str_from(path.p + path.n, rest.n - path.n - 1);
    }
    if (rest.n > 0 && rest.p[0] == '?') {
        size_t n = length_until(rest, "#");
        add_query(out, str_from(rest.p + 1, n - 1));
        rest = str_from(rest.p + n, rest.n - n);
    }
    if (rest.n > 0) {
        buf_add_str(out, STR("#" SECRET_MASK));
    }
}

bool secret_is_likely(struct str text)
{
    return text.n > 0 && (memchr(text.p, '@', text.n) != NULL || memmem(text.p, text.n, "://", 3) != NULL ||
                          secret_has_parameter(text));
}

bool secret_is_masked(struct str url)
{
    if (url.p == NULL || memmem(url.p, url.n, SECRET_MASK, strlen(SECRET_MASK)) == NULL) {
        return false;
    }
    struct buf masked = BUF_EMPTY;
    secret_add_url(&masked, url);
    bool same = str_eq(buf_str(&masked), url);
    buf_fini(&masked);
    return same;
}

static bool begins_url(struct str s)
{
    size_t quote = s.n > 0 && (s.p[0] == '"' || s.p[0] == '\'');
    s = str_from(s.p + quote, s.n - quote);
    enum postgres_form form = postgres_url_form(s, NULL);
    return redis_url_scheme(s) != REDIS_SCHEME_NONE || form == POSTGRES_FORM_URL ||
           form == POSTGRES_FORM_JDBC;
}

static size_t skip_spaces(struct str s, size_t at)
{
    while (at < s.n && (s.p[at] == ' ' || s.p[at] == '\t' || s.p[at] == '\r' || s.p[at] == '\n')) {
        at++;
    }
    return at;
}

bool secret_next_url(struct str *rest, struct str *url)
{
    struct str s = *rest;
    if (s.p == NULL) {
        return false;
    }
    *url = s;
    *rest = str_from(NULL, 0);
    for (size_t i = 0; i < s.n; i++) {
        size_t next = skip_spaces(s, i);
        next += next < s.n && (s.p[next] == ',' || s.p[next] == ';');
        next = skip_spaces(s, next);
        if (next > i && begins_url(str_from(s.p + next, s.n - next))) {
            url->n = i;
            *rest = str_from(s.p + next, s.n - next);
            break;
        }
    }
    return true;
}

/* --- the process list --- */

#define BEARER_FLAG "--bearer"

/* Stricter than secret_is_likely(), so that the process list keeps ordinary URLs and user@host. */
static bool has_password(const char *text)
{
    static const char *const names[] = {"password", "oauth_client_secret", "scram_client_key",
                                        "scram_server_key"};
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        const char *name = strcasestr(text, names[i]);
        if (name != NULL && strchr(name, '=') != NULL) {
            return true;
        }
    }
    return secret_has_parameter(str_of(text)) || secret_has_credentials(str_of(text));
}

static void hide_argument(char *argument, bool follows_bearer_flag)
{
    struct str name = str_from(argument, strcspn(argument, "="));
    bool is_flag =
        !follows_bearer_flag && str_starts(name, STR("--")) && is_name(name) && argument[name.n] == '=';
    char *value = is_flag ? argument + name.n + 1 : argument;
    struct str rest = str_of(value);
    size_t n = rest.n;
    struct buf masked = BUF_EMPTY;
    if (follows_bearer_flag || (is_flag && str_eq(name, STR(BEARER_FLAG)))) {
        buf_add_str(&masked, STR(SECRET_MASK));
    } else if (has_password(value)) {
        for (struct str url; secret_next_url(&rest, &url);) {
            buf_add_str(&masked, masked.n > 0 ? STR(",") : STR(""));
            secret_add_url(&masked, url);
        }
    }
    if (masked.n > 0) {
        memset(value, 0, n);
        memcpy(value, masked.p, masked.n < n ? masked.n : n);
    }
    buf_fini(&masked);
}

char **secret_hide_arguments(int argc, char **argv)
{
    static char **volatile copy; /* volatile keeps it reachable for leak checkers */
    copy = mem_zalloc(((size_t)argc + 1) * sizeof *copy);
    for (int i = 0; i < argc; i++) {
        copy[i] = mem_text(str_of(argv[i]));
        if (i > 0) {
            hide_argument(argv[i], strcmp(copy[i - 1], BEARER_FLAG) == 0);
        }
    }
    return copy;
}
