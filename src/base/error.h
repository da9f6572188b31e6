/*
 * Error codes (`enum err`) and error messages (`struct error`).
 *
 * A function that can fail returns `enum err`, which its caller must use or cast to void. If it can explain the
 * failure, its last parameter is a `struct error *`, which the caller owns and which may be NULL. Callers
 * prepend context to the original cause: "cannot open the store: /var/lib/x/leases.mdb: permission denied".
 * Any thread may call these functions.
 */
#pragma once

#include "base/str.h"

enum [[nodiscard]] err {
#define E(name, text, grpc, http, retryable, exit) EA_##name,
#include "base/error.def"
#undef E
    EA_COUNT
};

struct error {
    enum err code;
    char text[240]; /* NUL-terminated and printable; untrusted input is escaped */
};

#define ERROR_NONE ((struct error){.code = EA_OK})

/* These functions return the columns of error.def. An `e` that is out of range is treated as EA_INTERNAL. */
const char *err_name(enum err e); /* for example "NOT_FOUND" */
const char *err_text(enum err e); /* for example "not found" */
int err_grpc(enum err e);
int err_http(enum err e);
bool err_retryable(enum err e);
int err_exit(enum err e);

/*
 * Sets the code and a printf-style message. Returns the code, which allows `return error_set(error,
 * EA_INVALID, "...")`. Pass untrusted text through str_escape() first, or use error_set_str().
 */
enum err error_set(struct error *error, enum err code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/*
 * Sets the text to `message: "untrusted"`. `untrusted` may contain any bytes, and is escaped here. It is masked if it
 * seems to contain a password.
 */
enum err error_set_str(struct error *error, enum err code, const char *message, struct str untrusted);

/* Like error_set(), but appends ": " and the description of `errnum`. */
enum err error_set_errno(struct error *error, enum err code, int errnum, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Prepends context and ": " to the existing message. Returns the code, which is unchanged. */
enum err error_wrap(struct error *error, const char *format, ...) __attribute__((format(printf, 2, 3)));
