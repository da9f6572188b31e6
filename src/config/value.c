#include "config/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/secret.h"
#include "config/store_url.h"

#define NUMBER_BYTES_MAX 32 /* enough for a formatted histogram bound */

/* Enum settings are read and written through an int pointer. */
static_assert(sizeof(enum config_env) == sizeof(int), "an enum is an int");
static_assert(sizeof(enum log_level) == sizeof(int), "an enum is an int");
static_assert(sizeof(enum log_format) == sizeof(int), "an enum is an int");
static_assert(sizeof(enum config_sync) == sizeof(int), "an enum is an int");

/*
 * Appends the shortest decimal text that parses back to `v`. Uses an exponent only if nine decimals are not
 * enough.
 */
static void print_number(double v, struct buf *out)
{
    char text[NUMBER_BYTES_MAX];
    for (int decimals = 0; decimals <= 9; decimals++) {
        snprintf(text, sizeof text, "%.*f", decimals, v);
        if (strtod(text, NULL) == v) {
            buf_add_str(out, str_of(text));
            return;
        }
    }
    for (int digits = 1; digits <= 17; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, v);
        if (strtod(text, NULL) == v) {
            break;
        }
    }
    buf_add_str(out, str_of(text));
}

const char *config_duration_text(int64_t us, char out[CONFIG_DURATION_BYTES])
{
    static const struct {
        int64_t us;
        const char *name;
    } units[] = {
        {CONFIG_HOUR_US, "h"}, {60 * CONFIG_SECOND_US, "m"}, {CONFIG_SECOND_US, "s"}, {CONFIG_MS_US, "ms"}};
    size_t i = 0;
    while (i + 1 < ARRAY_LENGTH(units) && (us == 0 || us % units[i].us != 0)) {
        i++;
    }
    snprintf(out, CONFIG_DURATION_BYTES, "%" PRId64 "%s", us / units[i].us, us == 0 ? "s" : units[i].name);
    return out;
}

static void print_integer(const struct config_row *row, int64_t v, struct buf *out)
{
    if ((row->flags & CONFIG_OR_NONE) != 0 && v < row->low) {
        buf_add_str(out, STR("none"));
        return;
    }
    buf_format(out, "%" PRId64, v);
}

void config_value_print(const struct config_row *row, const void *member, struct buf *out)
{
    switch (row->type) {
    case CONFIG_TYPE_TEXT:
    case CONFIG_TYPE_PATH:
    case CONFIG_TYPE_ADDRESS:
    case CONFIG_TYPE_DRIVER:
        buf_add_str(out, str_of(*(char *const *)member));
        break;
    case CONFIG_TYPE_LIST: {
        const struct config_list *list = member;
        for (size_t i = 0; i < list->n; i++) {
            buf_add_str(out, i > 0 ? STR(",") : STR(""));
            if ((row->flags & CONFIG_MASKED) != 0 && !config_store_is_name(str_of(list->items[i]))) {
                secret_add_url(out, str_of(list->items[i]));
            } else {
                buf_add_str(out, str_of(list->items[i]));
            }
        }
        break;
    }
    case CONFIG_TYPE_BUCKETS: {
        const struct config_buckets *buckets = member;
        for (size_t i = 0; i < buckets->n; i++) {
            buf_add_str(out, i > 0 ? STR(",") : STR(""));
            print_number(buckets->seconds[i], out);
        }
        break;
    }
    case CONFIG_TYPE_COUNT:
        print_integer(row, *(const uint32_t *)member, out);
        break;
    case CONFIG_TYPE_PORT:
        print_integer(row, *(const int *)member, out);
        break;
    case CONFIG_TYPE_BOOL:
        buf_add_str(out, *(const bool *)member ? STR("true") : STR("false"));
        break;
    case CONFIG_TYPE_DURATION: {
        char text[CONFIG_DURATION_BYTES];
        buf_add_str(out, str_of(config_duration_text(*(const int64_t *)member, text)));
        break;
    }
    case CONFIG_TYPE_CHOICE:
        for (const struct config_choice *w = row->choices; w->name != NULL; w++) {
            if (w->value == *(const int *)member) {
                buf_add_str(out, str_of(w->name));
                break;
            }
        }
        break;
    }
}

const char *config_type_name(enum config_type type)
{
    static const char *const names[] = {
        [CONFIG_TYPE_TEXT] = "text",         [CONFIG_TYPE_PATH] = "path",   [CONFIG_TYPE_ADDRESS] = "address",
        [CONFIG_TYPE_DRIVER] = "store",      [CONFIG_TYPE_LIST] = "list",   [CONFIG_TYPE_BUCKETS] = "list",
        [CONFIG_TYPE_COUNT] = "number",      [CONFIG_TYPE_PORT] = "port",   [CONFIG_TYPE_BOOL] = "bool",
        [CONFIG_TYPE_DURATION] = "duration", [CONFIG_TYPE_CHOICE] = "word",
    };
    return names[type];
}

