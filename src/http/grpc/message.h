/*
 * gRPC's wire formats: length-prefixed messages and the grpc-message header. The caller owns each reader and
 * uses it on one thread. Performs no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

/* The size of the prefix before each message: a compression flag byte and a 4-byte big-endian length. */
#define GRPC_PREFIX_BYTES ((size_t)5)

enum grpc_read {
    GRPC_READ_MORE, /* All input was consumed without completing a message. */
    GRPC_READ_MESSAGE,
    GRPC_READ_BAD_FLAG,
    GRPC_READ_TOO_LARGE /* The length in the prefix exceeds the limit. */
};

/* Reassembles messages from input that may be split at any byte. */
struct grpc_reader {
    uint8_t *bytes; /* A heap buffer with the first `n` bytes of a message that arrives in pieces. */
    uint32_t n;
    uint32_t cap;
    uint32_t limit;
    uint32_t length; /* The length of the current message, once its prefix is complete. */
    uint8_t prefix[GRPC_PREFIX_BYTES];
    uint8_t n_prefix; /* The number of prefix bytes received. */
};

/* `limit` is the largest message size to accept, in bytes. */
void grpc_reader_init(struct grpc_reader *reader, uint32_t limit);
void grpc_reader_fini(struct grpc_reader *reader);

/*
 * Consumes bytes from *input until one message is complete. On GRPC_READ_MESSAGE, *message points into the
 * input if the message was contiguous there. Otherwise it points into the reader and is valid until the next
 * call. The reader must not be used after an error.
 */
enum grpc_read grpc_reader_next(struct grpc_reader *reader, struct str *input, struct str *message,
                                bool *compressed);

/* Returns true if a message has started but is incomplete. */
bool grpc_reader_partial(const struct grpc_reader *reader);

/* Writes the five-byte prefix for a message of `length` bytes. */
void grpc_prefix(uint8_t out[GRPC_PREFIX_BYTES], bool compressed, size_t length);

/*
 * Encodes '%' and all bytes outside 0x20..0x7E as %XX. `out` must have space for 3 * text.n bytes. Returns
 * the length.
 */
size_t grpc_percent_encode(struct str text, char *out);

/* Truncates `text` to at most `max` bytes without splitting a UTF-8 character. */
struct str grpc_truncate(struct str text, size_t max);
