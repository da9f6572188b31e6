#include "api/codec/json_decode.h"

#include <inttypes.h>
#include <jansson.h>
#include <math.h>
#include <stdlib.h>

#include "api/codec/protobuf.h"

/* Stack space for parsing. A typical body fits, so parsing it allocates no heap memory. */
#define PARSE_BYTES ((size_t)2048)

/* JavaScript's Number.MAX_SAFE_INTEGER plus one. A double represents every smaller integer exactly. */
#define EXACT_LIMIT (INT64_C(1) << 53)

/* --- jansson's memory --- */

/*
 * The arena that jansson allocates from while json_decode() runs on this thread. It is a thread-local
 * variable because jansson passes no context to its allocator.
 */
static thread_local struct arena *parse_arena;

static void *parse_alloc(size_t n)
{
    return parse_arena != NULL ? arena_alloc(parse_arena, n) : malloc(n);
}

static void parse_free(void *p)
{
    if (parse_arena == NULL) {
        free(p);
    }
}

void json_decode_setup(void)
{
    json_set_alloc_funcs(parse_alloc, parse_free);
}

/* --- numbers --- */

/*
 * True for the integer fields that are not durations. All other integer fields of requests are in
 * milliseconds.
 */
static bool is_unitless(const ProtobufCFieldDescriptor *field)
{
    return strcmp(field->name, "priority") == 0 || strcmp(field->name, "retries") == 0 ||
           strcmp(field->name, "page_size") == 0 || strcmp(field->name, "shards") == 0;
}

static const char *describe_integer(const ProtobufCFieldDescriptor *field)
{
    return is_unitless(field) ? "an integer" : "an integer of milliseconds";
}

/* Accepts a real number without a fractional part, such as 10000.0 or 1e4. */
static bool real_to_integer(double v, int64_t *out)
{
    if (!(fabs(v) < (double)EXACT_LIMIT) || floor(v) != v) {
        return false;
    }
    *out = (int64_t)v;
    return true;
}

/* `text` must be NUL-terminated. */
static bool text_to_integer(struct str text, int64_t *out)
{
    static const char allowed[] = "0123456789.eE+-";
    if (str_to_i64(text, out)) {
        return true;
    }
    if (text.n == 0 || strspn(text.p, allowed) != text.n || text.p[0] == '+') {
        return false;
    }
    char *end = NULL;
    double v = strtod(text.p, &end);
    return end == text.p + text.n && real_to_integer(v, out);
}

static bool json_to_integer(const json_t *value, int64_t *out)
{
    switch (json_typeof(value)) {
    case JSON_INTEGER:
        *out = json_integer_value(value);
        return true;
    case JSON_REAL:
        return real_to_integer(json_real_value(value), out);
    case JSON_STRING:
        return text_to_integer(str_from(json_string_value(value), json_string_length(value)), out);
    default:
        return false;
    }
}

/* --- fields --- */

