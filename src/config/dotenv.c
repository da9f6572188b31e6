#include "config/dotenv.h"

#include "base/buf.h"
#include "base/map.h"
#include "base/mem.h"
#include "config/value.h"

/*
 * Values are truncated to this length. A limit is needed because ${NAME} references can make a value grow
 * exponentially. The limit is one byte more than any setting accepts, so a truncated value is rejected later.
 */
#define VALUE_BYTES_MAX ((size_t)CONFIG_VALUE_BYTES_MAX + 1)

/* A variable that an earlier line defined. */
struct dotenv_variable {
    struct map_node node;
    struct dotenv_variable *next;
    struct str name; /* points into the file's text */
    struct buf value;
    bool unexpanded;
};

struct dotenv_parser {
    const struct dotenv_reader *reader;
    struct str rest; /* unparsed text, starting at the current line */
    unsigned line;
    struct map known;
    struct dotenv_variable *first; /* list of all entries in the map, for freeing them */
    struct str name;               /* variable name on the current line */
    bool is_agent_variable;
    bool unexpanded; /* the value contains $NAME of a defined variable */
    struct buf value;
};

static bool is_name_byte(char c, bool first)
{
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || c == '_' || (!first && c >= '0' && c <= '9');
}

static bool is_name(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        if (!is_name_byte(s.p[i], i == 0)) {
            return false;
        }
    }
    return s.n > 0;
}

static struct str skip(struct str s, size_t n)
{
    return str_from(s.p + n, s.n - n);
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t';
}

static struct str line_of(struct str s)
{
    const char *end = s.n > 0 ? memchr(s.p, '\n', s.n) : NULL;
    return str_from(s.p, end != NULL ? (size_t)(end - s.p) : s.n);
}

/* --- references --- */

static struct dotenv_variable *find(const struct dotenv_parser *parser, struct str name)
{
    uint64_t hash = str_hash(name, 0);
    for (struct map_node *n = map_first(&parser->known, hash); n != NULL; n = map_next(n, hash)) {
        struct dotenv_variable *known = CONTAINER_OF(n, struct dotenv_variable, node);
        if (str_eq(known->name, name)) {
            return known;
        }
    }
    return NULL;
}

static void remember(struct dotenv_parser *parser)
{
    struct dotenv_variable *known = find(parser, parser->name);
    if (known == NULL) {
        known = mem_zalloc(sizeof *known);
        known->name = parser->name;
        known->next = parser->first;
        parser->first = known;
        map_add(&parser->known, &known->node, str_hash(known->name, 0));
    }
    known->unexpanded = parser->unexpanded;
    buf_clear(&known->value);
    buf_add_str(&known->value, buf_str(&parser->value));
}

static void add(struct dotenv_parser *parser, struct str s)
{
    size_t capacity = VALUE_BYTES_MAX - parser->value.n;
    buf_add(&parser->value, s.p, s.n < capacity ? s.n : capacity);
}

/*
 * Expands the ${NAME} reference at the start of `s`, and appends the result to parser->value. `s` must begin
 * with "${". Returns the number of bytes consumed from `s`, or 0 if the reference is malformed.
 */
static size_t add_reference(struct dotenv_parser *parser, struct str s)
{
    const char *end = memchr(s.p, '}', s.n < VALUE_BYTES_MAX ? s.n : VALUE_BYTES_MAX);
    if (end == NULL) {
        return 0;
    }
    struct str inside = str_from(s.p + 2, (size_t)(end - s.p) - 2);
    struct str name = inside;
    const char *dash = inside.n > 0 ? memchr(inside.p, '-', inside.n) : NULL;
    bool or_empty = false;
    if (dash != NULL) {
        name.n = (size_t)(dash - inside.p);
        or_empty = name.n > 0 && name.p[name.n - 1] == ':';
        name.n -= or_empty;
    }
    if (!is_name(name)) {
        return 0;
    }
    struct str value = {NULL, 0};
    bool set = parser->reader->get_variable(parser->reader->arg, name, &value);
    const struct dotenv_variable *known = set ? NULL : find(parser, name);
    if (!set) {
        set = known != NULL;
        parser->unexpanded = parser->unexpanded || (set && known->unexpanded);
        value = set ? buf_str(&known->value) : STR("");
    }
    if (dash != NULL && (!set || (or_empty && value.n == 0))) {
        value = str_from(dash + 1, (size_t)(end - dash) - 1);
    } else if (!set && parser->is_agent_variable) {
        parser->reader->unset(parser->reader->arg, parser->line, parser->name, name);
    }
    add(parser, value);
    return (size_t)(end - s.p) + 1;
}

