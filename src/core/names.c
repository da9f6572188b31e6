#include "core/names.h"

#include <inttypes.h>

#include "core/message_texts.h"

#define SUFFIX_DIGITS_MIN 6

static bool is_kind_char(char c)
{
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '-';
}

enum err name_check_kind(struct str kind, struct error *error)
{
    bool valid = kind.n >= 1 && kind.n <= KIND_BYTES_MAX;
    for (size_t i = 0; valid && i < kind.n; i++) {
        valid = is_kind_char(kind.p[i]);
    }
    if (!valid) {
        return error_set(error, EA_INVALID, "kind: must be 1 to %d characters of A-Z a-z 0-9 . _ -",
                         KIND_BYTES_MAX);
    }
    return EA_OK;
}

enum err name_check(const char *field, struct str name, struct error *error)
{
    if (name.n == 0) {
        return error_set(error, EA_INVALID, "%s: required field is missing or empty", field);
    }
    if (name.n > NAME_BYTES_MAX || !str_is_utf8(name) || str_has_control(name)) {
        return error_set(error, EA_INVALID, "%s: must be 1 to %d bytes of UTF-8 without control characters",
                         field, NAME_BYTES_MAX);
    }
    return EA_OK;
}

enum err name_check_holder(const char *field, struct str name, struct error *error)
{
    if (str_eq(name, STR(NAME_DISPUTED))) {
        return error_set(error, EA_INVALID, "%s: \"" NAME_DISPUTED "\" is reserved; choose another name",
                         field);
    }
    return name_check(field, name, error);
}

static enum err check_bounds(const char *field, int64_t v, int64_t min, int64_t max, const char *unit,
                             struct error *error)
{
    if (v < min || v > max) {
        const char *missing = v == 0 ? " or missing" : ""; /* protobuf decodes a missing number as 0 */
        return error_set(error, EA_INVALID,
                         "%s" FIELD_SEPARATOR RANGE_MIN_TEXT "%" PRId64 RANGE_MAX_TEXT "%" PRId64
                         "%s, got %" PRId64 "%s",
                         field, min, max, unit, v, missing);
    }
    return EA_OK;
}

enum err range_check(const char *field, int64_t v, int64_t min, int64_t max, struct error *error)
{
    return check_bounds(field, v, min, max, "", error);
}

enum err range_check_ms(const char *field, int64_t v, int64_t min, int64_t max, struct error *error)
{
    return check_bounds(field, v, min, max, " milliseconds", error);
}

struct str name_stem(struct str candidate)
{
    size_t n = candidate.n;
    while (n > 0 && ((candidate.p[n - 1] >= '0' && candidate.p[n - 1] <= '9') ||
                     (candidate.p[n - 1] >= 'a' && candidate.p[n - 1] <= 'f'))) {
        n--;
    }
    bool has_suffix = n > 1 && candidate.p[n - 1] == '.' && candidate.n - n >= SUFFIX_DIGITS_MIN;
    return has_suffix ? str_from(candidate.p, n - 1) : candidate;
}

bool name_is_supplied_client(struct str candidate)
{
    /* The exact lengths exclude a process ID, and a time in seconds or milliseconds. */
    size_t digits = candidate.n - name_stem(candidate).n - 1;
    return (digits == 8 || digits == 12 || digits == 16) && !str_starts(candidate, STR(NAME_ELECTCTL_PREFIX));
}
