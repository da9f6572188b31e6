/*
 * String slices: a pointer and a length, without a terminator.
 *
 * Kinds, election names, candidate names and header values are all passed as `struct str`. A slice does not
 * own its bytes, so the code that creates one must keep the buffer alive. Nothing here allocates, and any
 * thread may call these functions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* A slice of bytes. `p` may be NULL only when `n` is 0. */
struct str {
    const char *p;
    size_t n;
};

/* A slice of a string literal. */
#define STR(literal) ((struct str){(literal), sizeof(literal) - 1})
/* Like STR(), for static initializers, where a compound literal is not a constant. */
#define STR_INIT(literal) {(literal), sizeof(literal) - 1}
/*
 * Expands to the two arguments that printf's "%.*s" needs. `s` must be printable text. Pass any other text
 * through str_escape() first.
 */
#define STR_ARG(s) (int)(s).n, (s).p

static inline struct str str_of(const char *z)
{
    return (struct str){z, z != NULL ? strlen(z) : 0};
}

static inline struct str str_from(const void *p, size_t n)
{
    return (struct str){p, n};
}

static inline bool str_eq(struct str a, struct str b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.p, b.p, a.n) == 0);
}

/* Compares for equality, ignoring ASCII case. */
bool str_eq_nocase(struct str a, struct str b);

/* Compares bytes like memcmp(). A prefix sorts before the longer string. */
int str_cmp(struct str a, struct str b);

/* Return true if `s` starts with `prefix` or ends with `suffix`. An empty prefix or suffix always matches. */
bool str_starts(struct str s, struct str prefix);
bool str_ends(struct str s, struct str suffix);

/* Removes spaces, tabs, CR and LF from both ends. */
struct str str_trim(struct str s);

/*
 * Sets *part to the text before the first `sep`, and advances *rest past the separator. Empty parts are
 * returned too, including one after a trailing separator. Returns false when *rest is exhausted, which is
 * when rest->p is NULL.
 */
bool str_split(struct str *rest, char sep, struct str *part);

/*
 * Decodes the first UTF-8 character of `s` into *code and returns its length. Returns 0 if `s` is empty or
 * starts with invalid UTF-8.
 */
size_t str_utf8_next(struct str s, uint32_t *code);

/*
 * Returns true for well-formed UTF-8 (RFC 3629): no overlong forms, no surrogates and nothing above U+10FFFF.
 */
bool str_is_utf8(struct str s);

/* Returns true if `s` contains a C0 control character, DEL, or a C1 control character in UTF-8. */
bool str_has_control(struct str s);

/*
 * These functions parse all of `s` as a decimal integer. `s` must consist of digits, except that str_to_i64()
 * accepts a leading '-'. On invalid input or overflow, both return false and leave *out unchanged.
 */
[[nodiscard]] bool str_to_u64(struct str s, uint64_t *out);
[[nodiscard]] bool str_to_i64(struct str s, int64_t *out);

/*
 * Parses a duration such as `300ms`, `1.5s`, `1h30m` or `0` into microseconds. The units are us, ms, s, m and
 * h. Returns false if the duration is malformed, negative or over 100 years.
 *
 * Also returns false if the duration is not an integer number of microseconds. Rounding could produce 0,
 * which many settings interpret as "disabled".
 */
[[nodiscard]] bool str_to_duration_us(struct str s, int64_t *us);

/*
 * Splits "host", "host:port", "[::1]" or "[::1]:port". *host excludes the brackets, and *port is -1 if there
 * is none. An IPv6 address without brackets is a host without a port. Returns NULL on success, or a static
 * error message.
 */
[[nodiscard]] const char *str_split_host(struct str text, struct str *host, int32_t *port);

/*
 * Writes `v` in decimal, without a terminator, and returns the length. `out` must hold 20 bytes. Hot paths
 * use this instead of printf.
 */
size_t str_from_u64(uint64_t v, char *out);

/*
 * Decodes %XX escapes (RFC 3986) into `out`, which must hold s.n bytes and may be s.p itself. '+' is not
 * decoded. Returns the length, or SIZE_MAX for a malformed escape.
 */
size_t str_percent_decode(struct str s, char *out);

/*
 * Escapes arbitrary bytes for a terminal or a log. Control characters, quotes, backslashes and invalid UTF-8
 * become \n, \t, \", \\ or \xNN. Invisible characters that reorder or break a line, such as U+2028 and the
 * bidirectional controls, are escaped too. Writes at most cap - 1 bytes and a terminator, and ends truncated
 * text with "...". Returns the length without the terminator.
 */
size_t str_escape(struct str s, char *out, size_t cap);

/*
 * Returns the length of the longest prefix that needs no escaping: printable ASCII without quotes or
 * backslashes.
 */
size_t str_plain(struct str s);

/*
 * str_escape_next() and str_json_next() escape the first character of `s`, which must not be empty. They set
 * *written to the length of the output and return the number of input bytes consumed. The JSON version
 * replaces invalid UTF-8 with U+FFFD, so its output is always valid inside a JSON string.
 */
#define STR_ESCAPED_BYTES_MAX 12
size_t str_escape_next(struct str s, char out[STR_ESCAPED_BYTES_MAX], size_t *written);
size_t str_json_next(struct str s, char out[STR_ESCAPED_BYTES_MAX], size_t *written);

/* Unlike tolower(), this ignores the locale, which the host process of libelection may have set. */
static inline char ascii_lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

/* Returns the value of a lowercase hexadecimal digit, or -1. */
static inline int hex_value(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}
