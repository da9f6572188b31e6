/*
 * Decodes and encodes protobuf messages in the caller's arena, and accesses their fields by name. The
 * functions keep no state.
 *
 * The decoder is stricter than protobuf-c. It rejects strings with a NUL byte or invalid UTF-8. It also
 * limits the number of fields, because many tiny fields take far more memory once they are decoded.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"

/* The limit on encoded fields in one request, including unknown ones. Valid requests have far fewer. */
#define PROTOBUF_FIELDS_MAX 256

/* Allocates a message with default values. */
ProtobufCMessage *protobuf_new(const ProtobufCMessageDescriptor *type, struct arena *arena);

/* Decodes a message. Invalid input fails with EA_INVALID, and the error names the field if possible. */
enum err protobuf_unpack(const ProtobufCMessageDescriptor *type, struct str bytes, struct arena *arena,
                         ProtobufCMessage **out, struct error *error);

/* Encodes the message into `buffer` if it fits, and otherwise into the arena. */
struct str protobuf_pack(const ProtobufCMessage *message, struct arena *arena, char *buffer,
                         size_t buffer_bytes);

/* Returns the field with exactly this name, or NULL. */
const ProtobufCFieldDescriptor *protobuf_field(const ProtobufCMessageDescriptor *type, struct str name);

/*
 * Finds a field by its name in the .proto file (page_size) or in protobuf's JSON mapping (pageSize). Sets
 * *out to NULL for an unknown name. Fails with EA_INVALID for a probable typo, such as Page-Size: a name that
 * would match a field if case, underscores and hyphens were ignored.
 */
enum err protobuf_json_field(const ProtobufCMessageDescriptor *type, struct str name,
                             const ProtobufCFieldDescriptor **out, struct error *error);

/*
 * Returns the value of the string field with this name. The result's `p` is NULL if the message has no such
 * field.
 */
struct str protobuf_get_text(const ProtobufCMessage *message, struct str name);

/* Sets a string field to a copy of `text`. Fails with EA_INVALID for invalid UTF-8 or a NUL byte. */
enum err protobuf_set_text(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, struct str text,
                           struct arena *arena, struct error *error);

/* Sets an int32 or int64 field. Fails with EA_INVALID if the value is out of range. */
enum err protobuf_set_int(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, int64_t value,
                          struct error *error);

void protobuf_set_bool(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, bool value);

/* Sets a uint64 field, the type that the API uses for fencing tokens. */
void protobuf_set_token(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, uint64_t value);
