#include "kube/timestamp.h"

#include <stdio.h>
#include <time.h>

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
    if (us < 0) {
        us += 1000000;
    }
    (void)snprintf(out, KUBE_TIME_BYTES, "%.19s.%06dZ", text, (int)us);
}