/* Appends the choices as "a, b or c". Aliases come last in the list, and are omitted. */
static void describe_choices(const struct config_choice *names, struct buf *out)
{
    for (const struct config_choice *w = names; w->name != NULL && !w->alias; w++) {
        if (w != names) {
            buf_add_str(out, w[1].name != NULL && !w[1].alias ? STR(", ") : STR(" or "));
        }
        buf_add_str(out, str_of(w->name));
    }
}

void config_value_expected(const struct config_row *row, struct buf *out)
{
    char low[CONFIG_DURATION_BYTES];
    char high[CONFIG_DURATION_BYTES];
    const char *or_none = (row->flags & CONFIG_OR_NONE) != 0 ? ", or none" : "";
    switch (row->type) {
    case CONFIG_TYPE_TEXT:
        buf_format(out, "text of 1 to %" PRId64 " bytes",
                   row->high > 0 ? row->high : (int64_t)CONFIG_VALUE_BYTES_MAX);
        break;
    case CONFIG_TYPE_PATH:
        buf_add_str(out, STR("a path"));
        break;
    case CONFIG_TYPE_ADDRESS:
        buf_add_str(out, STR("localhost, an IP address such as 127.0.0.1 or ::, or unix:/path"));
        break;
    case CONFIG_TYPE_DRIVER:
        buf_add_str(out, STR("a store type"));
        break;
    case CONFIG_TYPE_LIST:
        buf_add_str(out, STR("a comma-separated list of non-empty items"));
        if (row->high > 0) {
            buf_format(out, ", at most %" PRId64, row->high);
        }
        break;
    case CONFIG_TYPE_BUCKETS:
        buf_format(out, "at most %" PRId64 " numbers from 0.000001 to 1000000, ascending", row->high);
        break;
    case CONFIG_TYPE_COUNT:
        buf_format(out, "an integer from %" PRId64 " to %" PRId64 "%s", row->low, row->high, or_none);
        break;
    case CONFIG_TYPE_PORT:
        buf_format(out, "a port from 0 to 65535%s", or_none);
        break;
    case CONFIG_TYPE_BOOL:
        buf_add_str(out, STR("true or false"));
        break;
    case CONFIG_TYPE_DURATION:
        buf_format(out, "a duration from %s to %s in whole milliseconds", config_duration_text(row->low, low),
                   config_duration_text(row->high, high));
        break;
    case CONFIG_TYPE_CHOICE:
        describe_choices(row->choices, out);
        break;
    }
}

static bool text_equal(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

bool config_value_equal(const struct config_row *row, const void *a, const void *b)
{
    switch (row->type) {
    case CONFIG_TYPE_TEXT:
    case CONFIG_TYPE_PATH:
    case CONFIG_TYPE_ADDRESS:
    case CONFIG_TYPE_DRIVER:
        return text_equal(*(char *const *)a, *(char *const *)b);
    case CONFIG_TYPE_LIST: {
        const struct config_list *x = a;
        const struct config_list *y = b;
        bool equal = x->n == y->n;
        for (size_t i = 0; equal && i < x->n; i++) {
            equal = text_equal(x->items[i], y->items[i]);
        }
        return equal;
    }
    case CONFIG_TYPE_BUCKETS: {
        const struct config_buckets *x = a;
        const struct config_buckets *y = b;
        bool equal = x->n == y->n;
        for (size_t i = 0; equal && i < x->n; i++) {
            equal = x->seconds[i] == y->seconds[i];
        }
        return equal;
    }
    case CONFIG_TYPE_COUNT:
        return *(const uint32_t *)a == *(const uint32_t *)b;
    case CONFIG_TYPE_PORT:
    case CONFIG_TYPE_CHOICE:
        return *(const int *)a == *(const int *)b;
    case CONFIG_TYPE_BOOL:
        return *(const bool *)a == *(const bool *)b;
    case CONFIG_TYPE_DURATION:
        return *(const int64_t *)a == *(const int64_t *)b;
    }
    return false;
}

void config_value_fini(const struct config_row *row, void *member)
{
    switch (row->type) {
    case CONFIG_TYPE_TEXT:
    case CONFIG_TYPE_PATH:
    case CONFIG_TYPE_ADDRESS:
    case CONFIG_TYPE_DRIVER:
        mem_free(*(char **)member);
        *(char **)member = NULL;
        break;
    case CONFIG_TYPE_LIST: {
        struct config_list *list = member;
        for (size_t i = 0; i < list->n; i++) {
            mem_free(list->items[i]);
        }
        mem_free(list->items);
        *list = (struct config_list){NULL, 0};
        break;
    }
    case CONFIG_TYPE_BUCKETS:
        mem_free(((struct config_buckets *)member)->seconds);
        *(struct config_buckets *)member = (struct config_buckets){NULL, 0};
        break;
    case CONFIG_TYPE_COUNT:
    case CONFIG_TYPE_PORT:
    case CONFIG_TYPE_BOOL:
    case CONFIG_TYPE_DURATION:
    case CONFIG_TYPE_CHOICE:
        break;
    }
}
