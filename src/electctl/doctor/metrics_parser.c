#include "electctl/doctor/metrics_parser.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define NUMBER_BYTES 64

/*
 * Removes one `name="value"` pair and the following comma from *labels. The value is not unescaped. Returns
 * false at the end of the labels or on a syntax error.
 */
static bool next_label(struct str *labels, struct str *name, struct str *value)
{
    const char *equals = labels->n > 0 ? memchr(labels->p, '=', labels->n) : NULL;
    if (equals == NULL || labels->p[0] == '}') {
        return false;
    }
    *name = str_trim(str_from(labels->p, (size_t)(equals - labels->p)));
    struct str rest = str_from(equals + 1, labels->n - (size_t)(equals + 1 - labels->p));
    size_t n = 1;
    if (rest.n == 0 || rest.p[0] != '"') {
        return false;
    }
    while (n < rest.n && rest.p[n] != '"') {
        n += rest.p[n] == '\\' ? 2 : 1;
    }
    if (n >= rest.n) {
        return false;
    }
    *value = str_from(rest.p + 1, n - 1);
    n += n + 1 < rest.n && rest.p[n + 1] == ',' ? 2 : 1;
    *labels = str_from(rest.p + n, rest.n - n);
    return true;
}

const char *metrics_parser_label(const struct sample *sample, const char *name, char out[SAMPLE_LABEL_BYTES])
{
    struct str rest = sample->labels;
    struct str found;
    struct str value;
    size_t n = 0;
    out[0] = '\0';
    while (next_label(&rest, &found, &value)) {
        if (!str_eq(found, str_of(name))) {
            continue;
        }
        for (size_t i = 0; i < value.n && n < SAMPLE_LABEL_BYTES; i++) {
            bool escaped = value.p[i] == '\\';
            i += escaped ? 1 : 0;
            out[n++] = escaped && value.p[i] == 'n' ? '\n' : value.p[i];
        }
        out[n < SAMPLE_LABEL_BYTES ? n : 0] = '\0';
        break;
    }
    return out;
}

/*
 * Parses the part of a line after the metric's name: optional `{labels}`, the value, and an optional
 * timestamp.
 */
static bool read_sample(struct str text, struct sample *out)
{
    struct str name;
    struct str value;
    *out = (struct sample){.value = 0};
    if (text.p[0] == '{') {
        struct str labels = str_from(text.p + 1, text.n - 1);
        struct str rest = labels;
        while (next_label(&rest, &name, &value)) {
        }
        if (rest.n == 0 || rest.p[0] != '}') {
            return false;
        }
        out->labels = str_from(labels.p, labels.n - rest.n);
        text = str_from(rest.p + 1, rest.n - 1);
    }
    char number[NUMBER_BYTES];
    char *end;
    struct str rest = str_trim(text);
    if (!str_split(&rest, ' ', &value) || value.n == 0 || value.n >= sizeof number) {
        return false;
    }
    (void)snprintf(number, sizeof number, "%.*s", STR_ARG(value));
    out->value = strtod(number, &end);
    return end == number + value.n && !isnan(out->value);
}

bool metrics_parser_next(struct str *rest, const char *name, struct sample *out)
{
    size_t n = strlen(name);
    for (struct str line; str_split(rest, '\n', &line);) {
        if (line.n > n && memcmp(line.p, name, n) == 0 && (line.p[n] == '{' || line.p[n] == ' ') &&
            read_sample(str_from(line.p + n, line.n - n), out)) {
            return true;
        }
    }
    return false;
}
