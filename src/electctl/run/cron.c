#include "electctl/run/cron.h"

#include <ctype.h>
#include <stdio.h>

#include "base/mem.h"

#define MINUTE_S    INT64_C(60)
#define DAY_MINUTES 1440
#define DAY_S       (DAY_MINUTES * MINUTE_S)
/*
 * Dates and days of the week repeat every 28 years, so this many days contain every combination of the two.
 */
#define CYCLE_DAYS (28 * 366)
/*
 * How far to search for a scheduled time. February 29 can take 40 years to fall on a given day of the week.
 */
#define HORIZON_S   (DAY_S * 41 * 366)
#define SHOWN_BYTES 48
#define SUNDAY      7

static const char *const months[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", NULL};
static const char *const weekdays[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", NULL};

static const struct field {
    const char *name;
    unsigned low;
    unsigned high;
    const char *const *names; /* names of the values, starting at `low`; optional */
    int64_t unit_s;           /* the longest time between two consecutive values */
} fields[CRON_FIELDS] = {
    {"minute", 0, 59, NULL, MINUTE_S},           {"hour", 0, 23, NULL, 60 * MINUTE_S},
    {"day of month", 1, 31, NULL, DAY_S},        {"month", 1, 12, months, 31 * DAY_S},
    {"day of week", 0, SUNDAY, weekdays, DAY_S},
};

static const char *const macros[][2] = {
    {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"}, {"@weekly", "0 0 * * 0"},
    {"@daily", "0 0 * * *"},  {"@midnight", "0 0 * * *"}, {"@hourly", "0 * * * *"},
};

/* --- matching dates and times, without time zones --- */

static bool has(const struct cron *cron, enum cron_field field, int64_t value)
{
    return (cron->values[field] >> value & 1) != 0;
}

/*
 * Whether the expression matches the day that starts at `midnight`. `midnight` is a local time, represented
 * as Unix time plus the UTC offset.
 */
static bool matches_day(const struct cron *cron, time_t midnight)
{
    struct tm date = {0};
    (void)gmtime_r(&midnight, &date);
    bool day = has(cron, CRON_DAY, date.tm_mday);
    bool weekday = has(cron, CRON_WEEKDAY, date.tm_wday);
    bool needs_both = cron->wildcard[CRON_DAY] || cron->wildcard[CRON_WEEKDAY];
    return has(cron, CRON_MONTH, date.tm_mon + 1) && (needs_both ? day && weekday : day || weekday);
}

/*
 * Returns the first minute of the day that is >= `minute` and matches the hour and minute fields. Minutes
 * count from midnight. Returns DAY_MINUTES if none matches.
 */
static int64_t first_minute(const struct cron *cron, int64_t minute)
{
    while (minute < DAY_MINUTES &&
           !(has(cron, CRON_HOUR, minute / 60) && has(cron, CRON_MINUTE, minute % 60))) {
        minute++;
    }
    return minute;
}

/*
 * Advances the local time *local to the first match on the same day. If there is none, advances it to the
 * next midnight and returns false.
 */
static bool seek_in_day(const struct cron *cron, int64_t *local)
{
    int64_t second = (*local % DAY_S + DAY_S) % DAY_S;
    int64_t minute = matches_day(cron, *local - second)
                         ? first_minute(cron, (second + MINUTE_S - 1) / MINUTE_S)
                         : DAY_MINUTES;
    *local += minute * MINUTE_S - second;
    return minute < DAY_MINUTES;
}

/* Whether the expression matches any local time in the range [local, end). */
static bool matches_between(const struct cron *cron, int64_t local, int64_t end)
{
    while (local < end && !seek_in_day(cron, &local)) {
    }
    return local < end;
}

/* Whether the expression ever matches `in_a_row` consecutive days. */
static bool matches_days(const struct cron *cron, int in_a_row)
{
    int found = 0;
    for (int day = 0; day < CYCLE_DAYS && found < in_a_row; day++) {
        found = matches_day(cron, day * DAY_S) ? found + 1 : 0;
    }
    return found == in_a_row;
}

int64_t cron_shortest_interval_s(const struct cron *cron)
{
    int64_t first = first_minute(cron, 0);
    int64_t last = first;
    int64_t shortest = DAY_MINUTES;
    for (int64_t next; (next = first_minute(cron, last + 1)) < DAY_MINUTES; last = next) {
        if (next - last < shortest) {
            shortest = next - last;
        }
    }
    int64_t overnight = DAY_MINUTES - last + first;
    return (overnight < shortest && matches_days(cron, 2) ? overnight : shortest) * MINUTE_S;
}

/* --- time zones and clock changes --- */

static int64_t utc_offset(time_t t)
{
    struct tm parts = {0};
    (void)localtime_r(&t, &parts);
    return parts.tm_gmtoff;
}

/*
 * Returns the time at which the UTC offset changes from `offset` to another value, searching the range (low,
 * high].
 */
static time_t find_change(time_t low, time_t high, int64_t offset)
{
    while (high - low > 1) {
        time_t middle = low + (high - low) / 2;
        *(utc_offset(middle) == offset ? &low : &high) = middle;
    }
    return high;
}

/* Whether the local time at `t` is occurring for the second time, because the clock was set back. */
static bool is_repeated(time_t t, int64_t offset)
{
    int64_t earlier = utc_offset(t - DAY_S);
    return earlier > offset && utc_offset(t - (earlier - offset)) == earlier;
}

/*
 * Finds the first scheduled time between `from` and `until`, inclusive. Each iteration advances to a match,
 * to midnight or to a clock change.
 */
static bool find_first(const struct cron *cron, time_t from, time_t until, time_t *out)
{
    bool fixed = !cron->wildcard[CRON_MINUTE] && !cron->wildcard[CRON_HOUR];
    int64_t offset = utc_offset(from - 1);
    while (from <= until) {
        int64_t local = from + offset;
        bool matches = seek_in_day(cron, &local);
        time_t target = local - offset;
        if (utc_offset(target) != offset) {
            time_t change = find_change(from - 1, target, offset);
            int64_t skipped_s = utc_offset(change) - offset;
            if (fixed && matches_between(cron, change + offset, change + offset + skipped_s)) {
                *out = change;
                return change <= until;
            }
            from = change;
            offset += skipped_s;
        } else if (!matches) {
            from = target;
        } else if (fixed && is_repeated(target, offset)) {
            from = target + 1;
        } else {
            *out = target;
            return target <= until;
        }
    }
    return false;
}

bool cron_next(const struct cron *cron, time_t t, time_t *out)
{
    return find_first(cron, t + 1, t + HORIZON_S, out);
}

bool cron_previous(const struct cron *cron, time_t t, time_t *out)
{
    bool found = false;
    for (time_t low = t - HORIZON_S, high = t - 1; low <= high;) {
        time_t middle = low + (high - low) / 2;
        time_t at = 0;
        if (find_first(cron, middle, high, &at)) {
            found = true;
            *out = at;
            low = at + 1;
        } else {
            high = middle - 1;
        }
    }
    return found;
}

/* --- parsing --- */

/* Removes the next word from *rest and returns it. Returns an empty string at the end of the text. */
static struct str take_word(struct str *rest)
{
    *rest = str_trim(*rest);
    size_t n = 0;
    while (n < rest->n && !isspace((unsigned char)rest->p[n])) {
        n++;
    }
    struct str word = str_from(rest->p, n);
    if (n > 0) {
        *rest = str_from(rest->p + n, rest->n - n);
    }
    return word;
}

/* Cuts *head at the first separator and puts the rest in *tail. Returns false if there is no separator. */
static bool cut(struct str *head, char separator, struct str *tail)
{
    *tail = *head;
    return str_split(tail, separator, head) && tail->p != NULL;
}

static bool parse_value(const struct field *field, struct str text, unsigned *out)
{
    uint64_t number = 0;
    for (unsigned i = 0; field->names != NULL && field->names[i] != NULL; i++) {
        if (str_eq_nocase(text, str_from(field->names[i], 3)) ||
            str_eq_nocase(text, str_of(field->names[i]))) {
            *out = field->low + i;
            return true;
        }
    }
    if (!str_to_u64(text, &number) || number < field->low || number > field->high) {
        return false;
    }
    *out = (unsigned)number;
    return true;
}

/*
 * Parses one item of a field's list, and sets the matching bits in *values. An item is "*", "A" or "A-B",
 * each with an optional "/STEP", or the random range "A~B". Raises *random_width to B - A.
 */
static enum err parse_item(const struct field *field, struct str item, uint64_t *values,
                           unsigned *random_width, struct error *error)
{
    char shown[SHOWN_BYTES];
    struct str first = item;
    struct str last;
    struct str step_text;
    uint64_t step = 1;
    unsigned low = field->low;
    unsigned high = field->high;
    (void)str_escape(item, shown, sizeof shown);
    bool stepped = cut(&first, '/', &step_text);
    if (stepped && (!str_to_u64(step_text, &step) || step == 0)) {
        return error_set(error, EA_CONFIG, "%s \"%s\": the step must be a positive integer", field->name,
                         shown);
    }
    bool valid = true;
    bool random = !stepped && cut(&first, '~', &last);
    if (random) {
        valid = (first.n == 0 || parse_value(field, first, &low)) &&
                (last.n == 0 || parse_value(field, last, &high));
    } else if (cut(&first, '-', &last)) {
        valid = parse_value(field, first, &low) && parse_value(field, last, &high);
    } else if (!str_eq(first, STR("*"))) {
        valid = parse_value(field, first, &low);
        if (!stepped) {
            high = low;
        }
    }
    if (!valid) {
        return error_set(error, EA_CONFIG, "%s \"%s\": expected values from %u to %u%s", field->name, shown,
                         field->low, field->high, field->names != NULL ? ", or names" : "");
    }
    if (field->names == weekdays && high == 0 && low > 0) {
        high = SUNDAY; /* at the end of a range such as fri-sun, Sunday means 7 */
    }
    if (low > high) {
        return error_set(error, EA_CONFIG,
                         "%s \"%s\": the range ends before it starts; use a list of two ranges", field->name,
                         shown);
    }
    /* All hosts need the same scheduled time, and no host's random choice may precede it. */
    if (random) {
        *random_width = high - low > *random_width ? high - low : *random_width;
        high = low;
    }
    for (unsigned value = low; value <= high; value++) {
        *values |= (value - low) % step == 0 ? UINT64_C(1) << value : 0;
    }
    return EA_OK;
}

static const char extra_fields_hint[] =
    "; remove the seconds (first) and year (last) fields, and write days of the week as names, because 1 is "
    "Sunday in Quartz and EventBridge";

static enum err parse_fields(struct str text, struct cron *out, struct error *error)
{
    unsigned n = 0;
    for (struct str rest = text; take_word(&rest).n > 0;) {
        n++;
    }
    if (n != CRON_FIELDS) {
        return error_set(error, EA_CONFIG,
                         "expected 5 fields (minute, hour, day of month, month, day of week), got %u%s", n,
                         n == 1             ? "; put the expression in quotes"
                         : n == 6 || n == 7 ? extra_fields_hint
                                            : "");
    }
    for (unsigned i = 0; i < CRON_FIELDS; i++) {
        struct str list = take_word(&text);
        unsigned random_width = 0;
        if (str_eq(list, STR("?"))) { /* as in a Kubernetes CronJob */
            list = STR("*");
        }
        out->wildcard[i] = str_starts(list, STR("*"));
        for (struct str item; str_split(&list, ',', &item);) {
            if (parse_item(&fields[i], item, &out->values[i], &random_width, error) != EA_OK) {
                return EA_CONFIG;
            }
        }
        out->random_delay_s += random_width * fields[i].unit_s;
    }
    out->values[CRON_WEEKDAY] |= out->values[CRON_WEEKDAY] >> SUNDAY;
    return matches_days(out, 1) ? EA_OK
                                : error_set(error, EA_CONFIG, "no month in the expression has that day");
}

/* Removes a CRON_TZ or TZ prefix from *text. */
static enum err parse_zone(struct str *text, char out[CRON_ZONE_BYTES], struct error *error)
{
    struct str zone;
    if (!str_starts(*text, STR("CRON_TZ=")) && !str_starts(*text, STR("TZ="))) {
        return EA_OK;
    }
    struct str word = take_word(text);
    (void)cut(&word, '=', &zone);
    if (zone.n >= 2 && (zone.p[0] == '"' || zone.p[0] == '\'') && zone.p[zone.n - 1] == zone.p[0]) {
        zone = str_from(zone.p + 1, zone.n - 2);
    }
    if (zone.n == 0 || zone.n >= CRON_ZONE_BYTES || str_has_control(zone)) {
        return error_set_str(error, EA_CONFIG, "expected a time zone such as CRON_TZ=Europe/Berlin", zone);
    }
    (void)snprintf(out, CRON_ZONE_BYTES, "%.*s", STR_ARG(zone));
    return EA_OK;
}

enum err cron_parse(struct str text, struct cron *out, struct error *error)
{
    *out = (struct cron){.zone = ""};
    if (text.n > CRON_BYTES_MAX) {
        return error_set(error, EA_CONFIG, "must be at most %d bytes, got %zu", CRON_BYTES_MAX, text.n);
    }
    text = str_trim(text);
    if (parse_zone(&text, out->zone, error) != EA_OK) {
        return EA_CONFIG;
    }
    text = str_trim(text);
    for (size_t i = 0; i < ARRAY_LENGTH(macros); i++) {
        if (str_eq_nocase(text, str_of(macros[i][0]))) {
            return parse_fields(str_of(macros[i][1]), out, error);
        }
        if (str_eq_nocase(text, str_of(macros[i][0] + 1))) {
            return error_set(error, EA_CONFIG,
                             "expected 5 fields or a name that starts with @; did you mean %s?",
                             macros[i][0]);
        }
    }
    if (!str_starts(text, STR("@"))) {
        return parse_fields(text, out, error);
    }
    return error_set_str(error, EA_CONFIG,
                         "expected @hourly, @daily, @midnight, @weekly, @monthly, @yearly or @annually",
                         text);
}
