/*
 * Interprets the API server's responses: status codes, error messages, retry delays and timestamps. Pure
 * logic.
 */
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/random.h"
#include "kube/client/internal.h"
#include "kube/items.h"

#define BACKOFF_FIRST_US  INT64_C(100000)
#define BACKOFF_MAX_US    INT64_C(10000000)
#define RETRY_AFTER_MAX_S 60

struct kube_status_class kube_classify_status(long status)
{
    static const struct {
        int status;
        struct kube_status_class result;
    } rows[] = {
        {400, {EA_INVALID, false}},     {401, {EA_UNAUTHENTICATED, false}}, {403, {EA_DENIED, false}},
        {404, {EA_NOT_FOUND, false}},   {405, {EA_INVALID, false}},         {409, {EA_HELD, false}},
        {410, {EA_UNAVAILABLE, false}}, {413, {EA_TOO_LARGE, false}},       {415, {EA_INVALID, false}},
        {422, {EA_INVALID, false}},     {429, {EA_EXHAUSTED, true}},        {501, {EA_UNAVAILABLE, false}},
    };
    if (status >= 200 && status < 300) {
        return (struct kube_status_class){EA_OK, false};
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].status == status) {
            return rows[i].result;
        }
    }
    return (struct kube_status_class){EA_UNAVAILABLE, status >= 500};
}

/* Copies a message from the API server and escapes unprintable characters. Double quotes stay unescaped. */
static void escape_message(struct str text, char *out, size_t cap)
{
    size_t n = 0;
    while (text.n > 0) {
        char c[STR_ESCAPED_BYTES_MAX];
        size_t written = 1;
        size_t used = 1;
        if (text.p[0] == '"') {
            c[0] = '"';
        } else {
            used = str_escape_next(text, c, &written);
        }
        if (n + written >= cap) {
            break;
        }
        memcpy(out + n, c, written);
        n += written;
        text = str_from(text.p + used, text.n - used);
    }
    out[n] = '\0';
}

void kube_set_status_error(struct kube_request *request, enum err err, long status, struct str body)
{
    char message[sizeof request->error.text] = "";
    struct error ignored;
    json_t *doc = NULL;
    if (kube_json_parse(body, &doc, &ignored) == EA_OK) {
        const char *text = json_string_value(json_object_get(doc, "message"));
        const char *reason = json_string_value(json_object_get(doc, "reason"));
        escape_message(str_of(text), message, sizeof message);
        escape_message(str_of(reason), request->reason, sizeof request->reason);
        json_decref(doc);
    }
    if (message[0] == '\0') {
        (void)snprintf(message, sizeof message, "the API server returned status %ld", status);
    }
    (void)error_set(&request->error, err, "%s: %s", request->what, message);
}

int64_t kube_retry_after_us(int64_t s)
{
    return (s < 0 ? 0 : s < RETRY_AFTER_MAX_S ? s : RETRY_AFTER_MAX_S) * INT64_C(1000000);
}

int64_t kube_backoff_us(unsigned attempts, int64_t retry_after_us, struct rng *rng)
{
    if (retry_after_us > 0) { /* Add jitter, because many clients may have received the same Retry-After. */
        return retry_after_us + rng_range(rng, 0, retry_after_us / 8);
    }
    return rng_backoff(rng, BACKOFF_FIRST_US, BACKOFF_MAX_US, attempts > 0 ? attempts - 1 : 0);
}

/* --- timestamps --- */

static bool parse_digits(struct str text, size_t at, size_t n, int *out)
{
    uint64_t value = 0;
    if (at + n > text.n || !str_to_u64(str_from(text.p + at, n), &value)) {
        return false;
    }
    *out = (int)value;
    return true;
}

/* Converts a fraction such as ".123456789" to microseconds. Returns the number of characters consumed. */
static size_t parse_fraction(struct str text, int64_t *us)
{
    size_t n = 1;
    int64_t scale = 100000;
    for (*us = 0; n < text.n && text.p[n] >= '0' && text.p[n] <= '9'; n++, scale /= 10) {
        *us += scale * (text.p[n] - '0');
    }
    return n;
}

/* Converts "Z" or an offset such as "+01:00" to seconds east of UTC. */
static bool parse_utc_offset(struct str text, int64_t *east_s)
{
    int hours;
    int minutes;
    *east_s = 0;
    if (text.n == 1 && (text.p[0] == 'Z' || text.p[0] == 'z')) {
        return true;
    }
    if (text.n != 6 || (text.p[0] != '+' && text.p[0] != '-') || text.p[3] != ':' ||
        !parse_digits(text, 1, 2, &hours) || !parse_digits(text, 4, 2, &minutes) || hours > 23 ||
        minutes > 59) {
        return false;
    }
    *east_s = (int64_t)(hours * 60 + minutes) * (text.p[0] == '-' ? -60 : 60);
    return true;
}

bool kube_time_parse(struct str text, struct wall *out)
{
    struct tm tm = {.tm_isdst = 0};
    int64_t us = 0;
    int64_t east_s;
    if (text.n < 20 || text.p[4] != '-' || text.p[7] != '-' || (text.p[10] != 'T' && text.p[10] != 't') ||
        text.p[13] != ':' || text.p[16] != ':' || !parse_digits(text, 0, 4, &tm.tm_year) ||
        !parse_digits(text, 5, 2, &tm.tm_mon) || !parse_digits(text, 8, 2, &tm.tm_mday) ||
        !parse_digits(text, 11, 2, &tm.tm_hour) || !parse_digits(text, 14, 2, &tm.tm_min) ||
        !parse_digits(text, 17, 2, &tm.tm_sec)) {
        return false;
    }
    if (tm.tm_mon < 1 || tm.tm_mon > 12 || tm.tm_mday < 1 || tm.tm_mday > 31 || tm.tm_hour > 23 ||
        tm.tm_min > 59 || tm.tm_sec > 60) {
        return false;
    }
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    text = str_from(text.p + 19, text.n - 19);
    if (text.p[0] == '.') {
        size_t n = parse_fraction(text, &us);
        text = str_from(text.p + n, text.n - n);
    }
    if (!parse_utc_offset(text, &east_s)) {
        return false;
    }
    out->us = ((int64_t)timegm(&tm) - east_s) * 1000000 + us;
    return true;
}

void kube_time_format(struct wall t, char out[KUBE_TIME_BYTES])
{
    char text[WALL_TEXT_BYTES];
    wall_format(t, text);
    int64_t us = t.us % 1000000;
    us = us < 0 ? us + 1000000 : us;
    (void)snprintf(out, KUBE_TIME_BYTES, "%.19s.%06dZ", text, (int)us);
}
