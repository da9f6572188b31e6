#include "config/yaml_flat.h"

#include <yaml.h>

#include "base/buf.h"
#include "base/mem.h"

/* A map that the parser is currently inside. `path_bytes` is the length of its dotted path. */
struct yaml_level {
    size_t path_bytes;
    bool empty;
    yaml_mark_t mark; /* position of the key that opened the map */
};

struct yaml_reader {
    yaml_parser_t parser;
    const char *file;
    struct str text;
    yaml_entry_fn entry;
    void *arg;
    struct error *error;
    char path[YAML_KEY_BYTES_MAX]; /* dotted path of the current key */
    size_t path_bytes;
    struct yaml_level levels[YAML_DEPTH_MAX];
    size_t depth;
    char *seen[YAML_KEYS_MAX]; /* all paths so far, to detect duplicates */
    size_t n_seen;
};

static enum err fail_at(struct yaml_reader *reader, yaml_mark_t mark, const char *message)
{
    return error_set(reader->error, EA_CONFIG, "%s:%zu:%zu: %s", reader->file, mark.line + 1, mark.column + 1,
                     message);
}

/* Returns advice for a common mistake, to append to libyaml's error message. Returns "" if none applies. */
static const char *advice_for(const struct yaml_reader *reader, const char *problem, yaml_mark_t mark)
{
    struct str rest = reader->text;
    struct str line = {NULL, 0};
    for (size_t i = 0; i <= mark.line && str_split(&rest, '\n', &line); i++) {
    }
    struct str head = str_from(line.p, line.n < mark.column + 1 ? line.n : mark.column + 1);
    if (head.n > 0 && memchr(head.p, '\t', head.n) != NULL) {
        return "; YAML is indented with spaces, not with tabs";
    }
    if (head.n == mark.column + 1 && head.p[mark.column] == '`') {
        return "; remove the Markdown ``` line";
    }
    if (strstr(problem, "mapping values") != NULL) {
        return "; check the indentation, and quote values that contain a colon";
    }
    return "";
}

static unsigned line_at(struct str text, size_t offset)
{
    unsigned line = 1;
    for (size_t i = 0; i < text.n && i < offset; i++) {
        line += text.p[i] == '\n';
    }
    return line;
}

static enum err next_event(struct yaml_reader *reader, yaml_event_t *event)
{
    if (yaml_parser_parse(&reader->parser, event) != 0) {
        return EA_OK;
    }
    const yaml_parser_t *p = &reader->parser;
    const char *problem = p->problem != NULL ? p->problem : "not YAML";
    if (p->error == YAML_READER_ERROR) {
        /* UTF-16 without a byte order mark fails at a NUL byte. */
        bool is_encoding = strstr(problem, "control") == NULL || p->problem_value == 0;
        return error_set(reader->error, EA_CONFIG, "%s:%u: %s%s", reader->file,
                         line_at(reader->text, p->problem_offset), problem,
                         is_encoding ? "; save the file as UTF-8" : "");
    }
    if (p->error == YAML_MEMORY_ERROR) {
        return error_set(reader->error, EA_NOMEM, "%s: out of memory", reader->file);
    }
    return error_set(reader->error, EA_CONFIG, "%s:%zu:%zu: %s%s", reader->file, p->problem_mark.line + 1,
                     p->problem_mark.column + 1, problem, advice_for(reader, problem, p->problem_mark));
}

/* Rejects anchors, aliases and tags. Settings do not need them, and aliases can expand without bound. */
static enum err reject_unsupported_yaml(struct yaml_reader *reader, const yaml_event_t *event)
{
    const yaml_char_t *anchor = NULL;
    const yaml_char_t *tag = NULL;
    switch (event->type) {
    case YAML_ALIAS_EVENT:
        return fail_at(reader, event->start_mark, "aliases (*name) are not supported; write the value out");
    case YAML_SCALAR_EVENT:
        anchor = event->data.scalar.anchor;
        tag = event->data.scalar.tag;
        break;
    case YAML_SEQUENCE_START_EVENT:
        anchor = event->data.sequence_start.anchor;
        tag = event->data.sequence_start.tag;
        break;
    case YAML_MAPPING_START_EVENT:
        anchor = event->data.mapping_start.anchor;
        tag = event->data.mapping_start.tag;
        break;
    default:
        break;
    }
    if (anchor != NULL) {
        return fail_at(reader, event->start_mark, "anchors (&name) are not supported");
    }
    if (tag != NULL) {
        return fail_at(reader, event->start_mark, "tags (!name) are not supported");
    }
    return EA_OK;
}

