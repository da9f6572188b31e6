/* Parses the text of a setting into its C type. See value.h. */
#include <arpa/inet.h>
#include <math.h>
#include <stdlib.h>
#include <sys/un.h>

#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/secret.h"
#include "config/suggest.h"
#include "config/value.h"

#define BUCKET_MIN_S 1e-6 /* The smallest histogram bound. Latencies are measured in whole microseconds. */
#define BUCKET_MAX_S 1e6
/* The maximum length of the text of a number or duration. */
#define NUMBER_BYTES_MAX 32

static enum err fail_expected(const struct config_row *row, struct error *error)
{
    struct buf expected = BUF_EMPTY;
    config_value_expected(row, &expected);
    enum err e = error_set(error, EA_CONFIG, "expected %.*s", STR_ARG(buf_str(&expected)));
    buf_fini(&expected);
    return e;
}

static enum err parse_text(const struct config_row *row, struct str text, char **member, struct error *error)
{
    if (text.n == 0 || (row->high > 0 && text.n > (size_t)row->high)) {
        return fail_expected(row, error);
    }
    *member = mem_text(text);
    return EA_OK;
}

static bool is_address(struct str text)
{
    char z[sizeof((struct sockaddr_un *)NULL)->sun_path];
    if (str_starts(text, STR("unix:"))) {
        struct str path = str_from(text.p + 5, text.n - 5);
        return path.n > 1 && path.n < sizeof z && path.p[0] == '/';
    }
    if (text.n >= sizeof z) {
        return false;
    }
    memcpy(z, text.p, text.n);
    z[text.n] = '\0';
    struct in6_addr parsed;
    return str_eq_nocase(text, STR("localhost")) || inet_pton(AF_INET, z, &parsed) == 1 ||
           inet_pton(AF_INET6, z, &parsed) == 1;
}

static enum err parse_address(const struct config_row *row, struct str text, char **member,
                              struct error *error)
{
    if (!is_address(text)) {
        return fail_expected(row, error);
    }
    *member = mem_text(text);
    return EA_OK;
}

static enum err parse_driver(const struct config_row *row, struct str text, char **member,
                             struct error *error)
{
    /* Accept the Redis driver names that other election agents use. */
    if (str_eq_nocase(text, STR("goredis")) || str_eq_nocase(text, STR("rueidis"))) {
        text = STR("redis");
    }
    if (text.n == 0) {
        return fail_expected(row, error);
    }
    *member = mem_text(text);
    for (char *c = *member; *c != '\0'; c++) {
        *c = ascii_lower(*c);
    }
    return EA_OK;
}

/*
 * Trims whitespace, including the non-breaking spaces, zero-width spaces and byte order marks in text copied
 * from web pages.
 */
static struct str trim_invisible(struct str s)
{
    static const struct str invisible[] = {STR_INIT("\xc2\xa0"), STR_INIT("\xe2\x80\x8b"),
                                           STR_INIT("\xef\xbb\xbf")};
    struct str before;
    do {
        before = s = str_trim(s);
        for (size_t i = 0; i < ARRAY_LENGTH(invisible); i++) {
            size_t n = invisible[i].n;
            if (str_starts(s, invisible[i])) {
                s = str_from(s.p + n, s.n - n);
            }
            if (s.n >= n && str_eq(str_from(s.p + s.n - n, n), invisible[i])) {
                s.n -= n;
            }
        }
    } while (s.n != before.n);
    return s;
}

/* Removes surrounding whitespace and one pair of quotes, as left by a shell, a .env file or a JSON list. */
static struct str strip(struct str s)
{
    s = trim_invisible(s);
    bool quoted = s.n >= 2 && (s.p[0] == '"' || s.p[0] == '\'') && s.p[s.n - 1] == s.p[0] &&
                  memchr(s.p + 1, s.p[0], s.n - 2) == NULL;
    return quoted ? str_trim(str_from(s.p + 1, s.n - 2)) : s;
}

static size_t count_items(struct str text)
{
    size_t n = 1;
    for (size_t i = 0; i < text.n; i++) {
        n += text.p[i] == ',';
    }
    return n;
}

/* The connection strings of .NET separate their pairs with semicolons, and often end with one. */
static enum err fail_semicolon(struct str url, struct error *error)
{
    if (postgres_url_form(url, NULL) == POSTGRES_FORM_KEYWORDS) {
        return error_set(
            error, EA_CONFIG,
            "the connection string ends with a semicolon; separate KEYWORD=VALUE pairs with "
            "spaces, as in host=db dbname=app, and put a value with a semicolon in single quotes");
    }
    return error_set(error, EA_CONFIG, "a URL ends with a semicolon; remove it");
}

