#include "base/error.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/secret.h"

struct error_info {
    const char *name;
    const char *text;
    int grpc;
    int http;
    bool retryable;
    int exit;
};

static const struct error_info error_table[EA_COUNT] = {
#define E(name, text, grpc, http, retryable, exit) [EA_##name] = {#name, text, grpc, http, retryable, exit},
#include "base/error.def"
#undef E
};

static const struct error_info *info_of(enum err e)
{
    return &error_table[(unsigned)e < EA_COUNT ? e : EA_INTERNAL];
}

const char *err_name(enum err e)
{
    return info_of(e)->name;
}

const char *err_text(enum err e)
{
    return info_of(e)->text;
}

int err_grpc(enum err e)
{
    return info_of(e)->grpc;
}

int err_http(enum err e)
{
    return info_of(e)->http;
}

bool err_retryable(enum err e)
{
    return info_of(e)->retryable;
}

int err_exit(enum err e)
{
    return info_of(e)->exit;
}

/*
 * Appends `suffix` to the `n` bytes of `text`, and returns the new length. A suffix that does not fit is
 * truncated and ends in "...". The cut is at a character boundary, because half a character would be invalid
 * UTF-8 in a JSON response.
 */
static size_t append(char *text, size_t cap, size_t n, struct str suffix)
{
    if (suffix.n < cap - n) {
        memcpy(text + n, suffix.p, suffix.n);
        n += suffix.n;
    } else {
        size_t available = cap - n - 1;
        size_t keep = available > 3 ? available - 3 : 0;
        assert(keep < suffix.n);
        while (keep > 0 && ((unsigned char)suffix.p[keep] & 0xC0) == 0x80) {
            keep--;
        }
        memcpy(text + n, suffix.p, keep);
        n += keep;
        size_t dots = cap - 1 - n < 3 ? cap - 1 - n : 3;
        memcpy(text + n, "...", dots);
        n += dots;
    }
    text[n] = '\0';
    return n;
}

/*
 * Appends printf-style text. `scratch` is deliberately larger than error->text. Text that is too long is
 * therefore truncated by append(), which adds "...", and not silently by vsnprintf().
 */
static size_t append_format(char *text, size_t cap, size_t n, const char *format, va_list args)
    __attribute__((format(printf, 4, 0)));

static size_t append_format(char *text, size_t cap, size_t n, const char *format, va_list args)
{
    char scratch[2 * sizeof((struct error *)0)->text];
    int length = vsnprintf(scratch, sizeof scratch, format, args);
    if (length < 0) {
        return append(text, cap, n, STR("(cannot format message)"));
    }
    return append(text, cap, n, str_of(scratch));
}

enum err error_set(struct error *error, enum err code, const char *format, ...)
{
    if (error != NULL) {
        va_list args;
        va_start(args, format);
        error->code = code;
        append_format(error->text, sizeof error->text, 0, format, args);
        va_end(args);
    }
    return code;
}

enum err error_set_str(struct error *error, enum err code, const char *message, struct str untrusted)
{
    if (error != NULL) {
        char escaped[sizeof error->text];
        size_t overhead = strlen(message) + strlen(": \"\"");
        bool is_url = untrusted.n > 0 && memmem(untrusted.p, untrusted.n, "://", 3) != NULL;
        bool has_password = secret_has_parameter(untrusted) || (is_url && secret_has_credentials(untrusted));
        if (has_password && !secret_is_masked(untrusted)) {
            untrusted = STR(SECRET_MASK);
        }
        /* Limit the escaped text to the space that `message` leaves, so that the closing quote still fits. */
        str_escape(untrusted, escaped, overhead + 8 < sizeof escaped ? sizeof escaped - overhead : 8);
        (void)error_set(error, code, "%s: \"%s\"", message, escaped);
    }
    return code;
}

enum err error_set_errno(struct error *error, enum err code, int errnum, const char *format, ...)
{
    if (error != NULL) {
        char scratch[128];
        va_list args;
        va_start(args, format);
        error->code = code;
        size_t n = append_format(error->text, sizeof error->text, 0, format, args);
        va_end(args);
        n = append(error->text, sizeof error->text, n, STR(": "));
        /*
         * This is the thread-safe GNU strerror_r(). Use its return value, because it can return a static
         * string and leave `scratch` unwritten.
         */
        append(error->text, sizeof error->text, n, str_of(strerror_r(errnum, scratch, sizeof scratch)));
    }
    return code;
}

enum err error_wrap(struct error *error, const char *format, ...)
{
    if (error == NULL) {
        return EA_INTERNAL;
    }
    char cause[sizeof error->text];
    memcpy(cause, error->text, sizeof cause);
    va_list args;
    va_start(args, format);
    size_t n = append_format(error->text, sizeof error->text, 0, format, args);
    va_end(args);
    n = append(error->text, sizeof error->text, n, STR(": "));
    append(error->text, sizeof error->text, n, str_of(cause));
    return error->code;
}
