/*
 * Decodes JSON bodies and query strings into protobuf messages, using the message descriptors. Any thread may
 * decode. Strings are copied into the caller's arena.
 *
 * The decoder accepts protobuf's JSON spellings (pageSize, 1e4, "10000") and a byte order mark. It ignores
 * null values and unknown keys, but rejects a key that looks like a misspelled field name. Invalid input
 * fails with EA_INVALID and an error that names the field.
 *
 * jansson has one allocator for the whole process. json_decode_setup() installs an allocator that uses a
 * thread-local arena during json_decode(), and the heap at other times. This is safe because no JSON value
 * outlives json_decode().
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"

/* Must be called before other threads start. Further calls are harmless. */
void json_decode_setup(void);

/*
 * Sets the fields of `message` from the JSON object `body`.
 *
 * *assigned is a bit mask in which bit i stands for field i of the descriptor. On entry, it marks the fields
 * that the URL path or query has already set. If the body also contains such a field, the values must be
 * equal. On return, the mask also marks the fields that the body has set.
 */
enum err json_decode(ProtobufCMessage *message, struct str body, uint64_t *assigned, struct arena *arena,
                     struct error *error);

/*
 * Like json_decode(), for a form-encoded query such as "page_size=10&page_token=a+b". Errors begin with
 * "query: ".
 */
enum err json_decode_query(ProtobufCMessage *message, struct str query, uint64_t *assigned,
                           struct arena *arena, struct error *error);