static bool starts_with_defined_name(const struct dotenv_parser *parser, struct str s)
{
    struct str name = {s.p, 0};
    struct str value;
    while (name.n < s.n && is_name_byte(s.p[name.n], name.n == 0)) {
        name.n++;
    }
    return name.n > 0 &&
           (find(parser, name) != NULL || parser->reader->get_variable(parser->reader->arg, name, &value));
}

/*
 * Appends the reference or single byte at the start of `s` to the value. Returns the number of bytes
 * consumed.
 */
static size_t add_next(struct dotenv_parser *parser, struct str s)
{
    size_t n = str_starts(s, STR("${")) ? add_reference(parser, s) : 0;
    if (n == 0) {
        if (s.p[0] == '$' && starts_with_defined_name(parser, skip(s, 1))) {
            parser->unexpanded = true;
        }
        add(parser, str_from(s.p, 1));
        n = 1;
    }
    return n;
}

/* --- values --- */

/* Reads an unquoted value. A '#' at its start or after a space begins a comment. */
static void read_plain(struct dotenv_parser *parser, struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        if (s.p[i] == '#' && (i == 0 || is_space(s.p[i - 1]))) {
            s.n = i;
        }
    }
    s = str_trim(s);
    for (size_t i = 0; i < s.n;) {
        i += add_next(parser, skip(s, i));
    }
}

/* Returns the byte that a backslash followed by `c` represents, or '\0' if that is not a valid escape. */
static char unescape(char c)
{
    switch (c) {
    case 'n':
        return '\n';
    case 'r':
        return '\r';
    case 't':
        return '\t';
    case '"':
    case '\\':
    case '$':
    case '\'':
        return c;
    default:
        return '\0';
    }
}

/*
 * Reads the quoted value at the start of `s`, which may span lines. On success, returns NULL and stores the
 * number of bytes consumed in *n. Otherwise returns an error message.
 */
static const char *read_quoted(struct dotenv_parser *parser, struct str s, size_t *n)
{
    char quote = s.p[0];
    size_t i = 1;
    while (i < s.n && s.p[i] != quote) {
        char c = quote == '"' && s.p[i] == '\\' && i + 1 < s.n ? unescape(s.p[i + 1]) : '\0';
        if (c != '\0') {
            add(parser, str_from(&c, 1));
            i += 2;
        } else if (quote == '"' && s.p[i] == '\\' && parser->is_agent_variable) {
            return "invalid escape, expected one of \\n \\r \\t \\\" \\\\ \\$; use single quotes for literal "
                   "backslashes";
        } else if (quote == '"') {
            i += add_next(parser, skip(s, i));
        } else {
            add(parser, str_from(s.p + i, 1));
            i++;
        }
    }
    if (i >= s.n) {
        return "unterminated quote";
    }
    struct str rest = str_trim(line_of(skip(s, i + 1)));
    *n = i + 1;
    return rest.n > 0 && rest.p[0] != '#' ? "unexpected text after the closing quote" : NULL;
}

static void next_line(struct dotenv_parser *parser)
{
    size_t n = line_of(parser->rest).n;
    parser->rest = skip(parser->rest, n < parser->rest.n ? n + 1 : n);
    parser->line++;
}