static struct str scalar_text(const yaml_event_t *event)
{
    return str_from((const char *)event->data.scalar.value, event->data.scalar.length);
}

static bool scalar_is_null(const yaml_event_t *event)
{
    struct str s = scalar_text(event);
    return event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           (s.n == 0 || str_eq(s, STR("~")) || str_eq_nocase(s, STR("null")));
}

static enum err report(struct yaml_reader *reader, enum yaml_kind kind, struct str value, bool has_comma,
                       yaml_mark_t mark)
{
    const struct yaml_entry entry = {
        .key = str_from(reader->path, reader->path_bytes),
        .kind = kind,
        .value = value,
        .has_comma = has_comma,
        .line = (unsigned)mark.line + 1,
        .column = (unsigned)mark.column + 1,
    };
    return reader->entry(reader->arg, &entry, reader->error);
}

/* Appends the key to the path of the current map, and rejects the path if it is a duplicate. */
static enum err enter_key(struct yaml_reader *reader, const yaml_event_t *event)
{
    struct yaml_level *level = &reader->levels[reader->depth - 1];
    struct str key = scalar_text(event);
    size_t start = level->path_bytes;
    if (key.n == 0) {
        return fail_at(reader, event->start_mark, "a key is empty");
    }
    if (!str_is_utf8(key) || str_has_control(key)) {
        return fail_at(reader, event->start_mark, "a key has control characters");
    }
    if (start + 1 + key.n > sizeof reader->path) {
        return fail_at(reader, event->start_mark, "a key is too long");
    }
    if (start > 0) {
        reader->path[start++] = '.';
    }
    memcpy(reader->path + start, key.p, key.n);
    reader->path_bytes = start + key.n;
    level->empty = false;
    struct str path = str_from(reader->path, reader->path_bytes);
    for (size_t i = 0; i < reader->n_seen; i++) {
        if (str_eq(path, str_of(reader->seen[i]))) {
            char shown[64];
            str_escape(path, shown, sizeof shown);
            return error_set(reader->error, EA_CONFIG, "%s:%zu:%zu: %s is a duplicate key", reader->file,
                             event->start_mark.line + 1, event->start_mark.column + 1, shown);
        }
    }
    if (reader->n_seen == YAML_KEYS_MAX) {
        return fail_at(reader, event->start_mark, "too many keys");
    }
    reader->seen[reader->n_seen++] = mem_text(path);
    return EA_OK;
}

static enum err open_map(struct yaml_reader *reader, yaml_mark_t key_mark, yaml_mark_t mark)
{
    if (reader->depth == YAML_DEPTH_MAX) {
        return fail_at(reader, mark, "maps are nested too deeply");
    }
    reader->levels[reader->depth++] =
        (struct yaml_level){.path_bytes = reader->path_bytes, .empty = true, .mark = key_mark};
    return EA_OK;
}

/* Reads the items of a sequence, after its start event, and reports them as comma-separated text. */
static enum err read_list(struct yaml_reader *reader, yaml_mark_t key_mark)
{
    struct buf text = BUF_EMPTY;
    enum err e = EA_OK;
    bool has_comma = false;
    for (size_t n = 0;; n++) {
        yaml_event_t event;
        e = next_event(reader, &event);
        if (e != EA_OK) {
            break;
        }
        e = reject_unsupported_yaml(reader, &event);
        bool end = event.type == YAML_SEQUENCE_END_EVENT;
        if (e == EA_OK && !end) {
            if (event.type != YAML_SCALAR_EVENT) {
                e = fail_at(reader, event.start_mark, "list items must be scalars");
            } else {
                has_comma =
                    has_comma || memchr(event.data.scalar.value, ',', event.data.scalar.length) != NULL;
                buf_add_str(&text, n > 0 ? STR(",") : STR(""));
                buf_add_str(&text, scalar_text(&event));
            }
        }
        yaml_event_delete(&event);
        if (e != EA_OK || end) {
            break;
        }
    }
    if (e == EA_OK) {
        e = report(reader, YAML_LIST, buf_str(&text), has_comma, key_mark);
    }
    buf_fini(&text);
    return e;
}

/*
 * Reads the value of the current key. Passes a scalar or a list to the `entry` callback. If the value is a
 * map, the reader descends into it.
 */
