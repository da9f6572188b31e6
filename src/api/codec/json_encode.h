/*
 * Encodes protobuf messages as JSON, using the field names of the .proto file. The functions keep no state,
 * and the writer owns the output.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "api/codec/json_writer.h"

/*
 * Writes the message as a JSON object under `key`. `key` is NULL for an array element or the top-level value.
 * uint64 fields are fencing tokens, and are written as strings. A missing nested message is written with
 * default values.
 */
void json_encode(struct json_writer *json, const char *key, const ProtobufCMessage *message);

/*
 * Writes a wrapper message such as BoolValue as a top-level object. Its field "value" has a different JSON
 * name in each method, so the caller passes that name as `value`, or NULL to omit the field.
 */
void json_encode_value(struct json_writer *json, const ProtobufCMessage *message, const char *value);

/* Adds the fields to an object that is already open. */
void json_encode_members(struct json_writer *json, const ProtobufCMessage *message);
