#include "base/str.h"

#include <assert.h>

#define US_PER_MS  INT64_C(1000)
#define US_PER_S   (1000 * US_PER_MS)
#define US_PER_MIN (60 * US_PER_S)
#define US_PER_H   (60 * US_PER_MIN)
/* The longest accepted duration: 100 years of 365.25 days. */
#define DURATION_MAX_US (INT64_C(876600) * US_PER_H)
/*
 * The maximum number of digits after the decimal point in a duration, not counting trailing zeros. With more
 * digits, the duration cannot be an integer number of microseconds. The limit comes from the largest unit: an
 * hour is 2^10 * 3^2 * 5^8 microseconds, and its highest exponent is 10.
 */
#define DECIMALS_MAX 10

static const char hex_digits[] = "0123456789abcdef";

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

bool str_eq_nocase(struct str a, struct str b)
{
    if (a.n != b.n) {
        return false;
    }
    for (size_t i = 0; i < a.n; i++) {
        if (ascii_lower(a.p[i]) != ascii_lower(b.p[i])) {
            return false;
        }
    }
    return true;
}

int str_cmp(struct str a, struct str b)
{
    size_t n = a.n < b.n ? a.n : b.n;
    int order = n > 0 ? memcmp(a.p, b.p, n) : 0;
    if (order != 0) {
        return order;
    }
    return (a.n > b.n) - (a.n < b.n);
}

bool str_starts(struct str s, struct str prefix)
{
    return prefix.n <= s.n && str_eq((struct str){s.p, prefix.n}, prefix);
}

bool str_ends(struct str s, struct str suffix)
{
    return suffix.n <= s.n &&
           (suffix.n == 0 || str_eq((struct str){s.p + (s.n - suffix.n), suffix.n}, suffix));
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

struct str str_trim(struct str s)
{
    while (s.n > 0 && is_space(s.p[0])) {
        s.p++;
        s.n--;
    }
    while (s.n > 0 && is_space(s.p[s.n - 1])) {
        s.n--;
    }
    return s;
}

bool str_split(struct str *rest, char sep, struct str *part)
{
    if (rest->p == NULL) {
        return false;
    }
    const char *found = rest->n > 0 ? memchr(rest->p, sep, rest->n) : NULL;
    if (found == NULL) {
        *part = *rest;
        *rest = (struct str){NULL, 0};
        return true;
    }
    size_t length = (size_t)(found - rest->p);
    *part = (struct str){rest->p, length};
    *rest = (struct str){found + 1, rest->n - length - 1};
    return true;
}

/*
 * The range check on the second byte rejects overlong forms, surrogates and values above U+10FFFF (RFC 3629,
 * section 4).
 */
size_t str_utf8_next(struct str s, uint32_t *code)
{
    if (s.n == 0) {
        return 0;
    }
    const unsigned char *p = (const unsigned char *)s.p;
    unsigned lead = p[0];
    if (lead < 0x80) {
        *code = lead;
        return 1;
    }
    if (lead < 0xC2 || lead > 0xF4) {
        return 0;
    }
    size_t length = lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4;
    unsigned low = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80;
    unsigned high = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF;
    if (s.n < length || p[1] < low || p[1] > high) {
        return 0;
    }
    uint32_t value = lead & (0x7FU >> length);
    for (size_t i = 1; i < length; i++) {
        if ((p[i] & 0xC0) != 0x80) {
            return 0;
        }
        value = value << 6 | (p[i] & 0x3FU);
    }
    *code = value;
    return length;
}

/* Returns true if the next eight bytes are all ASCII. This is a fast path, since most names are ASCII. */
static bool eight_ascii(const char *p)
{
    uint64_t word;
    memcpy(&word, p, sizeof word);
    return (word & UINT64_C(0x8080808080808080)) == 0;
}

bool str_is_utf8(struct str s)
{
    while (s.n > 0) {
        uint32_t code;
        size_t length = s.n >= 8 && eight_ascii(s.p) ? 8 : str_utf8_next(s, &code);
        if (length == 0) {
            return false;
        }
        s.p += length;
        s.n -= length;
    }
    return true;
}

static bool is_control(uint32_t code)
{
    return code < 0x20 || (code >= 0x7F && code < 0xA0);
}

bool str_has_control(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        unsigned char c = (unsigned char)s.p[i];
        if (c < 0x20 || c == 0x7F) {
            return true;
        }
        if (c == 0xC2 && i + 1 < s.n && is_control((unsigned char)s.p[i + 1])) {
            /* UTF-8 encodes the C1 controls (U+0080 to U+009F) as 0xC2 followed by 0x80 to 0x9F. */
            return true;
        }
    }
    return false;
}