static enum err parse_list(const struct config_row *row, struct str text, struct config_list *member,
                           struct error *error)
{
    bool urls = (row->flags & CONFIG_MASKED) != 0;
    size_t capacity = row->high > 0 ? (size_t)row->high : count_items(text);
    struct config_list list = {.items = mem_zalloc(capacity * sizeof(char *))};
    struct str item;
    enum err e = EA_OK;
    while (e == EA_OK && (urls ? secret_next_url(&text, &item) : str_split(&text, ',', &item))) {
        item = strip(item);
        bool empty = item.n == 0 || (urls && item.p[item.n - 1] == ',');
        if (list.n == capacity || empty) {
            e = fail_expected(row, error);
        } else if (urls && item.p[item.n - 1] == ';') {
            e = fail_semicolon(item, error);
        } else if (str_has_control(item)) {
            e = error_set(error, EA_CONFIG, "expected a list without control characters");
        } else if (urls && secret_is_masked(item)) {
            e = error_set(error, EA_CONFIG,
                          "a password is masked: " SECRET_MASK
                          " is a placeholder from --print-config; replace it with the password, or set the "
                          "URL in the environment");
        } else {
            list.items[list.n++] = mem_text(item);
        }
    }
    if (e != EA_OK) {
        for (size_t i = 0; i < list.n; i++) {
            mem_free(list.items[i]);
        }
        mem_free(list.items);
        return e;
    }
    *member = list;
    return EA_OK;
}

/*
 * Parses an unsigned decimal number. The characters are checked first, because strtod() also accepts spaces,
 * hexadecimal, "inf" and "nan".
 */
static bool parse_number(struct str text, double *out)
{
    char z[NUMBER_BYTES_MAX + 1];
    if (text.n == 0 || text.n > NUMBER_BYTES_MAX ||
        ((text.p[0] < '0' || text.p[0] > '9') && text.p[0] != '.')) {
        return false;
    }
    for (size_t i = 0; i < text.n; i++) {
        if (strchr("0123456789.eE+-", text.p[i]) == NULL || text.p[i] == '\0') {
            return false;
        }
    }
    memcpy(z, text.p, text.n);
    z[text.n] = '\0';
    char *end;
    *out = strtod(z, &end);
    return *end == '\0' && isfinite(*out);
}

static enum err parse_buckets(const struct config_row *row, struct str text, struct config_buckets *member,
                              struct error *error)
{
    size_t capacity = count_items(text);
    if (capacity > (size_t)row->high) {
        return fail_expected(row, error);
    }
    struct config_buckets buckets = {.seconds = mem_alloc(capacity * sizeof(double))};
    double last_us = 0;
    for (struct str item; str_split(&text, ',', &item);) {
        double s = 0;
        /* Bounds must differ by at least a microsecond, or a bucket would always be empty. */
        if (!parse_number(str_trim(item), &s) || s < BUCKET_MIN_S || s > BUCKET_MAX_S ||
            round(s * 1e6) <= last_us) {
            mem_free(buckets.seconds);
            return fail_expected(row, error);
        }
        last_us = round(s * 1e6);
        buckets.seconds[buckets.n++] = s;
    }
    *member = buckets;
    return EA_OK;
}

/* Parses a decimal integer, or a hexadecimal one with the prefix 0x. */
static bool read_integer(struct str text, uint64_t *out)
{
    if (text.n < 3 || text.n > 10 || !str_eq_nocase(str_from(text.p, 2), STR("0x"))) {
        return str_to_u64(text, out);
    }
    *out = 0;
    for (size_t i = 2; i < text.n; i++) {
        int digit = hex_value(ascii_lower(text.p[i]));
        if (digit < 0) {
            return false;
        }
        *out = *out * 16 + (uint64_t)digit;
    }
    return true;
}

/*
 * Parses an integer within the row's bounds. The value `none`, if the row allows it, is stored as row->low -
 * 1.
 */
static enum err parse_integer(const struct config_row *row, struct str text, int64_t *member,
                              struct error *error)
{
    bool or_none = (row->flags & CONFIG_OR_NONE) != 0;
    int64_t low = row->low;
    int64_t high = row->type == CONFIG_TYPE_PORT ? UINT16_MAX : row->high;
    if (or_none && str_eq_nocase(text, STR("none"))) {
        *member = low - 1;
        return EA_OK;
    }
    uint64_t v;
    if (read_integer(text, &v) && v <= (uint64_t)high && (int64_t)v >= (or_none ? low - 1 : low)) {
        *member = (int64_t)v;
        return EA_OK;
    }
    return fail_expected(row, error);
}

static bool is_one_of(struct str text, const char *const names[], size_t n)
{
    size_t i = 0;
    while (i < n && !str_eq_nocase(text, str_of(names[i]))) {
        i++;
    }
    return i < n;
}

bool config_value_is_false(struct str text)
{
    static const char *const names[] = {"false", "no", "off", "0", "f"};
    return is_one_of(text, names, ARRAY_LENGTH(names));
}

static enum err parse_bool(const struct config_row *row, struct str text, bool *member, struct error *error)
{
    static const char *const names[] = {"true", "yes", "on", "1", "t"};
    *member = is_one_of(text, names, ARRAY_LENGTH(names));
    return *member || config_value_is_false(text) ? EA_OK : fail_expected(row, error);
}

/* Removes spaces, so that "10 s" is accepted as "10s". */
static struct str without_spaces(struct str text, char out[NUMBER_BYTES_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < text.n && n < NUMBER_BYTES_MAX; i++) {
        if (text.p[i] != ' ') {
            out[n++] = text.p[i];
        }
    }
    return text.n > NUMBER_BYTES_MAX ? text : str_from(out, n);
}

