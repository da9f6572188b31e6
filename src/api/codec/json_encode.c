#include "api/codec/json_encode.h"

#include <assert.h>

/*
 * Fields with this protobuf field number or higher are omitted when empty, so adding such a field does not
 * change existing responses.
 */
#define FIRST_SPARSE_FIELD 200

static void write_message(struct json_writer *json, const char *key, const ProtobufCMessageDescriptor *type,
                          const ProtobufCMessage *message, const char *value);

/* Writes one value of a field. `at` points to the value, or is NULL for the default value. */
static void write_value(struct json_writer *json, const char *key, const ProtobufCFieldDescriptor *field,
                        const void *at)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        json_writer_text(json, key, at != NULL ? str_of(*(const char *const *)at) : STR(""));
        break;
    case PROTOBUF_C_TYPE_BOOL:
        json_writer_bool(json, key, at != NULL && *(const protobuf_c_boolean *)at != 0);
        break;
    case PROTOBUF_C_TYPE_INT32:
        json_writer_int(json, key, at != NULL ? *(const int32_t *)at : 0);
        break;
    case PROTOBUF_C_TYPE_INT64:
        json_writer_int(json, key, at != NULL ? *(const int64_t *)at : 0);
        break;
    case PROTOBUF_C_TYPE_UINT64:
        json_writer_token(json, key, at != NULL ? *(const uint64_t *)at : 0);
        break;
    case PROTOBUF_C_TYPE_MESSAGE:
        write_message(json, key, field->descriptor, at != NULL ? *(const ProtobufCMessage *const *)at : NULL,
                      "value");
        break;
    default:
        assert(false); /* no response has a field of another type */
    }
}

/* The size of one element of a repeated field. */
static size_t element_bytes(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_BOOL:
        return sizeof(protobuf_c_boolean);
    case PROTOBUF_C_TYPE_INT32:
        return sizeof(int32_t);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        return sizeof(int64_t);
    default:
        return sizeof(void *);
    }
}

static void write_list(struct json_writer *json, const char *key, const ProtobufCFieldDescriptor *field,
                       const ProtobufCMessage *message)
{
    json_writer_array(json, key);
    if (message != NULL) {
        const char *base = (const char *)message;
        size_t n = *(const size_t *)(const void *)(base + field->quantifier_offset);
        const char *elements = *(const char *const *)(const void *)(base + field->offset);
        for (size_t i = 0; i < n; i++) {
            write_value(json, NULL, field, elements + i * element_bytes(field));
        }
    }
    json_writer_end(json);
}

static bool is_omitted(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *message)
{
    if (field->id < FIRST_SPARSE_FIELD) {
        return false;
    }
    if (message == NULL) {
        return true;
    }
    const void *at = (const char *)message + field->offset;
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        return **(const char *const *)at == '\0';
    }
    if (field->type == PROTOBUF_C_TYPE_INT64) {
        return *(const int64_t *)at == 0;
    }
    assert(field->type == PROTOBUF_C_TYPE_INT32);
    /*
     * The only int32 fields that can be omitted are the election options. They are omitted only if all of
     * them are 0. Otherwise the zeros are written too, so that a client can compare each option in force with
     * the value that it requested.
     */
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *other = &message->descriptor->fields[i];
        at = (const char *)message + other->offset;
        if (other->id >= FIRST_SPARSE_FIELD && other->type == PROTOBUF_C_TYPE_INT32 &&
            *(const int32_t *)at != 0) {
            return false;
        }
    }
    return true;
}

static void write_members(struct json_writer *json, const ProtobufCMessageDescriptor *type,
                          const ProtobufCMessage *message, const char *value)
{
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const char *name = strcmp(field->name, "value") == 0 ? value : field->name;
        if (name == NULL || is_omitted(field, message)) {
            continue;
        }
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            write_list(json, name, field, message);
        } else {
            write_value(json, name, field, message != NULL ? (const char *)message + field->offset : NULL);
        }
    }
}

static void write_message(struct json_writer *json, const char *key, const ProtobufCMessageDescriptor *type,
                          const ProtobufCMessage *message, const char *value)
{
    json_writer_object(json, key);
    write_members(json, type, message, value);
    json_writer_end(json);
}

void json_encode_members(struct json_writer *json, const ProtobufCMessage *message)
{
    write_members(json, message->descriptor, message, "value");
}

void json_encode(struct json_writer *json, const char *key, const ProtobufCMessage *message)
{
    write_message(json, key, message->descriptor, message, "value");
}

void json_encode_value(struct json_writer *json, const ProtobufCMessage *message, const char *value)
{
    write_message(json, NULL, message->descriptor, message, value);
}