/* Returns a short, printable description of the value for an error message. */
static const char *describe_value(const json_t *value, char buffer[48])
{
    switch (json_typeof(value)) {
    case JSON_INTEGER:
        snprintf(buffer, 48, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        return buffer;
    case JSON_REAL:
        snprintf(buffer, 48, "%.15g", json_real_value(value));
        return buffer;
    case JSON_STRING:
        return "a string";
    case JSON_TRUE:
        return "true";
    case JSON_FALSE:
        return "false";
    case JSON_ARRAY:
        return "an array";
    case JSON_OBJECT:
        return "an object";
    default:
        return "null";
    }
}

/* The message being decoded. `assigned` has a bit for each field that has been set; see json_decode(). */
struct json_setter {
    ProtobufCMessage *message;
    uint64_t *assigned;
    struct arena *arena;
    struct error *error;
};

static uint64_t field_bit(const struct json_setter *set, const ProtobufCFieldDescriptor *field)
{
    return UINT64_C(1) << (field - set->message->descriptor->fields);
}

static enum err set_text(const struct json_setter *set, const ProtobufCFieldDescriptor *field,
                         struct str text)
{
    if ((*set->assigned & field_bit(set, field)) == 0) {
        *set->assigned |= field_bit(set, field);
        return protobuf_set_text(set->message, field, text, set->arena, set->error);
    }
    const char *before = *(char *const *)(void *)((char *)set->message + field->offset);
    if (text.n == 0 || str_eq(text, str_of(before))) { /* an empty string counts as an absent field */
        return EA_OK;
    }
    char old_text[48];
    char new_text[48];
    str_escape(str_of(before), old_text, sizeof old_text);
    str_escape(text, new_text, sizeof new_text);
    return error_set(set->error, EA_INVALID, "%s: must be \"%s\" to match the path or query, got \"%s\"",
                     field->name, old_text, new_text);
}

static enum err set_int(const struct json_setter *set, const ProtobufCFieldDescriptor *field, int64_t v)
{
    const void *at = (char *)set->message + field->offset;
    int64_t before = field->type == PROTOBUF_C_TYPE_INT64 ? *(const int64_t *)at : *(const int32_t *)at;
    if ((*set->assigned & field_bit(set, field)) != 0 && v != before) {
        return error_set(set->error, EA_INVALID,
                         "%s: must be %" PRId64 " to match the path or query, got %" PRId64, field->name,
                         before, v);
    }
    *set->assigned |= field_bit(set, field);
    return protobuf_set_int(set->message, field, v, set->error);
}

static enum err set_token(const struct json_setter *set, const ProtobufCFieldDescriptor *field,
                          uint64_t token)
{
    uint64_t before = *(uint64_t *)(void *)((char *)set->message + field->offset);
    if ((*set->assigned & field_bit(set, field)) != 0 && token != before) {
        return error_set(set->error, EA_INVALID,
                         "%s: must be %" PRIu64 " to match the path or query, got %" PRIu64, field->name,
                         before, token);
    }
    *set->assigned |= field_bit(set, field);
    protobuf_set_token(set->message, field, token);
    return EA_OK;
}

static enum err set_bool(const struct json_setter *set, const ProtobufCFieldDescriptor *field, bool value)
{
    bool before = *(protobuf_c_boolean *)(void *)((char *)set->message + field->offset) != 0;
    if ((*set->assigned & field_bit(set, field)) != 0 && value != before) {
        return error_set(set->error, EA_INVALID, "%s: must match the query", field->name);
    }
    *set->assigned |= field_bit(set, field);
    protobuf_set_bool(set->message, field, value);
    return EA_OK;
}

/* --- JSON --- */

static enum err read_token(const struct json_setter *set, const ProtobufCFieldDescriptor *field,
                           const json_t *value)
{
    uint64_t token = 0;
    if (json_is_string(value) &&
        str_to_u64(str_from(json_string_value(value), json_string_length(value)), &token)) {
        return set_token(set, field, token);
    }
    if (json_is_integer(value) && json_integer_value(value) >= 0 && json_integer_value(value) < EXACT_LIMIT) {
        return set_token(set, field, (uint64_t)json_integer_value(value));
    }
    char buffer[48];
    return error_set(set->error, EA_INVALID,
                     "%s: must be a string of digits or an integer below 2^53, got %s", field->name,
                     json_is_string(value) ? "another string" : describe_value(value, buffer));
}

static enum err read_value(const struct json_setter *set, const ProtobufCFieldDescriptor *field,
                           const json_t *value)
{
    char buffer[48];
    int64_t number = 0;
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        if (!json_is_string(value)) {
            return error_set(set->error, EA_INVALID, "%s: must be a string, got %s", field->name,
                             describe_value(value, buffer));
        }
        return set_text(set, field, str_from(json_string_value(value), json_string_length(value)));
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_INT64:
        if (!json_to_integer(value, &number)) {
            return error_set(set->error, EA_INVALID, "%s: must be %s, got %s", field->name,
                             describe_integer(field), describe_value(value, buffer));
        }
        return set_int(set, field, number);
    case PROTOBUF_C_TYPE_UINT64:
        return read_token(set, field, value);
    case PROTOBUF_C_TYPE_BOOL:
        return json_is_boolean(value) ? set_bool(set, field, json_is_true(value))
                                      : error_set(set->error, EA_INVALID, "%s: must be true or false, got %s",
                                                  field->name, describe_value(value, buffer));
    default:
        return error_set(set->error, EA_INTERNAL, "%s: unsupported field type", field->name);
    }
}

static enum err read_members(const struct json_setter *set, json_t *object)
{
    const ProtobufCMessageDescriptor *type = set->message->descriptor;
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value)
    {
        const ProtobufCFieldDescriptor *field = NULL;
        enum err err = protobuf_json_field(type, str_of(key), &field, set->error);
        if (err == EA_OK && field != NULL && !json_is_null(value)) {
            err = read_value(set, field, value);
        }
        if (err != EA_OK) {
            return err;
        }
    }
    return EA_OK;
}

static enum err syntax_error(const json_error_t *at, struct error *error)
{
    char text[2 * JSON_ERROR_TEXT_LENGTH];
    str_escape(str_of(at->text), text, sizeof text);
    return error_set(error, EA_INVALID, "invalid JSON: line %d, column %d: %s", at->line, at->column, text);
}

/*
 * Skips a UTF-8 byte order mark, and rejects a body in UTF-16. Windows programs often produce these two
 * encodings. UTF-16 is recognized by its byte order mark, or by an opening brace next to a zero byte.
 */
