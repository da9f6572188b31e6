/*
 * Decodes JSON bodies and query strings into protobuf messages, using their descriptors. It accepts
 * protobuf's JSON spellings (pageSize, 1e4, "10000") and a byte order mark. It ignores null values, and
 * unknown keys that do not resemble a field. Other input fails with EA_INVALID and an error that names
 * the field.
 *
 * jansson's allocator is process-wide. json_decode_setup() installs one that uses a thread-local arena
 * during json_decode() and the heap otherwise. This is safe because no JSON value outlives json_decode().
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"

/* Once, before threads start; may be called again. */
void json_decode_setup(void);

/* Sets the fields of `message` that the JSON object `body` holds. *said has the bits (the place in the descriptor's
 * `fields`) of those that were set before, from the path or the query: if they are said again, they must be the same.
 * Those of the body join them. */
enum err json_decode(ProtobufCMessage *message, struct str body, uint64_t *assigned, struct arena *arena,
                     struct error *error) EA_MUST_CHECK;

/* The same from "page_size=10&page_token=a+b", as forms are encoded. Errors begin with "query: ". */
enum err json_decode_query(ProtobufCMessage *message, struct str query, uint64_t *assigned,
                           struct arena *arena, struct error *error) EA_MUST_CHECK;
