/*
 * Decodes and encodes protobuf messages in an arena, and accesses their fields by name. It rejects what
 * protobuf-c would accept: strings with a NUL byte or invalid UTF-8, and messages with so many fields
 * that they expand in memory.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"

/* Fields on the wire in one request, known or not. A request of ours has at most 10. */
#define PROTOBUF_FIELDS_MAX 256

/* A message with default values. */
ProtobufCMessage *protobuf_new(const ProtobufCMessageDescriptor *type, struct arena *arena);

/* EA_INVALID, with an error that names the field where it is known. */
enum err protobuf_unpack(const ProtobufCMessageDescriptor *type, struct str bytes, struct arena *arena,
                         ProtobufCMessage **out, struct error *error) EA_MUST_CHECK;

/* Into `buffer` if it fits there, else into the arena. */
struct str protobuf_pack(const ProtobufCMessage *message, struct arena *arena, char *buffer,
                         size_t buffer_bytes);

/* The field of this name; NULL if there is none. */
const ProtobufCFieldDescriptor *protobuf_field(const ProtobufCMessageDescriptor *type, struct str name);

/* The field that a client names so: as in the .proto file (page_size) or as protobuf's JSON has it (pageSize). *out
 * is NULL if none has such a name. EA_INVALID: the name differs from a field's in case, underscores or hyphens only,
 * and was hardly meant to be ignored. */
enum err protobuf_json_field(const ProtobufCMessageDescriptor *type, struct str name,
                             const ProtobufCFieldDescriptor **out, struct error *error) EA_MUST_CHECK;

/* The string field of this name; p is NULL if the message has none. */
struct str protobuf_get_text(const ProtobufCMessage *message, struct str name);

/* Sets a string field to a copy. EA_INVALID: broken UTF-8, or a zero byte. */
enum err protobuf_set_text(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, struct str text,
                           struct arena *arena, struct error *error) EA_MUST_CHECK;

/* Sets an int32 or int64 field. EA_INVALID: it does not fit. */
enum err protobuf_set_int(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, int64_t value,
                          struct error *error) EA_MUST_CHECK;

/* Sets a bool field. */
void protobuf_set_bool(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, bool value);

/* Sets a uint64 field. */
void protobuf_set_token(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field, uint64_t value);