static enum err check_encoding(struct str *body, struct error *error)
{
    static const char *const utf16_prefixes[] = {"\xFF\xFE", "\xFE\xFF", "{\0", "\0{"};
    if (str_starts(*body, STR("\xEF\xBB\xBF"))) {
        *body = str_from(body->p + 3, body->n - 3);
    }
    for (size_t i = 0; i < sizeof utf16_prefixes / sizeof utf16_prefixes[0]; i++) {
        if (str_starts(*body, str_from(utf16_prefixes[i], 2))) {
            return error_set(error, EA_INVALID, "must be JSON in UTF-8, got UTF-16");
        }
    }
    return EA_OK;
}

static enum err read_object(const struct json_setter *set, struct str body)
{
    enum err err = check_encoding(&body, set->error);
    if (err != EA_OK) {
        return err;
    }
    if (str_trim(body).n == 0) {
        return error_set(set->error, EA_INVALID, "must be a JSON object, got an empty body");
    }
    json_error_t at;
    json_t *object = json_loadb(body.p, body.n, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &at);
    if (object == NULL) {
        return syntax_error(&at, set->error);
    }
    if (!json_is_object(object)) {
        char buffer[48];
        return error_set(set->error, EA_INVALID, "must be a JSON object, got %s",
                         describe_value(object, buffer));
    }
    return read_members(set, object);
}

enum err json_decode(ProtobufCMessage *message, struct str body, uint64_t *assigned, struct arena *arena,
                     struct error *error)
{
    /*
     * Parsed JSON takes up to fifty times as much memory as its text. Parse into a temporary arena, because
     * the caller's arena may not be freed until a long-lived stream ends.
     */
    alignas(16) char buffer[PARSE_BYTES];
    struct arena values;
    arena_init(&values, buffer, sizeof buffer);
    parse_arena = &values;
    const struct json_setter set = {.message = message, .assigned = assigned, .arena = arena, .error = error};
    enum err err = read_object(&set, body);
    parse_arena = NULL;
    arena_fini(&values);
    return err != EA_OK ? error_wrap(error, "body") : EA_OK;
}

/* --- query --- */

/*
 * Copies `s` with %XX and + decoded (URL standard, section 5.1), and NUL-terminates the copy. Returns false
 * if an escape is malformed.
 */
static bool form_decode(struct str s, struct arena *arena, struct str *out)
{
    char *text = arena_alloc(arena, s.n + 1);
    for (size_t i = 0; i < s.n; i++) {
        text[i] = s.p[i] == '+' ? ' ' : s.p[i];
    }
    size_t n = str_percent_decode(str_from(text, s.n), text);
    if (n == SIZE_MAX) {
        return false;
    }
    text[n] = '\0';
    *out = str_from(text, n);
    return true;
}

static enum err read_pair(const struct json_setter *set, struct str key, struct str value)
{
    const ProtobufCFieldDescriptor *field = NULL;
    if (!form_decode(key, set->arena, &key)) {
        return EA_OK; /* a malformed key matches no field, so it is ignored */
    }
    enum err err = protobuf_json_field(set->message->descriptor, key, &field, set->error);
    if (err != EA_OK || field == NULL) {
        return err;
    }
    if (!form_decode(value, set->arena, &value)) {
        return error_set(set->error, EA_INVALID, "%s: has a malformed percent escape", field->name);
    }
    int64_t number = 0;
    uint64_t token = 0;
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        return set_text(set, field, value);
    case PROTOBUF_C_TYPE_UINT64:
        return str_to_u64(value, &token)
                   ? set_token(set, field, token)
                   : error_set(set->error, EA_INVALID, "%s: must be a string of digits", field->name);
    case PROTOBUF_C_TYPE_BOOL:
        return str_eq(value, STR("true")) || str_eq(value, STR("false"))
                   ? set_bool(set, field, value.n == 4)
                   : error_set(set->error, EA_INVALID, "%s: must be true or false", field->name);
    default:
        return text_to_integer(value, &number) ? set_int(set, field, number)
                                               : error_set(set->error, EA_INVALID, "%s: must be %s",
                                                           field->name, describe_integer(field));
    }
}

enum err json_decode_query(ProtobufCMessage *message, struct str query, uint64_t *assigned,
                           struct arena *arena, struct error *error)
{
    const struct json_setter set = {.message = message, .assigned = assigned, .arena = arena, .error = error};
    struct str pair;
    while (query.n > 0 && str_split(&query, '&', &pair)) {
        struct str value = pair;
        struct str key = {"", 0};
        if (pair.n == 0 || !str_split(&value, '=', &key)) {
            continue;
        }
        enum err err = read_pair(&set, key, value.p != NULL ? value : STR(""));
        if (err != EA_OK) {
            return error_wrap(error, "query");
        }
    }
    return EA_OK;
}