static enum err parse_duration(const struct config_row *row, struct str text, int64_t *member,
                               struct error *error)
{
    int64_t us;
    uint64_t number;
    char scratch[NUMBER_BYTES_MAX];
    text = without_spaces(text, scratch);
    if (str_to_duration_us(text, &us) && us >= row->low && us <= row->high && us % CONFIG_MS_US == 0) {
        *member = us;
        return EA_OK;
    }
    enum err e = fail_expected(row, error);
    if (error != NULL && str_to_u64(text, &number) && number > 0) {
        struct error first = *error;
        return error_set(error, e, "%s; the unit is missing: write %.*sms or %.*ss", first.text,
                         STR_ARG(text), STR_ARG(text));
    }
    return e;
}

static enum err parse_choice(const struct config_row *row, struct str text, int *member, struct error *error)
{
    struct suggestion suggestion = {.wanted = text};
    for (const struct config_choice *w = row->choices; w->name != NULL; w++) {
        if (str_eq_nocase(text, str_of(w->name))) {
            *member = w->value;
            return EA_OK;
        }
        if (!w->alias) {
            suggestion_consider(&suggestion, w->name);
        }
    }
    enum err e = fail_expected(row, error);
    if (suggestion.name != NULL && error != NULL) {
        struct error first = *error;
        return error_set(error, e, "%s (did you mean %s?)", first.text, suggestion.name);
    }
    return e;
}

/*
 * Returns true for paths and free text, in which leading and trailing spaces or quotes are part of the value.
 */
static bool is_free_text(const struct config_row *row)
{
    return row->type == CONFIG_TYPE_PATH ||
           (row->type == CONFIG_TYPE_TEXT && (row->flags & CONFIG_TRIMMED) == 0);
}

static bool is_list(const struct config_row *row)
{
    return row->type == CONFIG_TYPE_LIST || row->type == CONFIG_TYPE_BUCKETS;
}

struct str config_value_trim(const struct config_row *row, struct str text)
{
    while (text.n > 0 && (text.p[text.n - 1] == '\n' || text.p[text.n - 1] == '\r')) {
        text.n--;
    }
    while (text.n > 0 && (text.p[0] == '\n' || text.p[0] == '\r')) {
        text = str_from(text.p + 1, text.n - 1);
    }
    if (is_free_text(row)) {
        return text;
    }
    text = strip(text);
    bool brackets = is_list(row) && text.n >= 2 && text.p[0] == '[' && text.p[text.n - 1] == ']';
    return brackets ? str_trim(str_from(text.p + 1, text.n - 2)) : text;
}

const char *config_value_warning(const struct config_row *row, struct str text)
{
    if (!is_free_text(row) || text.n == 0) {
        return NULL;
    }
    char first = text.p[0];
    char last = text.p[text.n - 1];
    if (text.n >= 2 && first == last && (first == '"' || first == '\'')) {
        return "is enclosed in quotes, which become part of the value";
    }
    return first == ' ' || last == ' ' ? "begins or ends with a space, which becomes part of the value"
                                       : NULL;
}

enum err config_value_parse(const struct config_row *row, struct str text, void *member, struct error *error)
{
    if (text.n > CONFIG_VALUE_BYTES_MAX) {
        return error_set(error, EA_CONFIG, "expected at most %d bytes", CONFIG_VALUE_BYTES_MAX);
    }
    if (!str_is_utf8(text)) {
        return error_set(error, EA_CONFIG, "expected UTF-8, not another encoding");
    }
    if (!is_list(row) && (row->flags & CONFIG_ANY_TEXT) == 0 && str_has_control(text)) {
        return error_set(error, EA_CONFIG, "expected text without control characters");
    }
    switch (row->type) {
    case CONFIG_TYPE_TEXT:
    case CONFIG_TYPE_PATH:
        return parse_text(row, text, member, error);
    case CONFIG_TYPE_ADDRESS:
        return parse_address(row, text, member, error);
    case CONFIG_TYPE_DRIVER:
        return parse_driver(row, text, member, error);
    case CONFIG_TYPE_LIST:
        return parse_list(row, text, member, error);
    case CONFIG_TYPE_BUCKETS:
        return parse_buckets(row, text, member, error);
    case CONFIG_TYPE_BOOL:
        return parse_bool(row, text, member, error);
    case CONFIG_TYPE_DURATION:
        return parse_duration(row, text, member, error);
    case CONFIG_TYPE_CHOICE:
        return parse_choice(row, text, member, error);
    case CONFIG_TYPE_COUNT:
    case CONFIG_TYPE_PORT:
        break;
    }
    int64_t v = 0;
    enum err e = parse_integer(row, text, &v, error);
    if (e != EA_OK) {
        return e;
    }
    if (row->type == CONFIG_TYPE_COUNT) {
        *(uint32_t *)member = (uint32_t)v;
    } else {
        *(int *)member = (int)v;
    }
    return EA_OK;
}
