#include "api/codec/protobuf.h"

#include <assert.h>
#include <inttypes.h>

ProtobufCMessage *protobuf_new(const ProtobufCMessageDescriptor *type, struct arena *arena)
{
    ProtobufCMessage *message = arena_alloc(arena, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

const ProtobufCFieldDescriptor *protobuf_field(const ProtobufCMessageDescriptor *type, struct str name)
{
    /*
     * A message has few fields, so a linear search is faster than protobuf-c's. It also needs no
     * NUL-terminated name.
     */
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (str_eq(name, str_of(type->fields[i].name))) {
            return &type->fields[i];
        }
    }
    return NULL;
}

static char upper(char c)
{
    return c >= 'a' && c <= 'z' ? (char)(c - 'a' + 'A') : c;
}

/*
 * True if `key` equals the field `name` apart from case, underscores and hyphens. Sets *is_camel_case if
 * `key` is the exact spelling of protobuf's JSON mapping.
 */
static bool resembles_field_name(struct str key, const char *name, bool *is_camel_case)
{
    size_t at = 0;
    *is_camel_case = true;
    for (bool follows_underscore = false;; name++) {
        follows_underscore = *name == '_' || (follows_underscore && name[-1] == '_');
        if (*name == '_') {
            continue;
        }
        while (at < key.n && (key.p[at] == '_' || key.p[at] == '-')) {
            at++;
            *is_camel_case = false;
        }
        if (at == key.n || *name == '\0') {
            return at == key.n && *name == '\0';
        }
        if (ascii_lower(key.p[at]) != ascii_lower(*name)) {
            return false;
        }
        *is_camel_case = *is_camel_case && key.p[at] == (follows_underscore ? upper(*name) : *name);
        at++;
    }
}

enum err protobuf_json_field(const ProtobufCMessageDescriptor *type, struct str name,
                             const ProtobufCFieldDescriptor **out, struct error *error)
{
    *out = protobuf_field(type, name);
    for (unsigned i = 0; *out == NULL && i < type->n_fields; i++) {
        bool is_camel_case = false;
        if (resembles_field_name(name, type->fields[i].name, &is_camel_case)) {
            if (!is_camel_case) {
                char escaped[48];
                str_escape(name, escaped, sizeof escaped);
                return error_set(error, EA_INVALID, "%s: misspelled as \"%s\"", type->fields[i].name,
                                 escaped);
            }
            *out = &type->fields[i];
        }
    }
    return EA_OK;
}

/* --- setting --- */

static void *member(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        *(uint32_t *)(void *)((char *)message + field->quantifier_offset) = field->id;
    }
    return (char *)message + field->offset;
}

static enum err check_text(const char *field, struct str text, struct error *error)
{
    if (text.n > 0 && memchr(text.p, 0, text.n) != NULL) {
        return error_set(error, EA_INVALID, "%s: must not contain a NUL byte", field);
    }
    if (!str_is_utf8(text)) {
        return error_set(error, EA_INVALID, "%s: must be valid UTF-8", field);
    }
    return EA_OK;
}

enum err protobuf_set_text(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, struct str text,
                           struct arena *arena, struct error *error)
{
    assert(field->type == PROTOBUF_C_TYPE_STRING && field->label != PROTOBUF_C_LABEL_REPEATED);
    enum err err = check_text(field->name, text, error);
    if (err == EA_OK) {
        *(const char **)member(message, field) = arena_str(arena, text).p;
    }
    return err;
}

enum err protobuf_set_int(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, int64_t value,
                          struct error *error)
{
    if (field->type == PROTOBUF_C_TYPE_INT64) {
        memcpy((char *)message + field->offset, &value, sizeof value);
        return EA_OK;
    }
    assert(field->type == PROTOBUF_C_TYPE_INT32 && field->label != PROTOBUF_C_LABEL_REPEATED);
    if (value < INT32_MIN || value > INT32_MAX) {
        return error_set(error, EA_INVALID, "%s: must be a 32-bit integer, got %" PRId64, field->name, value);
    }
    *(int32_t *)member(message, field) = (int32_t)value;
    return EA_OK;
}

void protobuf_set_bool(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, bool value)
{
    assert(field->type == PROTOBUF_C_TYPE_BOOL && field->label != PROTOBUF_C_LABEL_REPEATED);
    *(protobuf_c_boolean *)member(message, field) = value;
}

void protobuf_set_token(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, uint64_t value)
{
    assert(field->type == PROTOBUF_C_TYPE_UINT64 && field->label != PROTOBUF_C_LABEL_REPEATED);
    *(uint64_t *)member(message, field) = value;
}

