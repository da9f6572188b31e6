#include "base/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/fatal.h"

#define US_PER_S  INT64_C(1000000)
#define NS_PER_US 1000
#define S_PER_DAY INT64_C(86400)
#define FAKE_MONO US_PER_S
#define FAKE_WALL (INT64_C(1767225600) * US_PER_S) /* 2026-01-01T00:00:00Z */

static int64_t read_us(clockid_t id)
{
    struct timespec t;
    if (clock_gettime(id, &t) != 0) {
        /* Leases are unsafe without a clock: continuing with a made-up time could elect two leaders. */
        fatal_error("cannot read the system clock");
    }
    return (int64_t)t.tv_sec * US_PER_S + t.tv_nsec / NS_PER_US;
}

static struct mono system_mono(void *arg)
{
    (void)arg;
    return (struct mono){read_us(CLOCK_BOOTTIME)};
}

static struct wall system_wall(void *arg)
{
    (void)arg;
    return (struct wall){read_us(CLOCK_REALTIME)};
}

const struct clock clock_system = {.mono = system_mono, .wall = system_wall, .arg = NULL};

static struct mono fake_mono(void *arg)
{
    const struct clock_fake *fake = arg;
    return fake->mono;
}

static struct wall fake_wall(void *arg)
{
    const struct clock_fake *fake = arg;
    return fake->wall;
}

void clock_fake_init(struct clock_fake *fake)
{
    fake->clock = (struct clock){.mono = fake_mono, .wall = fake_wall, .arg = fake};
    fake->mono = (struct mono){FAKE_MONO};
    fake->wall = (struct wall){FAKE_WALL};
}

void clock_fake_advance_us(struct clock_fake *fake, int64_t us)
{
    fake->mono.us += us;
    fake->wall.us += us;
}

static int64_t floor_div(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

static void put_digits(char *out, int digits, int64_t value)
{
    while (digits-- > 0) {
        out[digits] = (char)('0' + value % 10);
        value /= 10;
    }
}

/*
 * This function runs for every log line, so it computes the date itself. gmtime_r() takes a lock, and
 * strftime() depends on the locale.
 *
 * The computation treats March as the first month of the year, which puts the leap day at the year's end. An
 * "era" is the calendar's cycle of 400 years (146,097 days).
 */
void wall_format(struct wall t, char out[WALL_TEXT_BYTES])
{
    /* Clamp the time, because the format has only four digits for the year. */
    const int64_t min_us = -62135596800 * US_PER_S;     /* 0001-01-01 */
    const int64_t max_us = 253402300800 * US_PER_S - 1; /* the end of 9999 */
    int64_t us = t.us < min_us ? min_us : t.us > max_us ? max_us : t.us;
    int64_t seconds = floor_div(us, US_PER_S);
    int64_t days = floor_div(seconds, S_PER_DAY);
    int64_t in_day = seconds - days * S_PER_DAY;

    int64_t z = days + 719468; /* days since 0000-03-01 */
    int64_t era = floor_div(z, 146097);
    int64_t day_of_era = z - era * 146097;
    int64_t year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    int64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    int64_t march_month = (5 * day_of_year + 2) / 153;
    int64_t day = day_of_year - (153 * march_month + 2) / 5 + 1;
    int64_t month = march_month < 10 ? march_month + 3 : march_month - 9;
    int64_t year = year_of_era + era * 400 + (month <= 2);

    memcpy(out, "0000-00-00T00:00:00.000Z", 25);
    put_digits(out, 4, year);
    put_digits(out + 5, 2, month);
    put_digits(out + 8, 2, day);
    put_digits(out + 11, 2, in_day / 3600);
    put_digits(out + 14, 2, in_day / 60 % 60);
    put_digits(out + 17, 2, in_day % 60);
    put_digits(out + 20, 3, (us - seconds * US_PER_S) / 1000);
}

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

bool wall_parse(struct str text, struct wall *out)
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
    out->us = ((int64_t)timegm(&tm) - east_s) * US_PER_S + us;
    return true;
}