static enum err read_value(struct yaml_reader *reader, yaml_mark_t key_mark)
{
    yaml_event_t event;
    enum err e = next_event(reader, &event);
    if (e != EA_OK) {
        return e;
    }
    e = reject_unsupported_yaml(reader, &event);
    if (e == EA_OK && event.type == YAML_SCALAR_EVENT) {
        e = scalar_is_null(&event) ? report(reader, YAML_NULL, STR(""), false, key_mark)
                                   : report(reader, YAML_SCALAR, scalar_text(&event), false, key_mark);
    } else if (e == EA_OK && event.type == YAML_SEQUENCE_START_EVENT) {
        e = read_list(reader, key_mark);
    } else if (e == EA_OK) {
        e = open_map(reader, key_mark, event.start_mark);
    }
    yaml_event_delete(&event);
    return e;
}

static enum err close_map(struct yaml_reader *reader)
{
    struct yaml_level *level = &reader->levels[--reader->depth];
    reader->path_bytes = level->path_bytes;
    return level->empty && reader->depth > 0 ? report(reader, YAML_EMPTY_MAP, STR(""), false, level->mark)
                                             : EA_OK;
}

/* Reads the next key and value of the current map, or the end of that map. */
static enum err read_pair(struct yaml_reader *reader)
{
    yaml_event_t event;
    enum err e = next_event(reader, &event);
    if (e != EA_OK) {
        return e;
    }
    yaml_mark_t mark = event.start_mark;
    e = reject_unsupported_yaml(reader, &event);
    if (e == EA_OK && event.type == YAML_MAPPING_END_EVENT) {
        e = close_map(reader);
    } else if (e == EA_OK && event.type != YAML_SCALAR_EVENT) {
        e = fail_at(reader, mark, "a key must be a scalar");
    } else if (e == EA_OK) {
        e = enter_key(reader, &event);
        if (e == EA_OK) {
            e = read_value(reader, mark);
        }
    }
    yaml_event_delete(&event);
    return e;
}

/* Handles one event outside any map: the start or end of the stream or document, or the root node. */
static enum err read_outside(struct yaml_reader *reader, unsigned *documents, bool *end)
{
    yaml_event_t event;
    enum err e = next_event(reader, &event);
    if (e != EA_OK) {
        return e;
    }
    e = reject_unsupported_yaml(reader, &event);
    if (e == EA_OK) {
        switch (event.type) {
        case YAML_DOCUMENT_START_EVENT:
            if (++*documents > 1) {
                e = fail_at(reader, event.start_mark, "a second document (---) is not supported");
            }
            break;
        case YAML_MAPPING_START_EVENT:
            e = open_map(reader, event.start_mark, event.start_mark);
            break;
        case YAML_SCALAR_EVENT:
            if (!scalar_is_null(&event)) {
                struct str text = scalar_text(&event);
                e = fail_at(reader, event.start_mark,
                            memmem(text.p, text.n, ":\xc2\xa0", 3) != NULL
                                ? "expected \"key: value\"; the colon is followed by a non-breaking space"
                                : "expected \"key: value\"");
            }
            break;
        case YAML_SEQUENCE_START_EVENT:
            e = fail_at(reader, event.start_mark, "expected \"key: value\", not a list");
            break;
        case YAML_STREAM_END_EVENT:
            *end = true;
            break;
        default:
            break;
        }
    }
    yaml_event_delete(&event);
    return e;
}

enum err yaml_parse_flat(struct str text, const char *file, yaml_entry_fn entry, void *arg,
                         struct error *error)
{
    struct yaml_reader *reader = mem_zalloc(sizeof *reader);
    reader->file = file;
    reader->text = text;
    reader->entry = entry;
    reader->arg = arg;
    reader->error = error;
    enum err e = EA_OK;
    if (yaml_parser_initialize(&reader->parser) == 0) {
        e = error_set(error, EA_NOMEM, "%s: out of memory", file);
        goto out;
    }
    yaml_parser_set_input_string(&reader->parser, (const unsigned char *)(text.n > 0 ? text.p : ""), text.n);
    unsigned documents = 0;
    for (bool end = false; e == EA_OK && !end;) {
        e = reader->depth > 0 ? read_pair(reader) : read_outside(reader, &documents, &end);
    }
    yaml_parser_delete(&reader->parser);
out:
    for (size_t i = 0; i < reader->n_seen; i++) {
        mem_free(reader->seen[i]);
    }
    mem_free(reader);
    return e;
}
