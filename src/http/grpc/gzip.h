/*
 * Decompresses gRPC request messages, with a size limit against decompression bombs. Responses are small and
 * never compressed. Stateless; any thread.
 */
#pragma once

#include <stddef.h>

#include "base/error.h"
#include "base/str.h"

/*
 * Decompresses a message that consists of exactly one gzip member. On success, *out holds *n bytes, and the
 * caller frees it with mem_free(). Returns EA_CORRUPT for invalid data, or EA_TOO_LARGE if the result exceeds
 * `limit` bytes.
 */
enum err grpc_gunzip(struct str message, size_t limit, char **out, size_t *n);