/* Reads the value that starts at `value` and advances to its last line. Returns an error message, or NULL. */
static const char *read_value(struct dotenv_parser *parser, struct str value)
{
    struct str line = line_of(value);
    size_t n = 0;
    buf_clear(&parser->value);
    parser->unexpanded = false;
    const char *problem = NULL;
    if (line.n > 0 && (line.p[0] == '"' || line.p[0] == '\'')) {
        problem = read_quoted(parser, value, &n);
    } else {
        read_plain(parser, line);
    }
    if (problem != NULL && parser->is_agent_variable) {
        return problem;
    }
    /*
     * This variable does not start with EA_, so it belongs to another program. Tolerate its invalid quoting,
     * and read the value as unquoted text.
     */
    if (problem != NULL) {
        buf_clear(&parser->value);
        read_plain(parser, line);
        n = 0;
    }
    const char *end = value.p + n;
    while (line_of(parser->rest).p + line_of(parser->rest).n < end) {
        next_line(parser);
    }
    return NULL;
}

/*
 * Finds the separator in "NAME=value" or "NAME: value". Returns the offset after it and stores the name's
 * length in *name_n. Returns 0 if there is no separator.
 */
static size_t find_value(struct str line, size_t *name_n)
{
    for (size_t i = 0; i < line.n; i++) {
        if (line.p[i] == '=' || (line.p[i] == ':' && i + 1 < line.n && is_space(line.p[i + 1]))) {
            *name_n = i;
            return i + 1;
        }
    }
    return 0;
}

/* Reads the entry that starts on the current line and advances past it. Returns an error message, or NULL. */
static const char *read_entry(struct dotenv_parser *parser)
{
    struct str line = str_trim(line_of(parser->rest));
    if (str_starts(line, STR("export ")) || str_starts(line, STR("export\t"))) {
        line = str_trim(skip(line, 7));
    }
    parser->is_agent_variable = str_starts(line, STR("EA_"));
    if (line.n == 0 || line.p[0] == '#') {
        next_line(parser);
        return NULL;
    }
    size_t name_n = 0;
    size_t at = find_value(line, &name_n);
    if (at == 0) {
        next_line(parser);
        return parser->is_agent_variable ? "missing \"=\"; expected NAME=value" : NULL;
    }
    parser->name = str_trim(str_from(line.p, name_n));
    if (parser->is_agent_variable && !is_name(parser->name)) {
        return "invalid name; use letters, digits and _";
    }
    while (at < line.n && is_space(line.p[at])) {
        at++;
    }
    const char *start = line.p + at;
    unsigned number = parser->line;
    const char *problem =
        read_value(parser, str_from(start, (size_t)(parser->rest.p + parser->rest.n - start)));
    if (problem == NULL) {
        next_line(parser);
        if (parser->is_agent_variable && parser->unexpanded) {
            parser->reader->unexpanded(parser->reader->arg, number, parser->name);
        }
        if (is_name(parser->name)) {
            remember(parser);
            parser->reader->entry(parser->reader->arg, number, parser->name, buf_str(&parser->value));
        }
    }
    return problem;
}

enum err dotenv_parse(struct str text, const char *file, const struct dotenv_reader *reader,
                      struct error *error)
{
    struct dotenv_parser parser = {.reader = reader, .rest = text, .line = 1, .value = BUF_EMPTY};
    enum err e = EA_OK;
    map_init(&parser.known);
    while (parser.rest.n > 0 && e == EA_OK) {
        unsigned number = parser.line;
        const char *problem = read_entry(&parser);
        if (problem != NULL) {
            e = error_set(error, EA_CONFIG, "%s:%u: %s", file, number, problem);
        }
    }
    while (parser.first != NULL) {
        struct dotenv_variable *known = parser.first;
        parser.first = known->next;
        buf_fini(&known->value);
        mem_free(known);
    }
    map_fini(&parser.known);
    buf_fini(&parser.value);
    return e;
}
