/*
 * Messages as JSON, written by their descriptors: a field that a message gets is in its answers at once. Names
 * are those of the .proto file; every field is there, also one that holds nothing. Deciding code.
 *
 *     message_json(&json, NULL, &event.base);     {"at":"...","action":"elected",...}
 */
#ifndef EA_API_CODEC_JSON_ENCODE_H
#define EA_API_CODEC_JSON_ENCODE_H

#include <protobuf-c/protobuf-c.h>

#include "api/codec/json_writer.h"

/* Writes an object. `key` as with jwriter_object(). Numbers of 64 bits without a sign are tokens, so strings.
 * A message that is not there is written as one whose fields hold nothing. */
void message_json(struct jwriter *json, const char *key, const ProtobufCMessage *message);

/* The same at the top, where the field `value` of a message that several methods share is called `value`;
 * NULL leaves it out. */
void message_json_value(struct jwriter *json, const ProtobufCMessage *message, const char *value);

/* Adds the fields to an object that is already open. */
void json_encode_members(struct jwriter *json, const ProtobufCMessage *message);

#endif
