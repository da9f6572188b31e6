/*
 * Decodes JSON bodies and query strings into protobuf messages, using their descriptors. It accepts
 * protobuf's JSON spellings (pageSize, 1e4, "10000") and a byte order mark. It ignores null values, and
 * unknown keys that do not resemble a field. Other input fails with EA_INVALID and an error that names the
 * field. Any thread may decode. Strings are copied into the caller's arena.
 *
 * jansson's allocator is process-wide. json_decode_setup() installs one that uses a thread-local arena during
 * json_decode() and the heap otherwise. This is safe because no JSON value outlives json_decode().
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"

/* Must be called before other threads start. Further calls are harmless. */
void json_decode_setup(void);

/*
 * Sets the fields of `message` from the JSON object `body`. Bit i of *assigned is set if field i of the
 * descriptor already has a value from the path or the query. The body may repeat such a field only with the
 * same value. The bits of the body's fields are added to *assigned.
 */
enum err json_decode(ProtobufCMessage *message, struct str body, uint64_t *assigned, struct arena *arena,
                     struct error *error) EA_MUST_CHECK;

/*
 * Like json_decode(), for a form-encoded query such as "page_size=10&page_token=a+b". Errors begin with
 * "query: ".
 */
enum err json_decode_query(ProtobufCMessage *message, struct str query, uint64_t *assigned,
                           struct arena *arena, struct error *error) EA_MUST_CHECK;
