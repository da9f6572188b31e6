#include "http/client/sse_reader.h"

#include <string.h>

void sse_reader_fini(struct sse_reader *reader)
{
    buf_fini(&reader->line);
    buf_fini(&reader->name);
    buf_fini(&reader->data);
    buf_fini(&reader->id);
}

/*
 * Delivers the event that an empty line has just ended. Events without data are dropped, as the standard
 * requires.
 */
static bool dispatch(struct sse_reader *reader, bool (*event)(void *user, const struct sse_event *event),
                     void *user)
{
    bool wants_more = true;
    if (reader->data.n > 0) {
        struct str data = str_from(reader->data.p, reader->data.n - 1); /* Omit the final newline. */
        wants_more = event(
            user,
            &(struct sse_event){.id = buf_str(&reader->id), .name = buf_str(&reader->name), .data = data});
    }
    buf_clear(&reader->name);
    buf_clear(&reader->data);
    return wants_more;
}

static void set(struct buf *to, struct str value)
{
    buf_clear(to);
    buf_add_str(to, value);
}

static void parse_field(struct sse_reader *reader, struct str line)
{
    struct str name = line;
    struct str value = STR("");
    const char *colon = memchr(line.p, ':', line.n);
    if (colon != NULL) {
        name.n = (size_t)(colon - line.p);
        value = str_from(colon + 1, line.n - name.n - 1);
        if (value.n > 0 && value.p[0] == ' ') {
            value = str_from(value.p + 1, value.n - 1);
        }
    }
    if (str_eq(name, STR("data"))) {
        buf_add_str(&reader->data, value);
        buf_add(&reader->data, "\n", 1);
    } else if (str_eq(name, STR("event"))) {
        set(&reader->name, value);
    } else if (str_eq(name, STR("id")) && (value.n == 0 || memchr(value.p, '\0', value.n) == NULL)) {
        set(&reader->id, value);
    }
}

static bool end_line(struct sse_reader *reader, bool (*event)(void *user, const struct sse_event *event),
                     void *user)
{
    struct str line = buf_str(&reader->line);
    if (!reader->past_first_line && str_starts(line, STR("\xef\xbb\xbf"))) {
        line = str_from(line.p + 3, line.n - 3);
    }
    reader->past_first_line = true;
    bool wants_more = true;
    if (line.n == 0) {
        wants_more = dispatch(reader, event, user);
    } else {
        parse_field(reader, line);
    }
    buf_clear(&reader->line);
    return wants_more;
}

enum err sse_reader_read(struct sse_reader *reader, struct str bytes,
                         bool (*event)(void *user, const struct sse_event *event), void *user)
{
    for (size_t at = 0; at < bytes.n;) {
        char c = bytes.p[at];
        if (c == '\n' && reader->after_cr) {
            reader->after_cr = false;
            at++;
            continue;
        }
        size_t n = 0;
        while (at + n < bytes.n && bytes.p[at + n] != '\n' && bytes.p[at + n] != '\r') {
            n++;
        }
        reader->after_cr = false;
        if (reader->line.n + reader->data.n + n > SSE_READER_BYTES_MAX) {
            return EA_TOO_LARGE;
        }
        buf_add(&reader->line, bytes.p + at, n);
        at += n;
        if (at < bytes.n) {
            reader->after_cr = bytes.p[at] == '\r';
            at++;
            if (!end_line(reader, event, user)) {
                return EA_OK;
            }
        }
    }
    return EA_OK;
}
