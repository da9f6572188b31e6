/* Encodes protobuf messages as JSON, using the field names of the .proto file. */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "api/codec/json_writer.h"

/* Writes an object. `key` as with json_writer_object(). Numbers of 64 bits without a sign are tokens, so strings.
 * A message that is not there is written as one whose fields hold nothing. */
void json_encode(struct json_writer *json, const char *key, const ProtobufCMessage *message);

/* The same at the top, where the field `value` of a message that several methods share is called `value`;
 * NULL leaves it out. */
void json_encode_value(struct json_writer *json, const ProtobufCMessage *message, const char *value);

/* Adds the fields to an object that is already open. */
void json_encode_members(struct json_writer *json, const ProtobufCMessage *message);
