/*
 * Encodes and decodes the Redis protocol (RESP2), without I/O. hiredis parses replies into an arena, with a
 * limit on every size. Commands are written directly to the output buffer, because the hiredis formatter
 * allocates for each one. The caller owns each reader and uses it on one thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/error.h"

enum resp_type { RESP_NIL, RESP_STATUS, RESP_ERROR, RESP_INTEGER, RESP_STRING, RESP_ARRAY };

struct resp_value {
    enum resp_type type;
    int64_t integer;
    struct str str; /* the text of a status, error or string */
    struct resp_value *items;
    size_t n;
};

/* Limits for one reply: its size on the wire, and the memory for its parsed values. */
#define RESP_BYTES_MAX  ((size_t)4 * 1024 * 1024)
#define RESP_MEMORY_MAX ((size_t)24 * 1024 * 1024)

struct redisReader;

struct resp_reader {
    struct redisReader *hiredis;
    struct arena arena;
    size_t memory;  /* bytes allocated for the current reply */
    bool not_resp2; /* the current reply uses a type that RESP2 does not have */
    alignas(16) char block[2048];
};

/* The reader must not be moved after this call, because its arena points into it. */
void resp_reader_init(struct resp_reader *reader);
void resp_reader_fini(struct resp_reader *reader);

/* Discards a partly received reply. */
void resp_reader_reset(struct resp_reader *reader);

/* Adds received bytes. Returns EA_PROTOCOL if a reply exceeds the size limit. */
enum err resp_reader_feed(struct resp_reader *reader, const void *bytes, size_t n, struct error *error);

/*
 * Sets *out to the next reply, or to NULL if more bytes are needed. The reply is valid until the next call of
 * this function. Returns EA_PROTOCOL if the data is not valid RESP2 or is too large.
 */
enum err resp_reader_next(struct resp_reader *reader, const struct resp_value **out, struct error *error);

/* --- Encoding commands --- */

/*
 * Starts a command of `n` arguments, including its name. Exactly `n` calls of the resp_add functions must
 * follow.
 */
void resp_begin(struct buf *out, size_t n);
void resp_add(struct buf *out, struct str arg);
void resp_add_u64(struct buf *out, uint64_t arg);
void resp_add_i64(struct buf *out, int64_t arg);

/* A command and its arguments. */
struct resp_argv {
    const struct str *items;
    size_t n;
};

/*
 * Makes a struct resp_argv from a list of struct str. The result is valid until the end of the enclosing
 * block.
 */
#define RESP_ARGV(...)                                     \
    ((struct resp_argv){(const struct str[]){__VA_ARGS__}, \
                        sizeof((const struct str[]){__VA_ARGS__}) / sizeof(struct str)})

/*
 * RESP_U64() and RESP_I64() format a number as an argument for RESP_ARGV(). The result is valid until the end
 * of the enclosing block.
 */
#define RESP_NUMBER_BYTES 21
#define RESP_U64(number)  resp_format_u64(number, (char[RESP_NUMBER_BYTES]){0})
#define RESP_I64(number)  resp_format_i64(number, (char[RESP_NUMBER_BYTES]){0})
struct str resp_format_u64(uint64_t number, char out[RESP_NUMBER_BYTES]);
struct str resp_format_i64(int64_t number, char out[RESP_NUMBER_BYTES]);

void resp_command(struct buf *out, struct resp_argv argv);

/* --- Reading values --- */

/*
 * These convert an integer reply, or a string reply that contains a decimal number. They return false for any
 * other reply.
 */
bool resp_to_u64(const struct resp_value *value, uint64_t *out);
bool resp_to_i64(const struct resp_value *value, int64_t *out);
static inline bool resp_is_text(const struct resp_value *value)
{
    return value->type == RESP_STRING || value->type == RESP_STATUS;
}