#define DIGITS_SAFE 18 /* this many digits cannot overflow 64 bits */

/* Parses `s` as decimal digits. Returns false if it is empty, malformed or greater than `max`. */
static bool parse_digits(struct str s, uint64_t max, uint64_t *out)
{
    uint64_t value = 0;
    for (size_t i = 0; i < s.n; i++) {
        if (!is_digit(s.p[i])) {
            return false;
        }
        uint64_t digit = (uint64_t)(s.p[i] - '0');
        if (i >= DIGITS_SAFE && value > (max - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    *out = value;
    return s.n > 0 && value <= max;
}

bool str_to_u64(struct str s, uint64_t *out)
{
    uint64_t value;
    if (!parse_digits(s, UINT64_MAX, &value)) {
        return false;
    }
    *out = value;
    return true;
}

bool str_to_i64(struct str s, int64_t *out)
{
    bool negative = s.n > 0 && s.p[0] == '-';
    struct str digits = negative ? (struct str){s.p + 1, s.n - 1} : s;
    uint64_t value;
    if (!parse_digits(digits, (uint64_t)INT64_MAX + negative, &value)) {
        return false;
    }
    /* Negating the value directly would overflow for INT64_MIN. */
    *out = negative && value > 0 ? -(int64_t)(value - 1) - 1 : (int64_t)value;
    return true;
}

static const struct duration_unit {
    struct str name;
    int64_t us;
} units[] = {
    {STR_INIT("h"), US_PER_H},   {STR_INIT("m"), US_PER_MIN}, {STR_INIT("s"), US_PER_S},
    {STR_INIT("ms"), US_PER_MS}, {STR_INIT("us"), 1},
};

#define UNITS (sizeof units / sizeof units[0])

/* Consumes the letters at the start of *s, and returns the unit with that name or NULL. */
static const struct duration_unit *take_unit(struct str *s)
{
    size_t length = 0;
    while (length < s->n && s->p[length] >= 'a' && s->p[length] <= 'z') {
        length++;
    }
    struct str name = {s->p, length};
    s->p += length;
    s->n -= length;
    for (size_t i = 0; i < UNITS; i++) {
        if (str_eq(name, units[i].name)) {
            return &units[i];
        }
    }
    return NULL;
}

static struct str take_digits(struct str *s)
{
    size_t length = 0;
    while (length < s->n && is_digit(s->p[length])) {
        length++;
    }
    struct str digits = {s->p, length};
    s->p += length;
    s->n -= length;
    return digits;
}

/*
 * Converts the decimal fraction 0.<digits> of a unit to microseconds. Returns false if the result is not an
 * integer.
 */
static bool fraction_us(struct str digits, int64_t unit_us, int64_t *us)
{
    uint64_t value;
    uint64_t scale = 1;
    while (digits.n > 0 && digits.p[digits.n - 1] == '0') {
        digits.n--;
    }
    if (digits.n == 0) {
        *us = 0;
        return true;
    }
    if (digits.n > DECIMALS_MAX || !parse_digits(digits, UINT64_MAX, &value)) {
        return false;
    }
    for (size_t i = 0; i < digits.n; i++) {
        scale *= 10;
    }
    unsigned __int128 product = (unsigned __int128)value * (uint64_t)unit_us;
    *us = (int64_t)(product / scale);
    return product % scale == 0;
}

bool str_to_duration_us(struct str s, int64_t *us)
{
    if (str_eq(s, STR("0"))) {
        *us = 0;
        return true;
    }
    if (s.n == 0) {
        return false;
    }
    int64_t total = 0;
    while (s.n > 0) {
        uint64_t whole;
        int64_t part = 0;
        struct str digits = take_digits(&s);
        if (!parse_digits(digits, DURATION_MAX_US, &whole)) {
            return false;
        }
        struct str fraction = {NULL, 0};
        if (s.n > 0 && s.p[0] == '.') {
            s.p++;
            s.n--;
            fraction = take_digits(&s);
            if (fraction.n == 0) {
                return false;
            }
        }
        const struct duration_unit *unit = take_unit(&s);
        if (unit == NULL || (int64_t)whole > DURATION_MAX_US / unit->us ||
            !fraction_us(fraction, unit->us, &part)) {
            return false;
        }
        part += (int64_t)whole * unit->us;
        if (part > DURATION_MAX_US - total) {
            return false;
        }
        total += part;
    }
    *us = total;
    return true;
}

static size_t count_digits(uint64_t v)
{
    size_t n = 1;
    while (v >= 10000) {
        v /= 10000;
        n += 4;
    }
    return v < 10 ? n : v < 100 ? n + 1 : v < 1000 ? n + 2 : n + 3;
}

size_t str_from_u64(uint64_t v, char *out)
{
    static const char pairs[] =
        "00010203040506070809101112131415161718192021222324252627282930313233343536373839"
        "40414243444546474849505152535455565758596061626364656667686970717273747576777879"
        "8081828384858687888990919293949596979899";
    size_t n = count_digits(v);
    char *at = out + n;
    while (v >= 100) {
        at -= 2;
        memcpy(at, pairs + 2 * (v % 100), 2);
        v /= 100;
    }
    if (v >= 10) {
        memcpy(out, pairs + 2 * v, 2);
    } else {
        *out = (char)('0' + v);
    }
    return n;
}

const char *str_split_host(struct str text, struct str *host, int32_t *port)
{
    uint64_t number = 0;
    bool brackets = text.n > 0 && text.p[0] == '[';
    const char *end = text.n > 0 ? memchr(text.p, brackets ? ']' : ':', text.n) : NULL;
    *host = text;
    *port = -1;
    if (end == NULL) {
        return brackets ? "missing ] after the IPv6 address" : NULL;
    }
    size_t n = (size_t)(end - text.p);
    if (!brackets && memchr(end + 1, ':', text.n - n - 1) != NULL) {
        /* Several colons without brackets mean that the whole text is an IPv6 address, with no port. */
        return NULL;
    }
    *host = str_from(text.p + brackets, n - brackets);
    struct str rest = str_from(end + brackets, text.n - n - brackets);
    if (rest.n == 0) {
        return NULL;
    }
    if (rest.p[0] != ':') {
        return "only :port may follow the ] of an IPv6 address";
    }
    if (!str_to_u64(str_from(rest.p + 1, rest.n - 1), &number) || number > UINT16_MAX) {
        return "the port must be a number up to 65535";
    }
    *port = (int32_t)number;
    return NULL;
}

size_t str_percent_decode(struct str s, char *out)
{
    size_t n = 0;
    for (size_t i = 0; i < s.n; i++) {
        char c = s.p[i];
        if (c == '%') {
            int high = s.n - i > 2 ? hex_value(ascii_lower(s.p[i + 1])) : -1;
            int low = s.n - i > 2 ? hex_value(ascii_lower(s.p[i + 2])) : -1;
            if (high < 0 || low < 0) {
                return SIZE_MAX;
            }
            c = (char)(high << 4 | low);
            i += 2;
        }
        out[n++] = c;
    }
    return n;
}

/* Returns true for characters that control a terminal or the text direction instead of being displayed. */
static bool is_invisible(uint32_t code)
{
    return is_control(code) || code == 0x061C || code == 0x200E || code == 0x200F ||
           (code >= 0x2028 && code <= 0x202E) || (code >= 0x2066 && code <= 0x2069);
}

/*
 * Returns the character that follows the backslash in an escape such as \n, or 0 if there is no such escape.
 */
static char short_escape(uint32_t code)
{
    switch (code) {
    case '\n':
        return 'n';
    case '\t':
        return 't';
    case '\r':
        return 'r';
    case '"':
    case '\\':
        return (char)code;
    default:
        return 0;
    }
}

size_t str_plain(struct str s)
{
    size_t n = 0;
    while (n < s.n && s.p[n] >= 0x20 && s.p[n] < 0x7F && s.p[n] != '"' && s.p[n] != '\\') {
        n++;
    }
    return n;
}

size_t str_escape_next(struct str s, char out[STR_ESCAPED_BYTES_MAX], size_t *written)
{
    uint32_t code = 0;
    size_t length = str_utf8_next(s, &code);
    char letter = length > 0 ? short_escape(code) : 0;
    if (letter != 0) {
        out[0] = '\\';
        out[1] = letter;
        *written = 2;
        return 1;
    }
    if (length > 0 && !is_invisible(code)) {
        memcpy(out, s.p, length);
        *written = length;
        return length;
    }
    size_t bytes = length > 0 ? length : 1;
    for (size_t i = 0; i < bytes && i < STR_ESCAPED_BYTES_MAX / 4; i++) {
        unsigned byte = (unsigned char)s.p[i];
        char *piece = out + 4 * i;
        piece[0] = '\\';
        piece[1] = 'x';
        piece[2] = hex_digits[byte >> 4];
        piece[3] = hex_digits[byte & 15];
    }
    *written = 4 * bytes; /* invisible characters have at most three bytes, so this fits */
    return bytes;
}

size_t str_json_next(struct str s, char out[STR_ESCAPED_BYTES_MAX], size_t *written)
{
    static const char replacement[] = {'\xEF', '\xBF', '\xBD'}; /* U+FFFD replaces each invalid byte */
    uint32_t code = 0;
    size_t length = str_utf8_next(s, &code);
    char letter = length > 0 ? short_escape(code) : 0;
    if (length == 0) {
        *written = sizeof replacement;
        memcpy(out, replacement, sizeof replacement);
        return 1;
    }
    if (letter != 0) {
        out[0] = '\\';
        out[1] = letter;
        *written = 2;
    } else if (is_invisible(code)) {
        out[0] = '\\';
        out[1] = 'u';
        for (int i = 0; i < 4; i++) {
            out[2 + i] = hex_digits[code >> (12 - 4 * i) & 15];
        }
        *written = 6;
    } else {
        memcpy(out, s.p, length);
        *written = length;
    }
    return length;
}

size_t str_escape(struct str s, char *out, size_t cap)
{
    assert(cap > 0);
    size_t n = 0;
    size_t cut = 0; /* where "..." goes if the rest doesn't fit */
    while (s.n > 0) {
        char piece[STR_ESCAPED_BYTES_MAX];
        size_t written;
        size_t used = str_escape_next(s, piece, &written);
        if (n + written > cap - 1) {
            size_t dots = cap - 1 - cut < 3 ? cap - 1 - cut : 3;
            memcpy(out + cut, "...", dots);
            n = cut + dots;
            break;
        }
        memcpy(out + n, piece, written);
        n += written;
        if (n + 3 <= cap - 1) {
            cut = n;
        }
        s.p += used;
        s.n -= used;
    }
    out[n] = '\0';
    return n;
}