/* --- wire format: https://protobuf.dev/programming-guides/encoding/ --- */

#define FIELD_NUMBER_MAX ((1U << 29) - 1)

enum wire_type { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

/* Consumes a varint from the start of *rest. Returns false if it is incomplete or longer than 10 bytes. */
static bool wire_varint(struct str *rest, uint64_t *out)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < 10 && i < rest->n; i++) {
        uint8_t byte = (uint8_t)rest->p[i];
        value |= (uint64_t)(byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            *out = value;
            *rest = str_from(rest->p + i + 1, rest->n - i - 1);
            return true;
        }
    }
    return false;
}

/*
 * Consumes one field from the start of *rest. `value` receives the contents of a WIRE_BYTES field. Returns
 * false if the field is malformed.
 */
static bool wire_field(struct str *rest, uint64_t *number, unsigned *type, struct str *value)
{
    uint64_t key = 0;
    uint64_t n = 0;
    *value = str_from("", 0);
    if (!wire_varint(rest, &key)) {
        return false;
    }
    *number = key >> 3;
    *type = (unsigned)(key & 7);
    if (*number == 0 || *number > FIELD_NUMBER_MAX) {
        return false;
    }
    switch (*type) {
    case WIRE_VARINT:
        return wire_varint(rest, &n);
    case WIRE_FIXED64:
        n = 8;
        break;
    case WIRE_FIXED32:
        n = 4;
        break;
    case WIRE_BYTES:
        if (!wire_varint(rest, &n)) {
            return false;
        }
        break;
    default: /* includes the deprecated group wire types, which proto3 does not have */
        return false;
    }
    if (n > rest->n) {
        return false;
    }
    *value = str_from(rest->p, (size_t)n);
    *rest = str_from(rest->p + n, rest->n - (size_t)n);
    return true;
}

/*
 * Rejects input that protobuf-c would accept: too many fields, and strings with a NUL byte or invalid UTF-8.
 */
static enum err wire_check(const ProtobufCMessageDescriptor *type, struct str bytes, struct error *error)
{
    for (unsigned fields = 0; bytes.n > 0; fields++) {
        uint64_t number = 0;
        unsigned wire_type = 0;
        struct str value;
        if (fields == PROTOBUF_FIELDS_MAX) {
            return error_set(error, EA_INVALID, "message: has more than %d fields", PROTOBUF_FIELDS_MAX);
        }
        if (!wire_field(&bytes, &number, &wire_type, &value)) {
            return error_set(error, EA_INVALID, "message: is not a well-formed %s", type->name);
        }
        const ProtobufCFieldDescriptor *field =
            wire_type == WIRE_BYTES ? protobuf_c_message_descriptor_get_field(type, (unsigned)number) : NULL;
        enum err err = field != NULL && field->type == PROTOBUF_C_TYPE_STRING
                           ? check_text(field->name, value, error)
                           : EA_OK;
        if (err != EA_OK) {
            return err;
        }
    }
    return EA_OK;
}

static void *unpack_alloc(void *arena, size_t n)
{
    return arena_alloc(arena, n);
}

static void unpack_free(void *arena, void *p)
{
    /* The memory is released with the arena. */
}

enum err protobuf_unpack(const ProtobufCMessageDescriptor *type, struct str bytes, struct arena *arena,
                         ProtobufCMessage **out, struct error *error)
{
    enum err err = wire_check(type, bytes, error);
    if (err != EA_OK) {
        return err;
    }
    ProtobufCAllocator allocator = {.alloc = unpack_alloc, .free = unpack_free, .allocator_data = arena};
    *out = protobuf_c_message_unpack(type, &allocator, bytes.n, (const uint8_t *)bytes.p);
    if (*out == NULL) {
        return error_set(error, EA_INVALID, "message: is not a well-formed %s", type->name);
    }
    return EA_OK;
}

struct str protobuf_pack(const ProtobufCMessage *message, struct arena *arena, char *buffer,
                         size_t buffer_bytes)
{
    size_t n = protobuf_c_message_get_packed_size(message);
    char *at = n <= buffer_bytes ? buffer : arena_alloc(arena, n);
    return str_from(at, protobuf_c_message_pack(message, (uint8_t *)at));
}

struct str protobuf_get_text(const ProtobufCMessage *message, struct str name)
{
    const ProtobufCFieldDescriptor *field = protobuf_field(message->descriptor, name);
    if (field == NULL || field->type != PROTOBUF_C_TYPE_STRING) {
        return (struct str){NULL, 0};
    }
    return str_of(*(char *const *)(const void *)((const char *)message + field->offset));
}
