#include "electctl/pause/report.h"

#include <stdarg.h>
#include <stdlib.h>

#include "core/pause_name.h"
#include "core/shards/name.h"

/* In an outage, all leases have the same long explanation. */
#define EXPLAINED_MAX 3
/* Short locks can have any number of names. */
#define ROWS_MAX 50

#define KEY_BYTES (KIND_BYTES_MAX + NAME_BYTES_MAX + 2)

void pause_report(const char *format, ...)
{
    char *text = NULL;
    struct buf line = BUF_EMPTY;
    va_list args;
    va_start(args, format);
    if (vasprintf(&text, format, args) >= 0) {
        output_escape_message(&line, text);
        (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&line)));
        free(text);
    }
    va_end(args);
    buf_fini(&line);
}

const char *pause_cause(const struct ctl_response *response)
{
    const char *cause = response->err != EA_OK ? response->error.text : response_text(response, "message");
    return cause[0] != '\0' ? cause : "the response is not from an election agent";
}

static void add_name(const char *kind, struct str name, struct buf *out)
{
    if (strcmp(kind, KIND_DEFAULT) != 0) {
        buf_format(out, "%s/", kind);
    }
    buf_add_str(out, name);
}

static void explain(const struct pause_lease *lease, struct buf *out)
{
    struct str host = pause_host(str_of(lease->leader));
    if (lease->expired_leader[0] != '\0') {
        buf_format(out, " (led by \"%s\")", lease->expired_leader);
    } else if (lease->error.text[0] != '\0') {
        buf_format(out, " (%s)", lease->error.text);
    } else if (host.n > 0) {
        buf_format(out, " (paused from \"%.*s\")", STR_ARG(host));
    } else if (lease->leader[0] != '\0') {
        buf_format(out, " (%s \"%s\")", lease->is_job ? "running on" : "led by", lease->leader);
    } else if (lease->record.attempt.result == JOB_RESULT_RUNNING) {
        buf_format(out, " (may be running on \"%s\")", lease->record.attempt.host);
    }
}

static struct str group_of(const struct pause_lease *lease)
{
    struct shard_name name;
    return shard_name_parse(str_of(lease->election), &name) ? name.group : STR("");
}

static bool shares_group(const struct pause_lease *a, const struct pause_lease *b)
{
    return b != NULL && group_of(a).n > 0 && str_eq(group_of(a), group_of(b)) &&
           strcmp(a->kind, b->kind) == 0;
}

size_t pause_describe(const struct pause_holder *holder, pause_filter *matches, bool explains,
                      struct buf *out)
{
    struct mono now = clock_mono(&clock_system);
    const struct pause_lease *lease;
    size_t total = 0;
    size_t items = 0;
    buf_clear(out);
    for (size_t i = 0; (lease = pause_holder_at(holder, i)) != NULL; i++) {
        if (!matches(lease, now)) {
            continue;
        }
        size_t n = 1;
        while (
            shares_group(lease, pause_holder_at(holder, i + 1))) { /* A group's shards are added together. */
            n += matches(pause_holder_at(holder, ++i), now);
        }
        buf_add_str(out, items++ > 0 ? STR(", ") : STR(""));
        if (n > 1) {
            buf_format(out, "%zu shards of ", n);
        }
        add_name(lease->kind, n > 1 ? group_of(lease) : str_of(lease->election), out);
        if (explains && items <= EXPLAINED_MAX) {
            explain(lease, out);
        }
        total += n;
    }
    buf_add(out, "", 1);
    return total;
}

static const char *key_of(const json_t *row, char out[KEY_BYTES])
{
    (void)snprintf(out, KEY_BYTES, "%s/%s", object_text(row, "kind"), object_text(row, "election"));
    return out;
}

const json_t *pause_rows_find(const json_t *rows, const json_t *row)
{
    char key[KEY_BYTES];
    return json_object_get(rows, key_of(row, key));
}

bool pause_rows_add(json_t *rows, json_t *row)
{
    char key[KEY_BYTES];
    return json_object_get(rows, key_of(row, key)) == NULL && json_object_set(rows, key, row) == 0;
}

const char *pause_rows_describe(json_t *rows, struct buf *out)
{
    size_t n = 0;
    out->n -= out->n > 0; /* the NUL */
    for (void *at = json_object_iter(rows); at != NULL && n < ROWS_MAX;
         at = json_object_iter_next(rows, at), n++) {
        const json_t *row = json_object_iter_value(at);
        buf_add_str(out, out->n > 0 ? STR(", ") : STR(""));
        add_name(object_text(row, "kind"), str_of(object_text(row, "election")), out);
    }
    if (n < json_object_size(rows)) {
        buf_format(out, " and %zu more", json_object_size(rows) - n);
    }
    buf_add(out, "", 1);
    return out->p;
}
